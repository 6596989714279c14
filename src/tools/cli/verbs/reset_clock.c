/* SPDX-License-Identifier: MIT */
/* `zmqnet reset-clock`: set the time of a service's log back to the clocks of the majority. */
#include "tools/cli/operate.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

static void put_json(uint64_t from_us, uint64_t to_us, struct zn_text *out)
{
    zn_json_add(out, "{'v':1,'ok':true,'from_us':%ju,'to_us':%ju}\n", (uintmax_t)from_us,
                (uintmax_t)to_us);
}

static void put_text(uint64_t from_us, uint64_t to_us, struct zn_text *out)
{
    if (to_us >= from_us) {
        zn_text_add(out, "the log's time was not ahead of the clocks, so nothing has changed\n");
        return;
    }
    zn_text_printf(out, "the log's time went back by %s, from ", ZN_DURATION(from_us - to_us));
    zn_operate_put_time(from_us, out);
    zn_text_add(out, " to ");
    zn_operate_put_time(to_us, out);
    zn_text_add(out, "\nTimers that have fired and idempotency keys that have expired are not "
                     "restored.\n");
}

static void print_future_timers(const struct zn_options *o, const struct zmqnet_operator *op)
{
    const struct zmqnet_work_selection future = {.state = ZMQNET_WORK_FUTURE};
    struct zn_text out = {0}, items = {0};
    if (zn_operate_put_items(o, op, &future, &items))
        zn_text_add(&items, "\nMore are not shown. To list all of them, run: zmqnet work --state "
                            "future --json\n");
    if (items.n > 0)
        zn_text_add(&out,
                    "These timers were set for absolute times while the log's time was ahead. "
                    "They keep\ntheir times, which may be wrong. To delete one, run: zmqnet "
                    "discard ID\n");
    zn_output_text(&out);
    zn_output_text(&items);
}

int zn_cmd_reset_clock(const struct zn_options *o)
{
    const struct zmqnet_operator op = zn_operate_open(o);
    struct zmqnet_diag diag = {0};
    struct zn_text out = {0};
    uint64_t from_us, to_us;
    zn_operate_check(o, zmqnet_service_reset_clock(&op, &from_us, &to_us, &diag), &diag);
    (o->json ? put_json : put_text)(from_us, to_us, &out);
    zn_output_text(&out);
    if (!o->json)
        print_future_timers(o, &op);
    return 0;
}
