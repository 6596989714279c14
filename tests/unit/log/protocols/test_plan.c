/* SPDX-License-Identifier: MIT */
/*
 * Holds the way from the members of a log to those of the peers file: stories that a person can check, and every edit of four
 * replicas. After each step a majority is up.
 */
#include "unit.h"

#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "log/protocols/plan.h"
#include "raft/configuration.h"

/* A letter for each replica: its role in the log, in the file, and which are down. */
static const char roles[] = {[ZMQNET_ROLE_NONE] = '.',
                             [ZMQNET_ROLE_MEMBER] = 'M',
                             [ZMQNET_ROLE_OBSERVER] = 'O',
                             [ZMQNET_ROLE_LEARNER] = 'l',
                             [ZMQNET_ROLE_WITNESS] = 'W'};

struct story {
    const char *now, *wanted, *down;
    const char *way; /* each step: the replica, from a, and its new role */
    const char *end; /* why there is no further step; "": complete */
};

/* a leads. */
static const struct story stories[] = {
    {"MMM", "MMM", "", "", ""},
    /* grow from 3 to 5, and back */
    {"MMM..", "MMMMM", "", "dl el dM eM", ""},
    {"MMMMM", "MMM..", "", "d. e.", ""},
    /* replace a machine; all but one */
    {"MMM.", "MM.M", "", "dl dM c.", ""},
    {"MMM.", "MM.M", "c", "dl dM c.", ""},
    {"MMM..", "..MMM", "", "dl el dM b. eM a.", ""},
    /* a warm spare takes the place of a member */
    {"MMMO", "MM.M", "", "dl dM c.", ""},
    {"MMM", "MMO", "", "c. cO", ""},
    /* taken back half-way */
    {"MMMl", "MMM.", "", "d.", ""},
    /* two machines and a witness, which comes when both vote */
    {"M..", "MMW", "", "bl bM cW", ""},
    {"M.l", "MWM", "", "cM bW", ""},
    {"M..", "MMW", "b", "", "b is away"},
    {"MMW.", "M.WM", "b", "dl dM b.", ""},
    {"MMM", "MMW", "", "c. cW", ""},
    {"MMW", "MMM", "", "c. cl cM", ""},
    /* a witness takes the place of one that runs, of a dead one, and of a dead member */
    {"MMW.", "MM.W", "", "dW c.", ""},
    {"MMW.", "MM.W", "c", "c. dW", ""},
    {"MMM.", "MM.W", "c", "c. dW", ""},
    /* what the next step has to wait for */
    {"MMM.", "MM.M", "d", "", "d is away"},
    {"MMM..", "MMMMM", "e", "dl dM", "e is away"},
    {"MMM.", "MM..", "b", "", "c is needed"},
    {"MMMMM", "MMM..", "bc", "", "d is needed"},
    {"MMW.", "MM.W", "b", "", "c is needed"},
    {"MMM.", "MMMW", "c", "", "d is blocked"},
    {"MMM...", "...MMM", "", "", "a leaves with all others"},
};

static enum zmqnet_role role_of(char letter)
{
    return (enum zmqnet_role)((const char *)memchr(roles, letter, sizeof roles) - roles);
}

static void take(struct zn_plan_replica *p, enum zmqnet_role role)
{
    p->role = role;
    p->is_caught_up = true;
    p->has_new_contact = p->has_new_id = false;
}

/* Goes as far as possible. Returns the last step, which is no change. */
static struct zn_plan_step go(struct zn_plan_replica *replicas, int n, int leader, char way[64])
{
    struct zn_plan_step step;
    while ((step = zn_plan_next(replicas, n, leader, false)).what == ZMQNET_CHANGE_BEGUN) {
        size_t at = strlen(way);
        assert_true(at < 60);
        snprintf(way + at, 64 - at, "%s%c%c", at > 0 ? " " : "", 'a' + step.slot, roles[step.role]);
        take(&replicas[step.slot], step.role);
    }
    return step;
}

TEST(stories_go_their_way)
{
    static const char *const ends[] = {[ZMQNET_CHANGE_CATCHING_UP] = "learns",
                                       [ZMQNET_CHANGE_AWAY] = "is away",
                                       [ZMQNET_CHANGE_NEEDED] = "is needed",
                                       [ZMQNET_CHANGE_BLOCKED] = "is blocked",
                                       [ZMQNET_CHANGE_NONE_STAYS] = "leaves with all others"};
    for (size_t s = 0; s < sizeof stories / sizeof stories[0]; s++) {
        const struct story *story = &stories[s];
        struct zn_plan_replica replicas[8] = {0};
        int n = (int)strlen(story->now);
        char way[64] = "", end[64] = "";
        for (int i = 0; i < n; i++)
            replicas[i] = (struct zn_plan_replica){.role = role_of(story->now[i]),
                                                   .wanted = role_of(story->wanted[i]),
                                                   .is_caught_up = true,
                                                   .is_up = !strchr(story->down, 'a' + i)};
        struct zn_plan_step step = go(replicas, n, 0, way);
        if (step.what != ZMQNET_CHANGE_COMPLETE)
            snprintf(end, sizeof end, "%c %s", 'a' + step.slot, ends[step.what]);
        assert_string_equal(way, story->way);
        assert_string_equal(end, story->end);
    }
}

/* With fewer machines than it had members, all old ones are spare; but one has to stay for now. */
TEST(a_shard_gets_a_new_member_before_the_last_old_ones_leave)
{
    struct zn_plan_replica replicas[] = {
        {.role = ZMQNET_ROLE_MEMBER, .wanted = ZMQNET_ROLE_NONE, .is_up = true},
        {.role = ZMQNET_ROLE_MEMBER, .wanted = ZMQNET_ROLE_NONE, .is_up = true},
        {.role = ZMQNET_ROLE_LEARNER,
         .wanted = ZMQNET_ROLE_MEMBER,
         .is_up = true,
         .is_caught_up = true},
    };
    const struct zn_plan_step step = zn_plan_next(replicas, 3, 0, true);
    assert_int_equal(step.what, ZMQNET_CHANGE_BEGUN);
    assert_true(step.slot == 2 && step.role == ZMQNET_ROLE_MEMBER);
}

/* bravo has another address, charlie has lost its data directory, and delta goes. */
TEST(replicas_with_news_come_first)
{
    struct zn_plan_replica replicas[] = {
        {.role = ZMQNET_ROLE_MEMBER, .wanted = ZMQNET_ROLE_MEMBER, .is_up = true},
        {.role = ZMQNET_ROLE_MEMBER, .wanted = ZMQNET_ROLE_MEMBER, .has_new_contact = true},
        {.role = ZMQNET_ROLE_MEMBER,
         .wanted = ZMQNET_ROLE_MEMBER,
         .is_up = true,
         .has_new_id = true},
        {.role = ZMQNET_ROLE_MEMBER, .wanted = ZMQNET_ROLE_NONE, .is_up = true},
    };
    char way[64] = "";
    assert_int_equal(go(replicas, 4, 0, way).what, ZMQNET_CHANGE_COMPLETE);
    assert_string_equal(way, "bM cl cM d.");
}

TEST(a_full_configuration_makes_room)
{
    struct zn_plan_replica replicas[ZN_RAFT_MEMBERS_MAX + 1];
    for (int i = 0; i <= ZN_RAFT_MEMBERS_MAX; i++)
        replicas[i] = (struct zn_plan_replica){
            .role = ZMQNET_ROLE_MEMBER, .wanted = ZMQNET_ROLE_MEMBER, .is_up = true};
    replicas[1].role = ZMQNET_ROLE_NONE;
    replicas[2].wanted = ZMQNET_ROLE_NONE;
    char way[64] = "";
    assert_int_equal(go(replicas, ZN_RAFT_MEMBERS_MAX + 1, 0, way).what, ZMQNET_CHANGE_COMPLETE);
    assert_string_equal(way, "c. bl bM");
}

/* ---- all edits of four replicas ---- */

#define N 4

static void count(const struct zn_plan_replica *replicas, int *voters, int *up, int *wanted)
{
    *voters = *up = *wanted = 0;
    for (int i = 0; i < N; i++) {
        bool votes = zn_raft_is_voter(replicas[i].role);
        *voters += votes;
        *up += votes && replicas[i].is_up;
        *wanted += zn_raft_is_voter(replicas[i].wanted);
    }
}

static int find_member(const struct zn_plan_replica *replicas, int other_than)
{
    for (int i = 0; i < N; i++)
        if (i != other_than && replicas[i].role == ZMQNET_ROLE_MEMBER && replicas[i].is_up)
            return i;
    return -1;
}

/* One step at a time, as leaders do. The way may end early only if a replica that the file wants is
 * down, and never without a majority. */
static void check_edit(struct zn_plan_replica *replicas, bool wanted_are_up)
{
    int leader = find_member(replicas, -1), voters, up, wanted, before;
    count(replicas, &before, &up, &wanted);
    if (leader < 0 || 2 * up <= before)
        return;
    for (int steps = 0;; steps++) {
        struct zn_plan_step step = zn_plan_next(replicas, N, leader, false);
        assert_true(steps < 4 * N);
        if (step.what != ZMQNET_CHANGE_BEGUN) {
            assert_true(!wanted_are_up || step.what == ZMQNET_CHANGE_COMPLETE ||
                        step.what == ZMQNET_CHANGE_NONE_STAYS);
            return;
        }
        if (step.slot == leader) /* which transfers leadership first */
            leader = find_member(replicas, leader);
        assert_true(leader >= 0);
        take(&replicas[step.slot], step.role);
        count(replicas, &voters, &up, &wanted);
        /* Raft does not count a new witness. */
        assert_true(2 * (up - (step.role == ZMQNET_ROLE_WITNESS)) > voters);
        assert_true(voters <= (before > wanted ? before : wanted) + 1);
    }
}

/* As the parser of the peers file has it. */
static bool is_valid_file(const struct zn_plan_replica *replicas)
{
    int members = 0, witnesses = 0;
    for (int i = 0; i < N; i++) {
        if (replicas[i].wanted == ZMQNET_ROLE_LEARNER)
            return false;
        members += replicas[i].wanted == ZMQNET_ROLE_MEMBER;
        witnesses += replicas[i].wanted == ZMQNET_ROLE_WITNESS;
    }
    return members >= 1 && witnesses <= (members >= 2);
}

TEST(all_edits_end_and_keep_a_majority)
{
    for (int edit = 0; edit < 25 * 25 * 25 * 25; edit++)
        for (int down = -1; down < N; down++) {
            struct zn_plan_replica replicas[N];
            for (int i = 0, rest = edit; i < N; i++, rest /= 25)
                replicas[i] = (struct zn_plan_replica){.role = (enum zmqnet_role)(rest % 5),
                                                       .wanted = (enum zmqnet_role)(rest / 5 % 5),
                                                       .is_up = i != down,
                                                       .is_caught_up = true};
            if (is_valid_file(replicas))
                check_edit(replicas, down < 0 || replicas[down].wanted == ZMQNET_ROLE_NONE);
        }
}
