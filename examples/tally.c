/* SPDX-License-Identifier: MIT */
/*
 * A sum that survives restarts, and its test: docs/guides/testing.md.
 *
 *     cc tally.c $(pkg-config --cflags --libs zmqnet-test) -o tally
 *     ./tally
 *
 * Messages are numbers. They are sent with call.idempotent, so a replica that has restarted may get
 * one again. That is why the file has the id of each message.
 */
#include <stdlib.h>
#include <string.h>

#include <zmqnet_test.h>

/* ---- the program ---- */

struct tally {
    FILE *file; /* a line for each message: its id, and the number */
    long sum;
};

/* The next line of the file. */
static bool next(struct tally *t, struct zmqnet_id *id, long *number)
{
    unsigned long origin, seq;
    if (fscanf(t->file, "%lx %lx %ld\n", &origin, &seq, number) != 3)
        return false;
    *id = (struct zmqnet_id){origin, seq};
    return true;
}

static struct tally *tally_open(const char *path)
{
    struct tally *t = calloc(1, sizeof *t);
    struct zmqnet_id id;
    if (!t)
        abort();
    t->file = fopen(path, "a+");
    if (!t->file)
        abort();
    for (long number; next(t, &id, &number);)
        t->sum += number;
    return t;
}

static void tally_close(void *state)
{
    struct tally *t = state;
    fclose(t->file);
    free(t);
}

static bool has_counted(struct tally *t, struct zmqnet_id id)
{
    struct zmqnet_id other;
    rewind(t->file);
    for (long number; next(t, &other, &number);)
        if (other.origin == id.origin && other.seq == id.seq)
            return true;
    return false;
}

static int add(zmqnet_node *node, const struct zmqnet_message *message, void *state)
{
    struct tally *t = state;
    char text[16] = "";
    (void)node;
    if (message->body_bytes >= sizeof text)
        return 1;
    memcpy(text, message->body, message->body_bytes);
    long number = strtol(text, NULL, 10);
    if (number <= 0)
        return 1; /* refused */
    if (has_counted(t, message->id))
        return 0;
    t->sum += number;
    fprintf(t->file, "%lx %lx %ld\n", (long)message->id.origin, (long)message->id.seq, number);
    return fflush(t->file) == 0 ? 0 : ZMQNET_CODE_MAYBE_DONE;
}

/* ---- its test ---- */

static void *open_tally(void)
{
    char path[256];
    snprintf(path, sizeof path, "%s/tally", zmqnet_test_data_dir());
    return tally_open(path);
}

static size_t random_number(char *body, size_t capacity)
{
    return (size_t)snprintf(body, capacity, "%u", zmqnet_test_random(10));
}

/* What was acked counts once. Nobody knows whether the rest counts. */
static const char *check(void *state, const struct zmqnet_test_message *messages, size_t n)
{
    static char wrong[100];
    long sum = ((struct tally *)state)->sum;
    long least = 0;
    long most = 0;
    for (size_t i = 0; i < n; i++) {
        long number = *(const char *)messages[i].body - '0';
        if (messages[i].outcome == ZMQNET_OUTCOME_ACKED)
            least += number;
        if (messages[i].outcome != ZMQNET_OUTCOME_REFUSED)
            most += number;
    }
    if (least <= sum && sum <= most)
        return NULL;
    snprintf(wrong, sizeof wrong, "the sum is %ld instead of %ld..%ld", sum, least, most);
    return wrong;
}

int main(int argc, char **argv)
{
    static const struct zmqnet_test test = {.handler = add,
                                            .idempotent = true,
                                            .open = open_tally,
                                            .close = tally_close,
                                            .message = random_number,
                                            .check = check};
    return zmqnet_test_main(argc, argv, &test);
}
