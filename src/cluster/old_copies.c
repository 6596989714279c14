/* SPDX-License-Identifier: MIT */
/* zmqnet_cluster_old_copies(). It works on the files, because the replica may be unable to start
 * until its disk has room. */
#include "base/errors.h"
#include "cluster/directory.h"
#include "cluster/state.h"
#include "disk/files/aside.h"
#include "zmqnet_cluster.h"

struct request {
    const char *dir;
    const char *to_delete; /* nullptr, "all", or the name of a copy */
    void (*visit)(const struct zmqnet_old_copy *copy, void *arg);
    void *arg;
    struct zmqnet_diag *diag;
    bool has_found;
};

/* Returns a path without its trailing slashes. */
static struct zn_path trimmed(const char *text)
{
    struct zn_path path;
    snprintf(path.text, sizeof path.text, "%s", text);
    for (size_t n = strlen(path.text); n > 1 && path.text[n - 1] == '/'; n--)
        path.text[n - 1] = '\0';
    return path;
}

static char *last_component(struct zn_path *path)
{
    char *slash = strrchr(path->text, '/');
    return slash ? slash + 1 : path->text;
}

/* Returns 1 if the machine's next open will still move files into this copy, 0 if not, or the code
 * of `diag`. The caller may have named the directory of the machine's logs. */
static int is_pending(const struct request *r, const char *name)
{
    struct zn_path parent = trimmed(r->dir);
    struct zn_machine_state *state = calloc(1, sizeof *state);
    if (!state)
        return zn_error_set(r->diag, ZMQNET_ENOMEM, "out of memory");
    int rc = zn_state_load(state, r->dir, r->diag);
    if (rc == 1 && strcmp(last_component(&parent), ZN_MACHINE_LOGS) == 0) {
        stpcpy(last_component(&parent), ".");
        rc = zn_state_load(state, parent.text, r->diag);
    }
    if (rc >= 0)
        rc = state->aside_id != 0 && strcmp(name, zn_aside_name(state->aside_id).text) == 0;
    zn_state_clear(state);
    free(state);
    return rc;
}

static int handle(const struct zn_old_copy *copy, void *arg)
{
    struct request *r = arg;
    if (r->to_delete && strcmp(r->to_delete, "all") != 0 && strcmp(r->to_delete, copy->name) != 0)
        return 0;
    const int pending = is_pending(r, copy->name);
    if (pending != 0)
        return pending < 0 ? ECANCELED : 0;
    *r->diag = (struct zmqnet_diag){};
    const int error = r->to_delete ? zn_aside_delete_copy(copy) : 0;
    if (error == EWOULDBLOCK)
        return 0;
    if (error != 0) {
        zn_error_set_for_path(r->diag, ZMQNET_ESYSTEM, copy->path,
                              " cannot be deleted: %s. First %s, and then repeat the call",
                              strerror(error), zn_fault_remedy(error));
        return error;
    }
    r->has_found = true;
    if (r->visit)
        r->visit(&(struct zmqnet_old_copy){copy->path, copy->bytes, copy->time_us}, r->arg);
    return 0;
}

int zmqnet_cluster_old_copies(const char *dir, const char *to_delete,
                              void (*visit)(const struct zmqnet_old_copy *copy, void *arg),
                              void *arg, struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    diag = diag ? diag : &unread;
    *diag = (struct zmqnet_diag){};
    if (!dir || !dir[0])
        return zn_error_set(diag, ZMQNET_EINVAL, "the directory of the replica is missing");
    if (zn_fs_access(zn_path_in(dir, ".").text) != 0 && (errno == ENOENT || errno == ENOTDIR))
        return zn_error_set_for_path(diag, ZMQNET_ECONFIG, dir,
                                     ": there is no such directory. Check the path");
    const struct zn_path top = trimmed(dir);
    struct zn_path named = trimmed(to_delete ? to_delete : "");
    const bool is_named = to_delete && strcmp(to_delete, "all") != 0;
    struct request r = {top.text, to_delete, visit, arg, diag, false};
    if (is_named && strcmp(last_component(&named), "all") != 0)
        r.to_delete = last_component(&named);
    int error = zn_aside_each_copy(top.text, handle, &r);
    if (error == 0)
        error = zn_aside_each_copy(zn_path_in(top.text, ZN_MACHINE_LOGS).text, handle, &r);
    if (error != 0 && diag->code == 0)
        zn_error_set_for_path(diag, error == ENOMEM ? ZMQNET_ENOMEM : ZMQNET_ESYSTEM, dir,
                              ": the old copies cannot be listed: %s. First %s", strerror(error),
                              zn_fault_remedy(error));
    if (error == 0 && is_named && !r.has_found)
        zn_error_set_for_path(diag, ZMQNET_ECONFIG, dir,
                              " has no finished old copy with the name \"%.100s\". Nothing was "
                              "deleted. List the copies, and pass one of their paths",
                              r.to_delete);
    return diag->code;
}
