/* SPDX-License-Identifier: MIT */
/*
 * The replica alpha in a program that uses signals and fork(): embedded HTTP_ADDRESS [OPTION]
 *
 * Options: save_begin, apply_in_loop, daemon (it forks between the opening and the start).
 * It starts the node with SIGUSR1 and SIGBUS blocked, and leaves SIGUSR2 to the library's threads.
 * Each callback prints its mask, and each change of a mask a line. For each byte of input, a child
 * prints what is wrong with it, such as the name of a file that it holds.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "zmqnet_http.h"

#define FDS_END 256

static zmqnet_node *node;
static zmqnet_raft *raft;
static zmqnet_http *http;
static int microhttpd_fd;
static char state[3 << 20];

/* Takes the place of the function of libc. */
int pthread_sigmask(int how, const sigset_t *mask, sigset_t *before)
{
    if (mask)
        (void)!write(STDOUT_FILENO, "sigmask\n", 8);
    return (int)syscall(SYS_rt_sigprocmask, how, mask, before, NSIG / 8);
}

static void print_mask(const char *callback)
{
    sigset_t mask;
    unsigned long long bits = 0;
    pthread_sigmask(SIG_BLOCK, NULL, &mask);
    for (int i = 0; i < 64; i++)
        bits |= (unsigned long long)(sigismember(&mask, i + 1) == 1) << i;
    dprintf(STDOUT_FILENO, "mask %s %llu\n", callback, bits);
}

static void block(int number)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
}

static void on_signal(int number)
{
    (void)number;
    (void)!write(STDOUT_FILENO, "signal\n", 7);
}

static bool maps_a_ring(void)
{
    char line[512];
    FILE *maps = fopen("/proc/self/maps", "r");
    bool is_found = false;
    while (!is_found && fgets(line, sizeof line, maps))
        is_found = strstr(line, "[io_uring]") != NULL;
    fclose(maps);
    return is_found;
}

/* What `fd` refers to, or NULL if it is closed. The next call overwrites the text. */
static const char *target_of(int fd)
{
    static char target[256];
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    memset(target, 0, sizeof target);
    (void)!readlink(path, target, sizeof target - 1);
    return fcntl(fd, F_GETFD) >= 0 ? target : NULL;
}

/* Before the start, only libmicrohttpd has one. It tells nobody the number. */
static int find_eventfd(void)
{
    for (int fd = 3; fd < FDS_END; fd++) {
        const char *target = target_of(fd);
        if (target && strstr(target, "[eventfd]"))
            return fd;
    }
    return -1;
}

/* glibc's malloc() reads each of these files once, on whichever thread first needs the setting. A
 * fork() at that moment copies the descriptor, in any program with threads. */
static bool belongs_to_malloc(const char *target)
{
    return strcmp(target, "/sys/devices/system/cpu/online") == 0 ||
           strcmp(target, "/proc/sys/vm/overcommit_memory") == 0;
}

static const char *check_child(FILE *snapshot)
{
    close(microhttpd_fd);
    for (int fd = 3; fd < FDS_END; fd++) {
        const char *target = target_of(fd);
        if (target && !belongs_to_malloc(target))
            return target;
        close(fd);
    }
    if (maps_a_ring())
        return "maps the ring";

    int own = memfd_create("own", 0);
    for (int fd = own + 1; fd < FDS_END; fd++)
        dup2(own, fd);
    if (snapshot) /* as exit() does with what is buffered */
        fwrite(state, sizeof state, 1, snapshot);
    else
        zmqnet_raft_transfer_leadership(raft);
    zmqnet_raft_close(&raft);
    zmqnet_close(&node);
    zmqnet_http_close(&http);
    for (int fd = own; fd < FDS_END; fd++)
        if (lseek(fd, 0, SEEK_END) != 0)
            return "has a file closed or written";
    return "ok";
}

static void run_child(FILE *snapshot)
{
    pid_t pid = fork();
    if (pid == 0) {
        dprintf(STDOUT_FILENO, "child %s\n", check_child(snapshot));
        _exit(0);
    }
    waitpid(pid, NULL, 0);
}

static int handler(zmqnet_node *own, const struct zmqnet_message *message, void *arg)
{
    (void)own, (void)message, (void)arg;
    print_mask("handler");
    return 0;
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)entry, (void)reply, (void)reply_bytes, (void)arg;
    print_mask("apply");
    return 0;
}

static int save_begin(void *arg)
{
    (void)arg;
    return 0;
}

static int save(FILE *to, void *option)
{
    print_mask("save");
    if (strcmp(option, "save_begin") == 0)
        run_child(to);
    return fwrite(state, sizeof state, 1, to) == 1 ? 0 : -1;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)from, (void)snapshot, (void)arg;
    return 0;
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    (void)arg;
    dprintf(STDOUT_FILENO, "event %s\n", event->text);
}

int main(int argc, char **argv)
{
    char *option = argv[argc - 1];
    const struct zmqnet_options options = {.name = "alpha", .handler = handler};
    const struct zmqnet_raft_options log = {
        .data_dir = "alpha",
        .apply = apply,
        .save = save,
        .save_begin = strcmp(option, "save_begin") == 0 ? save_begin : NULL,
        .apply_in_loop = strcmp(option, "apply_in_loop") == 0,
        .load = load,
        .on_event = on_event,
        .arg = option,
        .clients = true,
    };
    zmqnet_peers *peers = NULL;
    if (zmqnet_peers_load("peers.json", &peers, NULL, 0, NULL) != 0 ||
        zmqnet_open(&node, peers, &options, NULL) != 0 ||
        zmqnet_raft_open(&raft, node, &log, NULL) != 0)
        return 1;
    if (strcmp(option, "daemon") == 0 && fork() != 0)
        return wait(NULL) < 0;

    sigaction(SIGUSR2, &(struct sigaction){.sa_handler = on_signal}, NULL);
    block(SIGUSR1);
    block(SIGBUS);
    if (zmqnet_http_open(&http, node, raft, argv[1], NULL, NULL) != 0)
        return 1;
    microhttpd_fd = find_eventfd();
    if (zmqnet_start(node) != 0)
        return 1;
    block(SIGUSR2);
    dprintf(STDOUT_FILENO, "ready alpha\n");
    while (getchar() != EOF)
        run_child(NULL);
    return 0;
}
