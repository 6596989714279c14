/* SPDX-License-Identifier: MIT */
/*
 * The functions that JavaScript calls, each with its arguments. They throw the library's errors.
 * `peers` is a path, a Buffer with JSON, or null. `log` is the number of a log of this replica. A
 * function with `call` returns at once, and handlers.completed(call, value, status) follows.
 */
#ifndef ZN_ADDON_ADDON_H
#define ZN_ADDON_ADDON_H

#include "values.h"

#define ADDON_FUNCTIONS(X)                                                                         \
    /* node.c */                                                                                   \
    X(read_peers, readPeers)       /* peers, logName */                                            \
    X(init_keys, initKeys)         /* peersPath, dir */                                            \
    X(new_key, newKey)             /* path */                                                      \
    X(open, open)                  /* peers, options, handlers */                                  \
    X(node_name, nodeName)         /* handle */                                                    \
    X(check_cluster, checkCluster) /* handle */                                                    \
    X(open_channel, openChannel)   /* handle, channel */                                           \
    X(start, start)                /* handle */                                                    \
    X(peers, peers)                /* handle, logName */                                           \
    X(update_peers, updatePeers)   /* handle, peers, key, force */                                 \
    X(answer, answer)              /* handle, token, code, reply */                                \
    X(open_http, openHttp)         /* handle, log, address, tokenFile, writeTokenFile */           \
    X(http_ready, httpReady)       /* handle, ready */                                             \
    X(http_number, httpNumber)     /* handle, name, help, value */                                 \
    X(http_metrics, httpMetrics)   /* handle, a Buffer that ends with NUL */                       \
    X(http_log, httpLog)           /* handle, level, id, text */                                   \
    /* log.c */                                                                                    \
    X(open_log, openLog)         /* handle, log, options */                                        \
    X(answer_query, answerQuery) /* handle, log, token, code, reply */                             \
    X(snapshot, snapshot)        /* handle, log */                                                 \
    X(set_problem, setProblem)   /* handle, log, text, code */                                     \
    X(log_status, logStatus)     /* handle, log */                                                 \
    X(shard_of, shardOf)         /* key, shards */                                                 \
    X(timings, timings)          /* handle, logName */                                             \
    /* txn.c; each takes handle and log first, or a world and 0 */                                 \
    X(txn_get, txnGet)                  /* key */                                                  \
    X(txn_next, txnNext)                /* low, high, after, mode */                               \
    X(txn_count, txnCount)              /* low, high */                                            \
    X(txn_put, txnPut)                  /* key, value */                                           \
    X(txn_delete, txnDelete)            /* key */                                                  \
    X(txn_enter, txnEnter)              /* name, version, since */                                 \
    X(txn_is_repeat, txnIsRepeat)       /* key, spelling, isFinal */                               \
    X(txn_set_timer, txnSetTimer)       /* key, command, body, delayUs, timeUs */                  \
    X(txn_cancel_timer, txnCancelTimer) /* key */                                                  \
    X(txn_enqueue, txnEnqueue)          /* task, body */                                           \
    X(txn_request, txnRequest)          /* JSON */                                                 \
    X(txn_migrate_work, txnMigrateWork) /* name, convert */                                        \
    X(txn_release_replaced, txnReleaseReplaced)                                                    \
    X(txn_run_until_cancelled, txnRunUntilCancelled) /* watchdog, run */                           \
    /* driver.c; each takes handle and log first */                                                \
    X(start_work, startWork)                                                                       \
    X(rollout_report, rolloutReport)                                                               \
    X(take_order, takeOrder)                                                                       \
    X(finish_attempt, finishAttempt) /* number, outcome */                                         \
    X(begin_stop, beginStop)                                                                       \
    X(has_stopped, hasStopped)                                                                     \
    /* sandbox.c */                                                                                \
    X(new_world, newWorld)            /* timeUs, the path of a backup, its size */                 \
    X(world_time, worldTime)          /* world */                                                  \
    X(world_set_limit, worldSetLimit) /* world, bytes */                                           \
    X(world_bytes, worldBytes)        /* world */                                                  \
    X(default_records_limit, defaultRecordsLimit)                                                  \
    X(join_world, joinWorld)           /* world, functions, the options of a Release */            \
    X(sandbox_deploy, sandboxDeploy)   /* release, handlers */                                     \
    X(sandbox_call, sandboxCall)       /* release, handlers, body, authority, isCommand */         \
    X(sandbox_advance, sandboxAdvance) /* release, handlers, endUs */                              \
    X(sandbox_finish, sandboxFinish)   /* release, handlers, number, outcome */                    \
    /* structs.c */                                                                                \
    X(is_outage, isOutage) /* status, the name of a cause */                                       \
    /* keys.c */                                                                                   \
    X(key_part, keyPart) /* kind, a Buffer or a string, isDescending */                            \
    /* cron.c; the texts are Buffers */                                                            \
    X(cron_check, cronCheck)    /* expression, zone, offsetAt, nowUs */                            \
    X(cron_next_us, cronNextUs) /* expression, offsetAt, afterUs */                                \
    /* calls.c; `timeout` of an append or a query is followed by its authority */                  \
    X(send, send)                  /* handle, call, options, body, peer */                         \
    X(append, append)              /* handle, call, timeout, body, logName, key, retry, log */     \
    X(gather_append, gatherAppend) /* handle, call, timeout, body, logName, key */                 \
    X(query, query)                /* handle, call, timeout, body, logName, key, hash */           \
    X(cancel_query, cancelQuery)   /* handle, call */                                              \
    X(barrier, barrier)            /* handle, call, timeout, log */                                \
    X(status, status)              /* handle, call, options, peer, id */                           \
    /* batches.c */                                                                                \
    X(submit_appends, submitAppends) /* handle */                                                  \
    /* backup.c */                                                                                 \
    X(cancel_backup, cancelBackup) /* handle */                                                    \
    X(backup, backup)              /* handle, call, timeout, path, logName */                      \
    /* service.c; `variables` is process.env */                                                    \
    X(find_settings, findSettings)        /* services, options, variables */                       \
    X(find_log_defaults, findLogDefaults) /* variables */                                          \
    X(check_export_path, checkExportPath) /* path: throws if it is another kind of file */         \
    X(dissolve_machine, dissolveMachine)  /* directory */                                          \
    X(check_directory, checkDirectory)    /* directory, services */                                \
    X(stored_services, storedServices)    /* directory */                                          \
    /* cluster.c; done(status, the result or the text of the error) follows */                     \
    X(operate, operate) /* operation, values, done */                                              \
    /* election.c */                                                                               \
    X(new_election, newElection)       /* waits, hasToken */                                       \
    X(stand, stand)                    /* election, candidate */                                   \
    X(has_predecessor, hasPredecessor) /* election */                                              \
    X(step, step)         /* election, facts; `schemas` is a Buffer that ends with NUL */          \
    X(withdraw, withdraw) /* election */                                                           \
    X(leave, leave)       /* election */                                                           \
    /* reachable.c */                                                                              \
    X(keep_reachable, keepReachable) /* array, gc, anything that must stay alive */                \
    /* watchdog.c */                                                                               \
    X(end_process, endProcess) /* lastWords */                                                     \
    X(new_watchdog, newWatchdog)                                                                   \
    X(run_watched, runWatched) /* watchdog, run, interruptMs, fatalMs */                           \
    /* jobs.c */                                                                                   \
    X(open_later, openLater) /* handle, call, options; after open() with `isDeferred` */           \
    X(reload, reload)        /* handle, call, options, peer */                                     \
    X(health, health)        /* handle, call, timeout, logName */                                  \
    X(transfer_leadership, transferLeadership) /* handle, call, log */                             \
    X(stop, stop)                              /* handle, call, grace */                           \
    X(close, close)                            /* handle, call */

#define ADDON_DECLARE(name, js_name) napi_value addon_##name(napi_env env, napi_callback_info info);
ADDON_FUNCTIONS(ADDON_DECLARE)
#undef ADDON_DECLARE

/* Reads an array with the names of services, which must not be empty. Returns 0 or an error. */
struct zn_service_names;
int js_to_services(napi_env env, napi_value array, struct zn_service_names *names,
                   struct zmqnet_diag *diag);

#endif
