/* SPDX-License-Identifier: MIT */
/*
 * The diagnosis of statuses that contradict each other, or make no sense. A replica may answer with
 * any status that can be encoded. The report must still be consistent, and safe to print.
 */
#include "fuzz.h"

#include "base/parse.h"
#include "log/admin/diagnosis.h"
#include "mesh/wire/status_fields.h"

#define REPLICAS 3
#define LOGS 2
#define FUNCTIONS_MAX 5

static const char *some_text(struct fuzz_in *in)
{
    static const char *const texts[] = {
        "",          "alpha", "bravo",        "charlie",   "kv",
        "kv.1-of-4", "kv.99", "alpha,,delta", "\x1b[2J\n", "OOuI",
    };
    return texts[fuzz_u8(in) % (sizeof texts / sizeof *texts)];
}

/* Most fields keep the value of a sound replica, so that the input reaches the later rules. */
#define DRAW(type, number, member, ...)                                                            \
    case number:                                                                                   \
        DRAW_##type(to->member);                                                                   \
        break;
#define DRAW_NUMBER(field) field = (uint32_t)fuzz_number(in)
#define DRAW_BOOL(field) field = !field
#define DRAW_ERRNO DRAW_NUMBER
#define DRAW_CHANGE(field) field = fuzz_u8(in)
#define DRAW_ROLE DRAW_CHANGE
#define DRAW_CONDITION(field) field = fuzz_u8(in) % 2 ? UINT64_C(1) << fuzz_u8(in) % 64 : 0
#define DRAW_NAME(field) field = some_text(in)
#define DRAW_NAMES DRAW_NAME
#define DRAW_LONG_TEXT DRAW_NAME
#define DRAW_MEMBERS(field) to->members_n = fuzz_u8(in) % (REPLICAS + 1)
#define DRAW_FUNCTIONS(field) to->functions_n = fuzz_u8(in) % (FUNCTIONS_MAX + 1)

static void draw_member(struct fuzz_in *in, struct zmqnet_raft_member *to)
{
    switch (fuzz_u8(in) % 16) {
        ZN_MEMBER_FIELDS(DRAW)
    }
}

static void draw_function(struct fuzz_in *in, struct zmqnet_function_status *to)
{
    *to =
        (struct zmqnet_function_status){.kind = fuzz_u8(in) % 2 ? "periodic" : "task", .name = ""};
    for (unsigned n = fuzz_u8(in) % 4; n > 0; n--) {
        switch (fuzz_u8(in) % 16) {
            ZN_FUNCTION_FIELDS(DRAW)
        }
    }
}

static void draw_log(struct fuzz_in *in, struct zmqnet_raft_status *to)
{
    for (unsigned n = fuzz_u8(in) % 8; n > 0; n--) {
        switch (fuzz_u8(in) % 80) {
            ZN_LOG_FIELDS(DRAW)
        }
    }
}

struct replica {
    zmqnet_status status;
    struct zmqnet_peer_status peers[REPLICAS];
    struct zmqnet_raft_status logs[LOGS];
    struct zmqnet_raft_member members[REPLICAS];
    struct zmqnet_function_status functions[LOGS][FUNCTIONS_MAX];
};

static void draw_replica(struct fuzz_in *in, const zmqnet_peers *peers, size_t at,
                         struct replica *r)
{
    for (size_t i = 0; i < REPLICAS; i++) {
        const char *name = zmqnet_peers_get(peers, i)->name;
        r->peers[i] = (struct zmqnet_peer_status){.name = name,
                                                  .endpoint = some_text(in),
                                                  .state = ZMQNET_STATE_UP + fuzz_u8(in) % 8,
                                                  .cause = fuzz_u8(in)};
        r->members[i] = (struct zmqnet_raft_member){.name = name, .role = ZMQNET_ROLE_MEMBER};
        draw_member(in, &r->members[i]);
    }
    for (size_t i = 0; i < LOGS; i++) {
        r->logs[i] = (struct zmqnet_raft_status){.name = i == 0 ? "" : "kv",
                                                 .leader = "alpha",
                                                 .term = 1,
                                                 .ready = true,
                                                 .members = r->members,
                                                 .members_n = REPLICAS,
                                                 .functions = r->functions[i],
                                                 .shards.count = i == 0 ? 0 : 4};
        zn_status_default_strings(&r->logs[i]);
        draw_log(in, &r->logs[i]);
        for (size_t k = 0; k < r->logs[i].functions_n; k++)
            draw_function(in, &r->functions[i][k]);
    }
    r->status = (zmqnet_status){.name = r->peers[at].name, .peers = r->peers, .logs = r->logs};
    if (fuzz_u8(in) % 8 == 7)
        r->status.name = some_text(in);
    r->status.peers_hash = zmqnet_peers_hash(peers) + fuzz_u8(in) % 2;
    r->status.keys_hash = fuzz_u8(in) % 2;
    r->status.unlisted = some_text(in);
    r->status.peers_n = REPLICAS - fuzz_u8(in) % (REPLICAS + 1);
    r->status.logs_n = LOGS - fuzz_u8(in) % (LOGS + 1);
}

static void check_text(const char *text)
{
    assert(zn_utf8_valid(text, strlen(text)));
    for (; *text != '\0'; text++)
        assert((unsigned char)*text >= ' ' && *text != 0x7f);
}

static void check(const zmqnet_health *health)
{
    bool needs_person = false;
    check_text(health->summary);
    for (size_t i = 0; i < health->problems_n; i++) {
        const struct zmqnet_problem *p = zmqnet_health_problem(health, i);
        assert(p->text[0] != '\0' && p->remedy[0] != '\0' && !strstr(p->text, "zmqnet"));
        check_text(p->machine);
        check_text(p->log);
        check_text(p->text);
        check_text(p->remedy);
        needs_person |= p->needs_person;
    }
    assert(health->needs_person == needs_person);
    assert(health->verdict != ZMQNET_VERDICT_HEALTHY || !needs_person);
    assert(health->verdict == ZMQNET_VERDICT_HEALTHY || health->problems_n > 0);
    assert(health->may_fail_n <= REPLICAS / 2);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static const char text[] = "{\"replicas\":[{\"name\":\"alpha\",\"address\":\"[::1]:3264\"},"
                               "{\"name\":\"bravo\",\"address\":\"[::1]:3265\"},"
                               "{\"name\":\"charlie\",\"address\":\"[::1]:3266\"}],"
                               "\"logs\":[{\"name\":\"kv\",\"shards\":4}]}";
    static struct replica replicas[REPLICAS];
    static struct zn_survey survey;
    struct fuzz_in in = {data, data + n};
    zmqnet_peers *peers;
    zmqnet_health *health;
    int rc = zmqnet_peers_parse(text, strlen(text), &peers, NULL, 0, NULL);
    assert(rc == 0);
    survey.peers = peers;
    survey.n = REPLICAS - fuzz_u8(&in) % REPLICAS;
    for (size_t i = 0; i < survey.n; i++) {
        draw_replica(&in, peers, i, &replicas[i]);
        survey.asked[i].name = zmqnet_peers_get(peers, i)->name;
        survey.asked[i].cause = fuzz_u8(&in);
        survey.asked[i].status = survey.asked[i].cause % 4 == 3 ? NULL : &replicas[i].status;
    }
    rc = zn_diagnose(&survey, fuzz_u8(&in) % 2 ? some_text(&in) : NULL, &health);
    assert(rc == 0);
    check(health);
    zmqnet_health_free(&health);
    zmqnet_peers_free(&peers);
    return 0;
}
