/* SPDX-License-Identifier: MIT */
#include "sim/whitebox/wrap.h"
#include "sim/work/attempts.h"

SIM_WRAP(zn_scheduler_turn);
SIM_WRAP(zn_scheduler_take_step);
SIM_WRAP(zn_scheduler_step_ended);
SIM_WRAP(zn_scheduler_take_order);
SIM_WRAP(zn_scheduler_finish);

void __wrap_zn_scheduler_turn(struct zn_scheduler *s, const struct zn_scheduler_facts *facts)
{
    sim_attempts_begin_turn(s);
    __real_zn_scheduler_turn(s, facts);
    sim_attempts_end_turn(s);
}

bool __wrap_zn_scheduler_take_step(struct zn_scheduler *s, struct zn_writer *out,
                                   struct zn_attempt **timer)
{
    const bool is_taken = __real_zn_scheduler_take_step(s, out, timer);
    sim_attempts_take_step(s, is_taken ? out : nullptr, *timer);
    return is_taken;
}

/* Only an election or a timeout leaves a step that has committed without a result, so this wrapper
 * loses some more results. It spares a stop, which must not be late. */
void __wrap_zn_scheduler_step_ended(struct zn_scheduler *s, struct zn_attempt *timer,
                                    const zmqnet_result *result)
{
    static const zmqnet_result unknown = {.status = ZMQNET_EUNKNOWN};
    if (s->drain_us == 0 && !s->facts.has_sigterm && sim_one_in(32))
        result = &unknown;
    sim_attempts_step_ended(s, timer, result);
    __real_zn_scheduler_step_ended(s, timer, result);
}

bool __wrap_zn_scheduler_take_order(struct zn_scheduler *s, uint64_t now_us, struct zn_order *order)
{
    const bool is_taken = __real_zn_scheduler_take_order(s, now_us, order);
    if (is_taken)
        sim_attempts_take_order(s, now_us, order);
    return is_taken;
}

void __wrap_zn_scheduler_finish(struct zn_scheduler *s, uint64_t number, uint64_t now_us,
                                const struct zn_attempt_outcome *outcome)
{
    sim_attempts_finish(s, number);
    __real_zn_scheduler_finish(s, number, now_us, outcome);
}
