/* SPDX-License-Identifier: MIT */
/* What the verbs that operate on a service share. Each function exits if it fails. */
#ifndef ZN_TOOLS_CLI_OPERATE_H
#define ZN_TOOLS_CLI_OPERATE_H

#include "service/operator.h"
#include "tools/cli/command.h"

/* Opens the client of the command. */
struct zmqnet_operator zn_operate_open(const struct zn_options *o);
/* Reports the error of a function of operator.h, and exits. Does nothing if rc is 0. */
void zn_operate_check(const struct zn_options *o, int rc, const struct zmqnet_diag *diag);
/* Returns the items that the arguments, --call and --state select. */
struct zmqnet_work_selection zn_operate_selection(const struct zn_options *o);
/* Appends the names of the replicas that run no timers and no tasks. Closes the client. */
void zn_operate_paused(const struct zn_options *o, struct zn_text *names);

/* Appends a time in ISO 8601, in UTC. */
void zn_operate_put_time(uint64_t time_us, struct zn_text *out);
/* Appends a line with the item's JSON object. */
void zn_operate_put_json(const struct zmqnet_work_item *item, struct zn_text *out);
/* Appends a paragraph for each of the first selected items. Returns whether there are more. */
#define ZN_OPERATE_ITEMS_SHOWN 20
bool zn_operate_put_items(const struct zn_options *o, const struct zmqnet_operator *op,
                          const struct zmqnet_work_selection *selection, struct zn_text *out);

/* Retries or discards the selected items, and prints how many they were. */
int zn_operate_change(const struct zn_options *o);

/* Formats a number such as "12,345". The result is a temporary, as in text.h. */
#define ZN_GROUPED(n) zn_operate_grouped(n, (char[32]){0})
const char *zn_operate_grouped(uint64_t n, char out[32]);

#endif
