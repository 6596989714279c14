/* SPDX-License-Identifier: MIT */
/* The peers file that also contains a secret key, on a real file system. */
#include "unit.h"

#include <dirent.h>
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files.h"
#include "mesh/peers/keyed.h"
#include "mesh/peers/peers.h"

#define FILE_TEST(name) TEST_WITH(name, make_directory, remove_directory)
#define ID "00000000000000ab"

static char dir[32], path[64];
static const uint8_t secret[ZN_KEY_BYTES] = "the secret key of this test", other[ZN_KEY_BYTES];
static struct zmqnet_diag diag;

static int make_directory(void **state)
{
    (void)state;
    stpcpy(dir, "/tmp/zmqnet-keyed-XXXXXX");
    assert_non_null(mkdtemp(dir));
    snprintf(path, sizeof path, "%s/client.json", dir);
    return 0;
}

static int remove_directory(void **state)
{
    (void)state;
    files_end();
    return files_remove_directory(dir);
}

static json_t *sample(int version)
{
    return json_pack("{s[{ss ss so}] s{ss s[s] si}}", "replicas", "name", "alpha", "address", "a:1",
                     "key", zn_json_key(other), ZN_MANAGED_MEMBER, "id", ID, "epochs", ID,
                     "version", version);
}

static int write_version(int version)
{
    json_t *root = sample(version);
    int error = zn_keyed_peers_write(path, root, secret);
    json_decref(root);
    return error;
}

/* Returns the version in the file, or an error code. */
static int read_version(void)
{
    uint8_t key[ZN_KEY_BYTES];
    json_t *root;
    int rc = zn_keyed_peers_read(path, &root, key, &diag);
    if (rc != 0) {
        assert_true(root == NULL && diag.code == rc && strstr(diag.text, path));
        return rc;
    }
    const json_t *managed = json_object_get(root, ZN_MANAGED_MEMBER);
    int version = (int)json_integer_value(json_object_get(managed, "version"));
    assert_memory_equal(key, secret, ZN_KEY_BYTES);
    json_decref(root);
    return version;
}

static void overwrite(const char *text, size_t bytes)
{
    FILE *file = fopen(path, "r+");
    assert_non_null(file);
    assert_int_equal(fwrite(text, 1, bytes, file), bytes);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(truncate(path, (off_t)bytes), 0);
}

/* The caller frees the text. */
static char *read_text(size_t flags)
{
    json_t *root = json_load_file(path, 0, NULL);
    char *text = json_dumps(root, flags);
    json_decref(root);
    return text;
}

static size_t count_files(void)
{
    DIR *stream = opendir(dir);
    size_t n = 0;
    for (const struct dirent *entry; (entry = readdir(stream)) != NULL;)
        n += entry->d_name[0] != '.';
    closedir(stream);
    return n;
}

FILE_TEST(a_written_file_is_private_and_can_be_replaced)
{
    struct stat file;
    mode_t mask = umask(0);
    assert_int_equal(write_version(1), 0);
    umask(mask);
    assert_int_equal(stat(path, &file), 0);
    assert_int_equal(file.st_mode & 0777, 0600);
    assert_int_equal(read_version(), 1);
    assert_int_equal(write_version(2), 0);
    assert_int_equal(read_version(), 2);
    assert_int_equal(count_files(), 1);
}

FILE_TEST(a_missing_file_is_told_from_a_damaged_file)
{
    assert_int_equal(read_version(), ZMQNET_ESYSTEM);
    assert_int_equal(errno, ENOENT);
}

FILE_TEST(a_file_that_others_can_read_is_refused)
{
    assert_int_equal(write_version(1), 0);
    assert_int_equal(chmod(path, 0604), 0);
    assert_int_equal(read_version(), ZMQNET_ESECURITY);
    assert_non_null(strstr(diag.text, "chmod 600"));
}

FILE_TEST(a_changed_byte_or_a_truncation_is_noticed_and_no_key_is_cited)
{
    char wanted[sizeof diag.text];
    snprintf(wanted, sizeof wanted,
             "%s is damaged, or was edited. Use the file as the cluster wrote it", path);
    assert_int_equal(write_version(1), 0);
    char *text = read_text(JSON_COMPACT);
    size_t bytes = strlen(text);
    for (size_t i = 0; i < bytes; i++) {
        overwrite(text, i);
        assert_int_equal(read_version(), ZMQNET_ECONFIG);
        text[i] ^= 1;
        overwrite(text, bytes);
        assert_int_equal(read_version(), ZMQNET_ECONFIG);
        assert_string_equal(diag.text, wanted);
        text[i] ^= 1;
    }
    free(text);
}

FILE_TEST(another_layout_of_the_same_values_is_accepted)
{
    assert_int_equal(write_version(1), 0);
    char *text = read_text(JSON_INDENT(4));
    overwrite(text, strlen(text));
    assert_int_equal(read_version(), 1);
    free(text);
}

FILE_TEST(a_file_without_a_key_or_above_the_limit_is_refused)
{
    char *text = zn_json_to_text(sample(1));
    assert_int_equal(write_version(1), 0);
    assert_int_equal(truncate(path, ZN_PEERS_FILE_MAX + 1), 0);
    assert_int_equal(read_version(), ZMQNET_ECONFIG);
    overwrite(text, strlen(text));
    assert_int_equal(read_version(), ZMQNET_ECONFIG);
    overwrite("7", 1);
    assert_int_equal(read_version(), ZMQNET_ECONFIG);
    free(text);
}

FILE_TEST(a_failed_write_leaves_the_old_or_the_new_file_and_no_draft)
{
    bool has_failed = true;
    for (int n = 0; has_failed; n++) {
        assert_int_equal(write_version(1), 0);
        files_fail(n, 1, ENOSPC);
        int error = write_version(2);
        has_failed = files_end();
        assert_true(error == 0 || error == ENOSPC);
        assert_in_range(read_version(), error ? 1 : 2, 2);
        assert_int_equal(count_files(), 1);
    }
}

/* A replica hands the text of its peers file to its local clients. */
FILE_TEST(a_loaded_file_keeps_its_path_but_not_its_text)
{
    zmqnet_peers *peers;
    assert_int_equal(write_version(1), 0);
    assert_int_equal(zmqnet_peers_load(path, &peers, NULL, 0, NULL), 0);
    assert_string_equal(peers->managed.path, path);
    assert_int_equal(peers->text_bytes, 0);
    assert_int_equal(peers->text[0], '\0');
    zmqnet_peers_free(&peers);
}

FILE_TEST(an_update_neither_restores_a_deleted_file_nor_replaces_another_key)
{
    zmqnet_peers *peers;
    char *text = zn_json_to_text(sample(2));
    assert_int_equal(zmqnet_peers_parse(text, strlen(text), &peers, NULL, 0, NULL), 0);
    stpcpy(peers->managed.path, path);
    assert_int_equal(zn_keyed_peers_update(peers, secret), ENOENT);
    assert_int_equal(count_files(), 0);
    assert_int_equal(write_version(1), 0);
    assert_int_equal(zn_keyed_peers_update(peers, other), EEXIST);
    assert_int_equal(read_version(), 1);
    assert_int_equal(zn_keyed_peers_update(peers, secret), 0);
    assert_int_equal(read_version(), 2);
    zmqnet_peers_free(&peers);
    free(text);
}
