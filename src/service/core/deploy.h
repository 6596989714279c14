/* SPDX-License-Identifier: MIT */
/*
 * The steps of a rollout, which change the manifest. Like the steps of a scheduler (steps.h), they
 * have the authority TIMER, and each one checks the records before it acts. So a step may be lost,
 * late or repeated. rollout.h decides when to send them.
 *
 *   TEND      The leader's chores. It creates the manifest, counts an attempt of an earlier term as
 *             lost, ends a back-off, and forgets former members. It also deletes one batch of
 *             orphaned index entries, or else builds one batch of an index.
 *   PROPOSE   Lists the indexes that a member's new release needs. An empty list withdraws them.
 *   ANNOUNCE  Accepts a member's release, once its indexes are built. Only this step stores the
 *             schema with the release's new fields. So a release that is refused leaves no trace.
 *   BEGIN     Starts an attempt to migrate. Until that attempt or its term ends, no transaction may
 *             write to the store, so the clone on which the migrations run stays up to date.
 *   END       Ends the attempt without a result.
 *   PUBLISH   Replaces the records by the migrated clone.
 *
 * PROPOSE and ANNOUNCE may come from any member, and any release can execute them. The other steps
 * name the term of their sender, and do nothing in any other term.
 *
 *   TEND      head  n  the names of former members...
 *   PROPOSE   head  member  version  n  declaration...
 *   ANNOUNCE  head  member  the hash of the schema that was compared  announcement  schema
 *   BEGIN     head
 *   END       head  error
 *   PUBLISH   head
 *
 * Bit i in the flags of TEND ends the back-off of the manifest's i-th release.
 *
 * An index exists for as long as an announcement or a proposal lists it. A periodic command keeps
 * its next run for as long as an announcement lists it. Announcements from before a migration do
 * not count for either.
 */
#ifndef ZN_SERVICE_CORE_DEPLOY_H
#define ZN_SERVICE_CORE_DEPLOY_H

#include "service/core/manifest.h"
#include "service/core/steps.h"

static inline bool zn_step_is_of_rollout(uint64_t kind) { return kind >= ZN_STEP_TEND; }

/* What a step works on. The manifest has been read from work->store. */
struct zn_deploy {
    struct zn_work *work;
    struct zn_core_manifest *manifest;
    /* For PUBLISH: the result of the migration, or NULL. The step may take it, and leave NULL. */
    struct zn_tree_diff **publication;
    struct zn_writer *text; /* keeps a text until the manifest is written */
    uint64_t log_id;        /* for a step */
};

/* Executes a step, whose head has been taken from `in`. Returns 0, ZMQNET_CODE_NOT_YET if the step
 * must be sent again later, or ZN_STEP_MALFORMED. */
#define ZN_STEP_MALFORMED 400
int zn_deploy_execute(const struct zn_deploy *deploy, struct zn_step_head head, struct zn_slice in);

/* Returns whether a leader with this release can build the indexes of other releases. */
static inline bool zn_deploy_can_build(const struct zn_core_manifest *manifest,
                                       const struct zn_release *release)
{
    return release->options.build_index && release->options.version == manifest->version;
}

/* Returns the highest id that an index or an orphaned entry has, or 0. */
uint32_t zn_deploy_last_index_id(const struct zn_deploy *deploy);

/* Returns the pause after the attempts that have failed or were lost. */
uint64_t zn_deploy_backoff_us(const struct zn_attempts *attempts,
                              const struct zn_core_limits *limits);

/* ---- for the other files of the core; each function writes the manifest ---- */

/* Creates the manifest. An empty store gets the version of the release. */
void zn_deploy_create(const struct zn_deploy *deploy);
/* Returns false if no release is backing off. */
bool zn_deploy_end_backoffs(const struct zn_deploy *deploy);
/* Does nothing unless the index is BUILDING or BUILT. */
void zn_deploy_fail_index(const struct zn_deploy *deploy, uint32_t id, struct zn_slice error);
/* For an import. Members with another release must compare the schema again. If the version
 * changes, so must all members, and all indexes are dropped. */
void zn_deploy_replace_schema(const struct zn_deploy *deploy, uint32_t version,
                              struct zn_slice schema);
/* Makes the manifest that of migrated data, on which only the release of `member` may run. The
 * caller has set the indexes and the schema. */
void zn_deploy_finish_migration(const struct zn_deploy *deploy, struct zn_slice member);

#endif
