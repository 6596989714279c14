/* SPDX-License-Identifier: MIT */
/*
 * The recipes for a managed cluster. They run at the console, one at a time, while the faults
 * continue. No recipe is ever skipped, because each first adds the machines that it needs. Each
 * recipe starts and ends with a cluster that has settled. A machine outside of the cluster is then
 * either empty or fenced.
 */
#ifndef ZN_SIM_MANAGED_RECIPES_H
#define ZN_SIM_MANAGED_RECIPES_H

#include "sim/managed/fleet.h"

/* How a machine joins. For a fenced machine, only "at open" or "running" matters. */
enum sim_join {
    SIM_JOIN_AT_OPEN,
    SIM_JOIN_RUNNING, /* its program may start to write during the join */
    SIM_JOIN_RUNNING_WITH_DATA,
    SIM_JOIN_AT_OPEN_WITH_DATA,
};

enum sim_removal {
    SIM_REMOVAL_ALIVE,
    SIM_REMOVAL_DEAD,
    SIM_REMOVAL_SELF,
    SIM_REMOVAL_STOLEN,
    SIM_REMOVAL_OF_MAJORITY, /* it is refused at first, because another voter is down */
};

enum sim_recovery {
    SIM_RECOVERY_AFTER_DEATHS,
    SIM_RECOVERY_IN_PARTITION, /* the other machines keep running, and may keep serving */
    SIM_RECOVERY_FROM_BACKUP,
    SIM_RECOVERY_OF_SIBLINGS,   /* two machines recover at once */
    SIM_RECOVERY_AFTER_ABSENCE, /* the survivor was down while the others rotated their keys */
    /* A recovery from a backup follows another recovery, which may not have finished. */
    SIM_RECOVERY_TWICE,
    /* A machine joins between two recoveries, and those of the first epoch return only then. */
    SIM_RECOVERY_AROUND_JOIN,
};

enum sim_damage {
    SIM_DAMAGE_MINORITY,       /* one machine loses a log, and must heal by itself */
    SIM_DAMAGE_ALONE,          /* the only machine must heal, or must ask for a recovery */
    SIM_DAMAGE_MAJORITY,       /* half or more of the voters lose a log, and the cluster recovers */
    SIM_DAMAGE_WITHOUT_BACKUP, /* the only machine recovers what is intact of its WAL */
};

/* What happens between the taking of an image and its return. */
enum sim_revert {
    SIM_REVERT_WRITES,
    SIM_REVERT_ROTATION,
    SIM_REVERT_JOIN,
    SIM_REVERT_REMOVAL, /* of any machine, which is then replaced or joins again */
    SIM_REVERT_RECOVERY,
};

enum sim_clone {
    SIM_CLONE_IN_CLASH,      /* it reaches the cluster, so its recovery must be refused */
    SIM_CLONE_IN_ISOLATION,  /* it recovers while it is cut off, and is connected afterwards */
    SIM_CLONE_WITH_ABSENTEE, /* the same, but a third machine is down while the clone is noticed */
};

/* When the second log is not open. */
enum sim_closure {
    SIM_CLOSURE_AT_ONE,
    SIM_CLOSURE_IN_REMOVAL,      /* of a running machine, which must be refused */
    SIM_CLOSURE_BEFORE_RECOVERY, /* during the removal of a dead machine, before a recovery */
    SIM_CLOSURE_IN_RECOVERY,
    SIM_CLOSURE_BEFORE_RESTORE, /* the log is new at its machine, and starts from a backup */
    SIM_CLOSURE_OF_LAST_COPY,   /* whose machine is down, so that its removal must be refused */
};

/* ---- joins.c ---- */

void sim_managed_create(struct sim_host *host);
/* Returns `host` if it is a machine outside of the cluster, and otherwise another such machine. */
struct sim_host *sim_managed_outsider(struct sim_host *host);
void sim_managed_join(struct sim_host *host, enum zmqnet_role role, enum sim_join how);
/* Adds machines until at least `n` have the role "member". */
void sim_managed_grow_to(unsigned n);
/* Creates a token that no machine gets. */
void sim_managed_leave_token(void);
/* Two machines present the same token. */
void sim_managed_join_race(struct sim_host *host);
/* The clocks move by slightly more or less than an hour between the invitation and the join. */
void sim_managed_join_late(struct sim_host *host);
/* The machine dies before it has caught up, and later returns or is removed. */
void sim_managed_join_and_die(struct sim_host *host);
/* Fails the run unless the token is refused. */
void sim_managed_try_void_token(struct sim_host *host, const char *token, const char *why);

/* ---- changes.c ---- */

/* Asks for a change that the cluster must refuse. */
void sim_managed_make_mistake(void);
void sim_managed_remove(struct sim_host *host, enum sim_removal how);
/* Removes all other machines. */
void sim_managed_shrink_to(const struct sim_host *host);
void sim_managed_rotate(struct sim_host *host, bool has_absentee);
/* All machines rotate at once, so their edits compete. */
void sim_managed_rotate_all(void);
/* Starts the client with a new grant. */
void sim_managed_grant(struct sim_host *client);
/* Grants access to a client that never runs, and may revoke it again. */
void sim_managed_leave_grant(void);
/* The client keeps making calls with its revoked key. */
void sim_managed_revoke(struct sim_host *client, bool has_absentee);
void sim_managed_readdress(struct sim_host *host);
void sim_managed_readdress_all(bool exchanges);
/* Only changes the addresses of all machines. */
void sim_managed_move_all(bool exchanges);
/* Gives each client a new grant. */
void sim_managed_grant_all(void);

/* ---- recoveries.c ---- */

void sim_managed_recover(struct sim_host *host, enum sim_recovery how);

/* ---- damage.c ---- */

/* Corrupts `n` files in turn, and at least one: of the program's logs, of the system log, or the
 * machine's own. The machine must repair each of them. */
void sim_managed_corrupt(struct sim_host *host, bool is_one_bit, unsigned n);
/* Destroys files without which a log cannot start. */
void sim_managed_damage(struct sim_host *host, enum sim_damage how);
/* The machine boots with an empty disk, or without both files that have its key. It must serve
 * nothing, and is removed. */
void sim_managed_lose_disk(struct sim_host *host);

/* ---- mishaps.c ---- */

/* Causes damage, which the actions of the health report must repair. */
void sim_managed_mishap(struct sim_host *host, enum sim_mishap wanted);

/* ---- reverts.c ---- */

/* The machine gets an old image of its disk back. It must catch up if it still has the same key
 * and epoch. Otherwise it must serve nothing until it is removed. */
void sim_managed_revert(struct sim_host *host, enum sim_revert since);
/* All machines get old images back, and the cluster recovers at `host`. */
void sim_managed_revert_all(struct sim_host *host);

/* ---- clones.c ---- */

/* Another host starts with an image of the machine's disk, and is asked to recover. The cluster
 * must continue, even while the original is down later. */
void sim_managed_clone(struct sim_host *host, enum sim_clone how);

/* ---- closed_logs.c ---- */

/* Requires a plan with two logs. Both are open again afterwards. */
void sim_managed_close_log(struct sim_host *host, enum sim_closure how);

#endif
