/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "os/fork.h"
#include "os/fs.h"
#include "os/limits.h"
#include "os/poller.h"
#include "os/socket.h"

static int count_open(void)
{
    int n = 0;
    for (int fd = 0; fd < 200; fd++)
        n += fcntl(fd, F_GETFD) >= 0;
    return n;
}

static int count_in_child(void)
{
    int status = 0;
    pid_t pid = fork();
    if (pid == 0)
        _exit(count_open());
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return WEXITSTATUS(status);
}

TEST(a_child_keeps_what_has_no_flag)
{
    int before = count_open();
    int fd = zn_socket_open(AF_INET);
    assert_int_equal(count_in_child(), before);
    zn_fd_set_clofork(fd, false);
    assert_int_equal(count_in_child(), before + 1);
    zn_socket_close(fd);
}

static void assert_next_number_is_kept(void)
{
    int own = dup(STDERR_FILENO);
    assert_int_equal(count_in_child(), count_open());
    close(own);
}

static void skip_name(const char *name, void *arg) { (void)name, (void)arg; }

TEST(the_flag_ends_with_the_descriptor)
{
    zn_socket_close(zn_socket_open(AF_INET));
    assert_next_number_is_kept();
    zn_fs_close(&(int){zn_fs_open(AT_FDCWD, "/", O_RDONLY)});
    assert_next_number_is_kept();
    assert_int_equal(zn_fs_list(AT_FDCWD, skip_name, NULL), 0);
    assert_next_number_is_kept();
}

static void *open_and_close(void *is_done)
{
    while (!atomic_load((atomic_bool *)is_done)) {
        int fds[6] = {
            -1, -1, zn_socket_open(AF_INET), zn_poller_open(), zn_timerfd_open(), zn_wakeup_open()};
        zn_pipe_open(fds);
        for (int i = 0; i < 6; i++)
            zn_fd_close(&fds[i]);
        zn_fs_close(&(int){zn_fs_open(AT_FDCWD, "/", O_RDONLY)});
    }
    return NULL;
}

TEST(a_fork_races_with_another_thread)
{
    int before = count_open();
    int leaks = 0;
    atomic_bool is_done = false;
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, open_and_close, &is_done), 0);
    for (int i = 0; i < 200; i++)
        leaks += count_in_child() != before;
    is_done = true;
    pthread_join(thread, NULL);
    assert_int_equal(leaks, 0);
}

TEST(a_disk_that_hangs_stops_neither_sockets_nor_fork)
{
    zn_fork_delay();
    int fd = zn_socket_open(AF_INET);
    assert_int_equal(count_in_child(), count_open() - 1);
    zn_socket_close(fd);
    zn_fork_resume();
}

static void *hang_in_call(void *barrier)
{
    zn_fork_delay();
    pthread_barrier_wait(barrier);
    pthread_barrier_wait(barrier);
    zn_fork_resume();
    return nullptr;
}

/* fork() pauses with poll(), so this counts its pauses instead of measuring them. */
static long sleeps_in_fork(void)
{
    struct rusage before, after;
    getrusage(RUSAGE_THREAD, &before);
    (void)count_in_child();
    getrusage(RUSAGE_THREAD, &after);
    return after.ru_nvcsw - before.ru_nvcsw;
}

TEST(a_call_that_hangs_delays_only_one_fork)
{
    pthread_barrier_t barrier;
    pthread_t thread;
    pthread_barrier_init(&barrier, nullptr, 2);
    assert_int_equal(pthread_create(&thread, nullptr, hang_in_call, &barrier), 0);
    pthread_barrier_wait(&barrier);
    (void)sleeps_in_fork();
    long sleeps_n = sleeps_in_fork();
    pthread_barrier_wait(&barrier);
    pthread_join(thread, nullptr);
    pthread_barrier_destroy(&barrier);
    assert_true(sleeps_n < ZN_FORK_WAIT_MS / 2);
}

TEST(a_port_covers_the_listener_and_what_it_has_accepted)
{
    struct zn_clofork_port port = {.address.v4.sin_family = AF_INET};
    socklen_t bytes = sizeof port.address.v4;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    int caller = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(zn_socket_listen(listener, &port.address, 1), 0);
    assert_int_equal(getsockname(listener, &port.address.any, &bytes), 0);
    assert_int_equal(zn_socket_connect(caller, &port.address), 0);
    int accepted = accept(listener, NULL, NULL);

    zn_clofork_port_add(&port);
    int kept = count_in_child();
    zn_clofork_port_remove(&port);
    assert_int_equal(kept, count_open() - 2);
    assert_int_equal(count_in_child(), count_open());
    close(accepted);
    close(caller);
    close(listener);
}

/* As a signal handler does that has interrupted the holder. */
TEST(the_holder_of_the_lock_may_fork)
{
    zn_fork_lock();
    assert_int_equal(count_in_child(), count_open());
    zn_fork_unlock();
}
