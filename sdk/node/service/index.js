// SPDX-License-Identifier: MIT
/*
 * A replicated service as one object, on top of Client and Replica. index.d.ts documents all that
 * is public, and docs/reference/service-protocol.md the formats. A module uses only later ones:
 *
 *     upgrades      rehearse() and checkUpgrades(), which try a release on older data
 *     backups       openBackup(), which reads a backup with a definition
 *     testing       sandbox(), which runs a service in a unit test
 *     loading       the requests that import a file
 *     world         the service core and the record store without a log
 *     opening       open() and openAll(), and their options
 *     reports       sql() and exportData(), which run the command
 *     calls         commands, queries and watches, with their retries
 *     operator      `service.operator`, and how it shows timers and tasks
 *     cluster       `service.cluster`
 *     host          runs the replica while this worker is elected; the leader's jobs
 *     program       the name of the main script
 *     replica       the running replica: its transactional logs, and how their rollouts stand
 *     tasks         runs the attempts of tasks, as the service core orders
 *
 *     release       the callbacks of the service core's rollout
 *     validation    checks all stored data against a definition
 *     renames       refuses a rename that a release does not declare
 *     migration     the stored data, as a migration sees it
 *     executor      runs each call as a transaction, and turns exceptions into outcomes
 *     admin         the requests of an import
 *     exchange      import
 *     deferred      setTimer(), cancelTimer() and enqueue()
 *     state         `this` of a call, and its commit
 *     definition    service()
 *     cron          the time zone of a cron expression
 *     importing     which modules are calling, and when their import has finished
 *     declarations  table() and index()
 *     tables        tables, indexes and ranges, as a call sees them
 *     rows          the rows that a call has used, and their changes
 *     journal       the writes before the commit, and scans that do not see them
 *     reachable     which rows a command can still change
 *
 *     catalog       what a call needs of the schema, and the entries of stored indexes
 *     schema        the stored schema, and whether a definition fits it
 *     foreign       the fields that Python has created, and what Node.js would misread in them
 *     layout        the keys of the records
 *     values        values to JSON and back
 *     store         the record store and the service core, during a transaction
 *     deadline      interrupts code that blocks the event loop
 *     watchdog      kills the process if a timer or a task has frozen it
 *     context       context()
 */
export { openBackup } from "./backups.js";
export { context } from "./context.js";
export { index, table } from "./declarations.js";
export { cancelTimer, enqueue, setTimer } from "./deferred.js";
export { service } from "./definition.js";
export { open, openAll } from "./opening.js";
export { exportData, sql } from "./reports.js";
export { rehearse } from "./upgrades.js";
