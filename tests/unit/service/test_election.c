/* SPDX-License-Identifier: MIT */
/* The rules of the election that depend on time. The conformance suite has those that need real
 * processes. The locks also work within one process, so each worker here is a struct. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/units.h"
#include "cluster/directory.h"
#include "service/election.h"
#include "unit.h"

struct worker {
    struct zn_election election;
    struct zn_worker_facts facts;
};

struct directory {
    char path[32];
    const char *replica; /* the option `name` of the next worker, or null */
    uint64_t now_us;
    struct worker workers[4];
    size_t workers_n;
};

static struct directory new_directory(void)
{
    struct directory dir = {.path = "/tmp/zmqnet-election-XXXXXX"};
    assert_non_null(mkdtemp(dir.path));
    return dir;
}

/* Each worker takes a step. Its replica starts and stops at once. */
static void turn(struct directory *dir)
{
    for (struct worker *w = dir->workers; w < dir->workers + dir->workers_n; w++) {
        const enum zn_host_action action = zn_election_step(&w->election, &w->facts, dir->now_us);
        assert_int_equal(w->election.error.code, 0);
        if (action == ZN_HOST_OPEN || action == ZN_HOST_RESIGN)
            w->facts.is_open = action == ZN_HOST_OPEN;
    }
}

static void run_for(struct directory *dir, uint64_t us)
{
    for (const uint64_t end_us = dir->now_us + us; dir->now_us < end_us; dir->now_us += 100 * ZN_MS)
        turn(dir);
}

static struct worker *start(struct directory *dir, const char *program, const char *code,
                            int parent_pid)
{
    struct worker *w = &dir->workers[dir->workers_n++];
    struct zn_candidate candidate = {.services = {.n = 1, .at = {"Shop"}},
                                     .loaded_ns = dir->now_us};
    struct zmqnet_diag diag;
    snprintf(candidate.dir, sizeof candidate.dir, "%s", dir->path);
    snprintf(candidate.replica, sizeof candidate.replica, "%s", dir->replica ? dir->replica : "");
    snprintf(candidate.code, sizeof candidate.code, "%s", code);
    w->facts = (struct zn_worker_facts){
        .program = program, .is_ready = true, .name = "alpha", .schemas = "{}"};
    zn_election_init(&w->election, (struct zn_host_options){}, dir->now_us);
    assert_int_equal(
        zn_election_stand(&w->election, &candidate, (int)dir->workers_n, parent_pid, &diag), 0);
    run_for(dir, ZN_SECOND);
    return w;
}

static void stop(struct directory *dir, struct worker *w)
{
    w->facts.is_open = false;
    zn_election_leave(&w->election);
    run_for(dir, ZN_SECOND);
}

static void stop_all(struct directory *dir)
{
    for (size_t i = 0; i < dir->workers_n; i++)
        zn_election_leave(&dir->workers[i].election);
    static const char *const files[] = {"workers.lock", "claim.json", "replica.json",
                                        "machine.json"};
    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        assert_int_equal(unlink(zn_path_in(dir->path, files[i]).text), 0);
    assert_int_equal(rmdir(dir->path), 0);
}

TEST(the_directory_passes_to_a_program_that_has_stood_in_for_a_minute)
{
    for (uint64_t seconds = 50; seconds <= 70; seconds += 20) {
        struct directory dir = new_directory();
        struct worker *script = start(&dir, "script", "a1", 0),
                      *server = start(&dir, "server", "a1", 0);
        run_for(&dir, 100 * ZN_SECOND);
        stop(&dir, script);
        assert_true(server->facts.is_open);
        run_for(&dir, seconds * ZN_SECOND);
        script = start(&dir, "script", "b2", 0);
        assert_int_equal(script->facts.is_open, seconds < 60);
        assert_int_equal(server->facts.is_open, seconds > 60);
        stop_all(&dir);
    }
}

TEST(a_guest_with_other_code_never_takes_the_replica)
{
    struct directory dir = new_directory();
    struct worker *server = start(&dir, "s\xff\"erver", "a1", 0),
                  *script = start(&dir, "script", "b2", 0);
    assert_true(server->facts.is_open && script->election.host.is_ready);
    stop(&dir, server);
    run_for(&dir, 100 * ZN_SECOND);
    assert_false(script->facts.is_open);
    assert_non_null(strstr(script->election.why_not, "\"s%FF%22erver\""));
    stop_all(&dir);
}

TEST(a_server_returns_after_a_script_has_taken_the_directory_during_its_restart)
{
    struct directory dir = new_directory();
    stop(&dir, start(&dir, "server", "a1", 0));
    struct worker *script = start(&dir, "script", "a1", 0);
    struct worker *server = start(&dir, "server", "b2", 0);
    run_for(&dir, 100 * ZN_SECOND);
    assert_true(script->facts.is_open);
    stop(&dir, script);
    assert_false(server->facts.is_open);
    run_for(&dir, 10 * ZN_SECOND);
    assert_true(server->facts.is_open);
    stop_all(&dir);
}

TEST(a_guest_need_not_know_the_name_of_the_machine)
{
    struct directory dir = new_directory();
    dir.replica = "alpha";
    const struct worker *server = start(&dir, "server", "a1", 0);
    dir.replica = nullptr;
    const struct worker *script = start(&dir, "script", "a1", 0);
    assert_true(server->facts.is_open && script->election.host.is_ready);
    stop_all(&dir);
}

TEST(the_latest_remaining_code_takes_the_replica_back)
{
    struct directory dir = new_directory();
    struct worker *oldest = start(&dir, "server", "a1", 0);
    struct worker *older = start(&dir, "server", "b2", 0);
    struct worker *newest = start(&dir, "server", "c3", 0);
    assert_true(newest->facts.is_open);
    stop(&dir, newest);
    assert_true(older->facts.is_open);
    stop(&dir, older);
    assert_true(oldest->facts.is_open);
    assert_true(start(&dir, "server", "c3", 0)->facts.is_open);
    stop_all(&dir);
}

TEST(a_master_waits_for_the_replacement_of_its_last_child)
{
    struct directory dir = new_directory();
    struct worker *master = start(&dir, "server", "a1", 0), *child = start(&dir, "server", "a1", 1);
    assert_true(child->facts.is_open);
    stop(&dir, child);
    assert_false(master->facts.is_open);
    run_for(&dir, 3 * ZN_SECOND);
    assert_true(master->facts.is_open);
    stop_all(&dir);
}
