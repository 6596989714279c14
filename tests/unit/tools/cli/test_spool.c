/* SPDX-License-Identifier: MIT */
/*
 * Tests the spool: lines arrive whole and in order, a reader that does not read costs log lines
 * and never a wait, a job is done only when it was written, and a reader that went away is an error that is kept.
 */
#include "unit.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "tools/cli/limits.h"
#include "tools/cli/spool.h"

#define LINE_BYTES 1000 /* the newline included */

static void put_line(struct zn_spool *s, uint64_t number)
{
    struct zn_text line = {0};
    zn_text_printf(&line, "%0*llu\n", LINE_BYTES - 1, (unsigned long long)number);
    zn_spool_put(s, &line);
    assert_int_equal(line.n, 0);
}

struct reader {
    int fd;
    char line[LINE_BYTES]; /* the part that was read so far */
    size_t have;
    uint64_t next; /* number of the line that must come */
};

/* Read what is there; each line must be the next number. */
static void read_lines(struct reader *r)
{
    char want[LINE_BYTES + 1];
    ssize_t n;
    while ((n = read(r->fd, r->line + r->have, sizeof r->line - r->have)) > 0) {
        r->have += (size_t)n;
        if (r->have < sizeof r->line)
            continue;
        snprintf(want, sizeof want, "%0*llu\n", LINE_BYTES - 1, (unsigned long long)r->next++);
        assert_memory_equal(r->line, want, sizeof r->line);
        r->have = 0;
    }
}

/* More than the spool and the kernel's buffer hold: the rest is dropped, and nothing waits. */
TEST(lines_for_a_slow_reader_are_dropped)
{
    struct zn_spool s;
    struct reader reader = {0};
    int fds[2];
    assert_int_equal(pipe(fds), 0);
    reader.fd = fds[0];
    zn_spool_open(&s, fds[1], -1, NULL);
    for (uint64_t i = 0; i < 2 * ZN_SPOOL_MAX / LINE_BYTES; i++)
        put_line(&s, i);
    zn_spool_close(&s); /* nobody reads */
    close(fds[1]);
    read_lines(&reader);
    assert_int_equal(s.error, 0);
    assert_in_range(reader.next, 1, ZN_SPOOL_MAX / LINE_BYTES);
    close(fds[0]);
}

static void *read_lines_to_the_end(void *arg)
{
    read_lines(arg);
    return NULL;
}

/* Many times the kernel's buffer. */
TEST(close_waits_for_the_reader)
{
    struct zn_spool s;
    struct reader reader = {0};
    int fds[2];
    pthread_t thread;
    assert_int_equal(pipe(fds), 0);
    reader.fd = fds[0];
    zn_spool_open(&s, fds[1], -1, NULL);
    for (uint64_t i = 0; i < ZN_SPOOL_MAX / LINE_BYTES; i++)
        put_line(&s, i);
    assert_int_equal(pthread_create(&thread, NULL, read_lines_to_the_end, &reader), 0);
    zn_spool_close(&s);
    close(fds[1]);
    pthread_join(thread, NULL);
    assert_int_equal(reader.next, ZN_SPOOL_MAX / LINE_BYTES);
    close(fds[0]);
}

/* Lines may come faster than a file is written, and a file has no slow reader. */
TEST(file_gets_every_line)
{
    struct zn_spool s;
    struct zn_text line = {0};
    FILE *file = tmpfile();
    char *big = test_malloc(ZN_SPOOL_MAX);
    assert_non_null(file);
    memset(big, 'x', ZN_SPOOL_MAX);
    zn_spool_open(&s, fileno(file), -1, NULL);
    for (int i = 0; i < 3; i++) {
        zn_text_bytes(&line, big, ZN_SPOOL_MAX);
        zn_spool_put(&s, &line);
    }
    zn_spool_close(&s);
    assert_int_equal(lseek(fileno(file), 0, SEEK_END), 3 * ZN_SPOOL_MAX);
    test_free(big);
    fclose(file);
}

TEST(reader_is_gone)
{
    struct zn_spool s;
    int fds[2];
    signal(SIGPIPE, SIG_IGN);
    assert_int_equal(pipe(fds), 0);
    zn_spool_open(&s, fds[1], -1, NULL);
    close(fds[0]);
    put_line(&s, 1);
    struct pollfd failed = {s.wake_fd, POLLIN, 0};
    assert_int_equal(poll(&failed, 1, -1), 1);
    assert_int_equal(s.error, EPIPE);
    put_line(&s, 2);
    zn_spool_close(&s);
    assert_int_equal(s.error, EPIPE);
    close(fds[1]);
}

/* A descriptor that is there but not open for writing, as standard output is when it was closed. */
TEST(an_unwritable_descriptor_is_reported)
{
    struct zn_spool s;
    int fd = open("/dev/null", O_RDONLY);
    zn_spool_open(&s, fd, -1, NULL);
    put_line(&s, 1);
    zn_spool_close(&s);
    assert_int_equal(s.error, EBADF);
    close(fd);
}

/* ---- jobs ---- */

static void format_word(const struct zn_spool_job *job, struct zn_text *out)
{
    (void)job;
    zn_text_add(out, "word\n");
}

static int state_of(struct zn_spool *s, const struct zn_spool_job *job)
{
    pthread_mutex_lock(&s->lock);
    int state = (int)job->state;
    pthread_mutex_unlock(&s->lock);
    return state;
}

TEST(jobs_wait_for_a_full_disk_within_their_limit)
{
    struct zn_spool s;
    struct zn_spool_job first = {.format = format_word, .bytes = 100}, second = first;
    int fd = open("/dev/full", O_WRONLY);
    zn_spool_open(&s, fd, -1, nullptr);
    assert_true(zn_spool_submit(&s, &first, 10));
    assert_false(zn_spool_submit(&s, &second, 10));
    assert_int_equal(state_of(&s, &first), ZN_SPOOL_QUEUED);
    zn_spool_set_impatient(&s, true);
    assert_false(zn_spool_write(&s, &second));
    assert_int_equal(first.state, ZN_SPOOL_FAILED);
    zn_spool_close(&s);
    assert_int_equal(s.error, ENOSPC);
    close(fd);
}

TEST(a_relayed_job_is_written_when_the_relay_confirms_it)
{
    struct zn_spool s;
    struct zn_spool_job confirmed = {.format = format_word}, abandoned = confirmed;
    int fds[2], confirm_fd = eventfd(0, 0);
    char line[5];
    signal(SIGPIPE, SIG_IGN);
    assert_int_equal(pipe(fds), 0);
    zn_spool_open(&s, fds[1], confirm_fd, nullptr);
    assert_true(zn_spool_submit(&s, &confirmed, 1));
    assert_int_equal(read(fds[0], line, sizeof line), sizeof line);
    assert_true(zn_spool_submit(&s, &abandoned, 1));
    assert_int_equal(state_of(&s, &confirmed), ZN_SPOOL_QUEUED);
    eventfd_write(confirm_fd, 1);
    assert_int_equal(read(fds[0], line, sizeof line), sizeof line);
    assert_int_equal(state_of(&s, &confirmed), ZN_SPOOL_WRITTEN);
    close(fds[0]);
    zn_spool_close(&s);
    assert_int_equal(abandoned.state, ZN_SPOOL_FAILED);
    close(fds[1]);
    close(confirm_fd);
}
