/* SPDX-License-Identifier: MIT */
/*
 * Tests the spool: lines arrive whole and in order, a reader that does not read costs counted lines
 * and never a wait, and a reader that went away is an error that is kept.
 */
#include "unit.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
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
    zn_spool_open(&s, fds[1], NULL);
    for (uint64_t i = 0; i < 2 * ZN_SPOOL_MAX / LINE_BYTES; i++)
        put_line(&s, i);
    zn_spool_close(&s); /* nobody reads */
    close(fds[1]);
    read_lines(&reader);
    assert_int_equal(s.error, 0);
    assert_int_equal(reader.next + s.dropped, 2 * ZN_SPOOL_MAX / LINE_BYTES);
    assert_true(reader.next > 0);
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
    zn_spool_open(&s, fds[1], NULL);
    for (uint64_t i = 0; i < ZN_SPOOL_MAX / LINE_BYTES; i++)
        put_line(&s, i);
    assert_int_equal(pthread_create(&thread, NULL, read_lines_to_the_end, &reader), 0);
    zn_spool_close(&s);
    close(fds[1]);
    pthread_join(thread, NULL);
    assert_int_equal(s.dropped, 0);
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
    zn_spool_open(&s, fileno(file), NULL);
    for (int i = 0; i < 3; i++) {
        zn_text_bytes(&line, big, ZN_SPOOL_MAX);
        zn_spool_put(&s, &line);
    }
    zn_spool_close(&s);
    assert_int_equal(s.dropped, 0);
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
    zn_spool_open(&s, fds[1], NULL);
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
    zn_spool_open(&s, fd, NULL);
    put_line(&s, 1);
    zn_spool_close(&s);
    assert_int_equal(s.error, EBADF);
    close(fd);
}
