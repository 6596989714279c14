/* SPDX-License-Identifier: MIT */
/* Advice must name only what the reader's program contains. */
#include <string.h>

#include "unit.h"

#include "log/apply/advice.h"

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    (void)request, (void)txn, (void)reply, (void)reply_bytes, (void)arg;
    return 0;
}

static int save_begin(void *arg)
{
    (void)arg;
    return 0;
}

static const struct zmqnet_raft_options service = {.execute = execute};
static const struct zmqnet_raft_options forking = {0};
static const struct zmqnet_raft_options threaded = {.save_begin = save_begin}; /* as the packages */

TEST(a_service_gets_no_advice_about_a_hand_written_state_machine)
{
    static const char *const words[] = {"apply", "save", "`load`", "determin", "program", ".h"};
    const char *const texts[] = {
        zn_advice_slow_snapshot(&service), zn_advice_failed_load(&service),
        zn_advice_divergence(&service),    zn_advice_replay(&service, true),
        zn_advice_replay(&service, false),
    };
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        for (size_t k = 0; k < sizeof words / sizeof *words; k++)
            assert_null(strstr(texts[i], words[k]));
}

TEST(only_a_program_that_forks_is_sent_to_save_begin)
{
    assert_non_null(strstr(zn_advice_slow_snapshot(&forking), "save_begin"));
    assert_null(strstr(zn_advice_slow_snapshot(&threaded), "save_begin"));
    assert_non_null(strstr(zn_advice_slow_snapshot(&threaded), "`save`"));
}
