/* SPDX-License-Identifier: MIT */
/* The recipes of docs/guides/replace.md and corruption.md: files are lost, corrupt or stale. */
#include "sim/recipes/disks.h"

#include <inttypes.h>
#include <string.h>

#include "base/units.h"
#include "disk/driver/limits.h"
#include "disk/files/limits.h"
#include "sim/availability.h"
#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/history.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"
#include "sim/verdict.h"

#define ROT_MS 20000 /* at most, between a corruption and the next start */

/* Under two names, one member would have two votes. */
void sim_recipe_try_data_of_other_member(struct sim_host *host)
{
    sim_copy_data(sim_other_member(host), host);
    sim_excuse(SIM_REASON_WRONG_START, host, SIM_UNTIL_ENDED);
    sim_service_start(host);
    sim_sleep(SIM_MISTAKE_US);
    if (host->gave_up == 0 && host->logs[sim_is_sharded() ? sim_world.plan->logs : 0].raft)
        SIM_FAIL(INTEGRITY, host, "runs with the data directory of another member");
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    sim_excuse_end(SIM_REASON_WRONG_START, host);
}

const struct sim_link *sim_disks_find_newest(const struct sim_links *files)
{
    const struct sim_link *newest = NULL;
    for (size_t i = 0; i < files->n; i++)
        if (!newest || files->at[i].inode->appended_us > newest->inode->appended_us)
            newest = &files->at[i];
    return newest;
}

/* Returns NULL if there is no file. Prefers snapshots, moved records and the end of the WAL. */
static const struct sim_link *choose_file(const struct sim_links *files)
{
    if (sim_one_in(3))
        return sim_disks_find_newest(files);
    for (size_t i = 0; i < files->n; i++) {
        const char *name = files->at[i].name;
        if ((strstr(name, "snapshot") == name || strstr(name, "moved") == name) && sim_one_in(2))
            return &files->at[i];
    }
    return files->n > 0 ? &files->at[sim_random_below(files->n)] : NULL;
}

void sim_disks_corrupt_file(struct sim_host *host, const char *path, const struct sim_link *file,
                            bool is_one_bit)
{
    struct sim_inode *directory = file->inode->parent;
    if (is_one_bit) {
        uint64_t offset = sim_file_flip_bit(file->inode);
        sim_note(SIM_STORY, host->name, "%s/%s has a flipped bit at byte %" PRIu64, path,
                 file->name, offset);
    } else if (sim_one_in(2)) {
        sim_note(SIM_STORY, host->name, "%s/%s is unreadable", path, file->name);
        file->inode->is_unreadable = true;
    } else if (sim_one_in(2)) {
        sim_note(SIM_STORY, host->name, "%s/%s is truncated", path, file->name);
        sim_file_truncate(file->inode, sim_random_below((size_t)file->inode->bytes));
        sim_file_sync(file->inode, 0, UINT64_MAX);
    } else {
        sim_note(SIM_STORY, host->name, "%s/%s is gone", path, file->name);
        sim_directory_rename(directory, file->name, "");
        sim_directory_sync(directory);
    }
}

void sim_disks_corrupt_log(struct sim_host *host, unsigned log, bool is_one_bit)
{
    const struct sim_path path =
        sim_one_in(2) ? sim_path_of_data(log) : sim_path_of_subdirectory(log);
    struct sim_inode *directory = sim_disk_find(host->machine->disk, path.text);
    const struct sim_link *file = directory ? choose_file(&directory->links) : NULL;
    if (file && file->inode->is_directory && sim_is_sharded() &&
        file->inode != sim_disk_find(host->machine->disk, sim_path_of_subdirectory(log).text))
        return;
    if (file && file->inode->is_directory && !is_one_bit && !sim_process_runs(host->now.process)) {
        sim_deploy_remove_log(host, log, false);
        return;
    }
    /* The replica's descriptor still leads there. If it stops before the repair, a state on disk
     * would have to be moved aside, too. */
    if (file && file->inode->is_directory && !is_one_bit && !host->omits_log &&
        !sim_world.plan->state_on_disk) {
        sim_note(SIM_STORY, host->name, "%s/%s is moved away", path.text, file->name);
        sim_directory_rename(directory, file->name, "");
        sim_directory_sync(directory);
        return;
    }
    if (!file || file->inode->is_directory || file->inode->bytes == 0)
        return;
    /* Nobody can send these. Each has two copies, of which a bit spoils one. */
    if (!is_one_bit && (strcmp(file->name, "MANIFEST") == 0 || strcmp(file->name, "METADATA") == 0))
        return;
    sim_disks_corrupt_file(host, path.text, file, is_one_bit);
}

static void corrupt_any_file(struct sim_host *host, bool is_one_bit)
{
    /* A sharded log has a subdirectory of its own, too. */
    unsigned log = sim_random_below(sim_world.plan->logs + sim_is_sharded());
    sim_disks_corrupt_log(host, log, is_one_bit);
}

/* docs/guides/corruption.md: no run lasts until the next day's pass. */
void sim_disks_request_scrub(struct sim_host *host, unsigned log)
{
    struct sim_inode *directory = sim_disk_find(host->machine->disk, sim_path_of_data(log).text);
    struct sim_inode *lock = directory ? sim_directory_find(directory, "lock") : NULL;
    if (lock)
        lock->touches_n++;
}

static void request_scrub(struct sim_host *host)
{
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        sim_disks_request_scrub(host, log);
}

/* A restart would hide a repair that never ends. A replica that has left the log is exempt, because
 * it cannot rewrite a snapshot that it has not loaded, and asks for a restart. */
static void await_repair(const struct sim_host *host)
{
    struct sim_wait wait = sim_wait_for(host);
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        while (host->listing.role != ZMQNET_ROLE_NONE && host->logs[log].raft &&
               host->logs[log].now.has_damaged_snapshot)
            sim_keep_waiting(&wait, "log %u: does not repair its snapshot", log);
    sim_command_wait();
}

/* The replica has to repair itself, also if it crashes while it does. But corruption at the end of
 * the WAL looks like a torn write, which the others notice for certain "only if they are all
 * running": so they have no faults meanwhile. */
void sim_recipe_corrupt(struct sim_host *host, bool is_one_bit)
{
    sim_wait_for_calm();
    sim_excuse(SIM_REASON_LOST_FILES, host, SIM_UNTIL_ENDED);
    bool while_it_runs = sim_one_in(2);
    if (while_it_runs) {
        sim_excuse(SIM_REASON_LIVE_DAMAGE, host, SIM_UNTIL_ENDED); /* it may be about to load it */
        corrupt_any_file(host, is_one_bit);
        request_scrub(host);
        sim_sleep(sim_random_below(ROT_MS) * ZN_MS);
        if (sim_one_in(2))
            await_repair(host);
    }
    if (sim_one_in(2))
        sim_service_kill(host);
    else
        sim_service_stop(host);
    sim_excuse_end(SIM_REASON_LIVE_DAMAGE, host);
    if (!while_it_runs)
        corrupt_any_file(host, is_one_bit);
    if (sim_one_in(2))
        sim_nemesis_ambush(host, 1 + sim_random_below(8));
    sim_service_start(host);
    sim_command_wait();
    if (sim_one_in(2)) /* otherwise the next fault may find a quarantine */
        sim_command_await_no_quarantine();
    sim_excuse_end(SIM_REASON_LOST_FILES, host);
}

static void lose_newest_segment(struct sim_host *host)
{
    const struct sim_path path = sim_path_of_data(sim_world.plan->logs - 1);
    struct sim_inode *directory = sim_disk_find(host->machine->disk, path.text);
    const struct sim_link *newest = sim_disks_find_newest(&directory->links);
    if (newest->inode->appended_us == 0)
        return;
    sim_note(SIM_STORY, host->name, "%s/%s is gone", path.text, newest->name);
    sim_directory_rename(directory, newest->name, "");
    sim_directory_sync(directory);
}

/* For a while, a program that does not open the last log. The others go on with the WAL, and may
 * recover from a loss that this one has not seen. */
void sim_recipe_omit_log(struct sim_host *host, uint32_t damage)
{
    bool is_damaged = damage >= 2;
    if (is_damaged) {
        sim_wait_for_calm();
        sim_excuse(SIM_REASON_LOST_FILES, host, SIM_UNTIL_ENDED);
    }
    if (sim_one_in(2))
        sim_service_kill(host);
    else
        sim_service_stop(host);
    bool while_it_runs = damage == 2 && sim_one_in(2);
    if (damage == 4)
        sim_deploy_remove_log(host, sim_world.plan->logs - 1, false);
    else if (damage == 3)
        lose_newest_segment(host);
    else if (is_damaged && !while_it_runs)
        corrupt_any_file(host, sim_one_in(2));

    sim_note(SIM_STORY, host->name, "will not open log %u", sim_world.plan->logs - 1);
    host->omits_log = true;
    if (while_it_runs)
        sim_excuse(SIM_REASON_OMITTED_DAMAGE, host, SIM_UNTIL_ENDED);
    sim_service_start(host);
    if (while_it_runs) {
        sim_sleep(SIM_SETTLE_US);
        corrupt_any_file(host, sim_one_in(2));
        request_scrub(host);
    }
    const enum sim_action moves[] = {SIM_DO_BUGGIFY_KIND(SHORT_SEGMENT),
                                     SIM_DO_BUGGIFY_KIND(NEEDLESS_MOVE)};
    uint32_t give_up_ms = damage == 4 ? ZN_ABANDON_TRIES * ZN_RAFT_RETRY_US / ZN_MS : 0;
    for (size_t i = 0; i < SIM_COUNT(moves); i++)
        sim_nemesis_strike_now(&(struct sim_step){.action = moves[i],
                                                  .target = host->number,
                                                  .for_ms = give_up_ms + ROT_MS / 2,
                                                  .amount = 1});
    sim_sleep((give_up_ms + sim_random_below(ROT_MS)) * ZN_MS);

    if (sim_one_in(2))
        sim_service_kill(host);
    else
        sim_service_stop(host);
    host->omits_log = false;
    sim_excuse_end(SIM_REASON_OMITTED_DAMAGE, host);
    sim_service_start(host);
    sim_command_wait();
    sim_excuse_end(SIM_REASON_LOST_FILES, host);
    sim_nemesis_resume();
}

struct sim_image sim_disks_take_image(const struct sim_host *host)
{
    struct sim_image image = {.disk = sim_disk_new()};
    sim_note(SIM_STORY, host->name, "has an image taken of its disk");
    sim_directory_copy(image.disk, sim_disk_find(host->machine->disk, "/data"),
                       sim_disk_find(image.disk, "/data"));
    for (unsigned log = 0; log < SIM_LOGS_MAX; log++)
        image.states[log] = host->logs[log].durable;
    return image;
}

void sim_disks_put_back(struct sim_host *host, const struct sim_image *image)
{
    struct sim_disk *disk = host->machine->disk;
    sim_deploy_empty_disk(host);
    sim_note(SIM_STORY, host->name, "gets the image back");
    sim_directory_copy(disk, sim_disk_find(image->disk, "/data"), sim_disk_find(disk, "/data"));
    for (unsigned log = 0; log < SIM_LOGS_MAX; log++) {
        host->logs[log].durable = image->states[log];
        host->logs[log].state = image->states[log];
    }
}

/* The guide forbids it. But the others "notice that for certain if all of them run and are
 * connected, and the members have not changed since". Faults go on while the image gets old. */
void sim_recipe_put_back_image(struct sim_host *host)
{
    if (sim_one_in(2))
        sim_service_stop(host);
    const struct sim_image image = sim_disks_take_image(host);
    sim_service_start(host);
    sim_sleep(sim_world.recipe.for_ms * ZN_MS);

    sim_wait_for_calm();
    sim_service_kill(host);
    sim_disks_put_back(host, &image);
    sim_service_start(host);
    sim_command_wait();
    sim_nemesis_resume();
}

static void apply_more(struct sim_host *host)
{
    uint64_t length = host->logs[0].state.length;
    struct sim_wait wait = sim_wait_for(host);
    while (host->logs[0].state.length <= length) {
        host->now.burst = 1 + sim_random_below(4);
        sim_sleep(SIM_SETTLE_US);
        sim_keep_waiting(&wait, "applies no entry");
    }
}

/* The others have continued without this replica's last entries. It follows them if it can, and
 * otherwise asks to be replaced. Any alarm at another replica is a false alarm. */
static void return_with_later_image(struct sim_host *host)
{
    struct sim_host_log *log = &host->logs[0];
    sim_service_start(host);
    if (sim_one_in(2)) {
        sim_sleep(sim_random_below(SIM_SETTLE_US) >> sim_random_below(8));
        sim_service_kill(host);
        sim_service_start(host);
    }
    struct sim_wait wait = sim_wait_for(host);
    sim_sleep(SIM_SETTLE_US);
    while (!log->now.is_ready && !log->now.alarm.diverged)
        sim_keep_waiting(&wait, "neither follows the reverted machines, nor has a verdict");
    sim_history_state(log, &log->state);
    if (log->now.alarm.diverged != log->has_lost_appends && !log->now.has_loaded)
        SIM_FAIL(DIVERGENCE, host, "has the wrong verdict on its later image");
    if (!log->now.alarm.diverged)
        return;
    sim_sleep(2 * SIM_SETTLE_US); /* in which a dispute would begin */
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    sim_service_start(host);
}

/* docs/guarantees.md: the writes after the earlier images are lost, but the log continues. */
void sim_recipe_revert_all(struct sim_host *latest, bool stops_cleanly)
{
    struct sim_image images[SIM_REPLICAS_MAX];
    sim_availability_set_load(SIM_LOAD_NO_APPENDS);
    sim_wait_for_calm();
    sim_sleep(SIM_MISTAKE_US); /* until open appends have ended */
    uint64_t length = sim_history_length(0);
    sim_world.imaged_term = sim_verdict_replica(&latest->logs[0])->term;
    sim_world.images_n++;
    SIM_EACH_REPLICA (host)
        if (host->listing.listed && host != latest)
            images[host->number] = sim_disks_take_image(host);

    apply_more(latest);
    SIM_EACH_REPLICA (host)
        if (host != latest)
            sim_service_kill(host);
    if (stops_cleanly)
        sim_service_stop(latest);
    else if (sim_world.plan->state_on_disk && !sim_one_in(4))
        latest->logs[0].durable = latest->logs[0].state; /* the program has synced by itself */
    images[latest->number] = sim_disks_take_image(latest);
    SIM_EACH_HOST (host)
        sim_service_kill(host);
    /* The checks identify an entry by its index and its term, so no term may be used again. */
    bool may_revert = sim_verdict_replica(&latest->logs[0])->term == sim_world.imaged_term;
    if (may_revert) {
        SIM_EACH_REPLICA (host)
            if (host->listing.listed)
                sim_disks_put_back(host, &images[host->number]);
        sim_excuse(SIM_REASON_LATER_IMAGE, latest, SIM_UNTIL_ENDED);
        sim_history_revert(0, length);
        sim_world.reverts_n++;
    }

    SIM_EACH_HOST (host)
        if (host->listing.listed && host != latest)
            sim_service_start(host);
    struct sim_host *member = sim_other_log_member(latest);
    struct sim_wait wait = sim_wait_for(member);
    sim_sleep(SIM_SETTLE_US); /* until its status is that of the new process */
    while (!member->logs[0].now.is_ready)
        sim_keep_waiting(&wait, "is not ready after all machines were reverted");
    if (sim_one_in(2))
        apply_more(member);
    return_with_later_image(latest);
    sim_command_wait();
    sim_excuse_end(SIM_REASON_LATER_IMAGE, latest);
    sim_nemesis_resume();
}

/* Nobody has set `replace`, and an option `restore` may be left over. service.c fails the run if a
 * log starts. */
void sim_recipe_unmount_all(void)
{
    struct sim_image images[SIM_REPLICAS_MAX];
    bool was_enabled[SIM_REPLICAS_MAX];
    sim_wait_for_calm();
    SIM_EACH_REPLICA (host) {
        was_enabled[host->number] = host->enabled;
        sim_service_kill(host);
    }
    sim_world.withholds_creation = true;
    SIM_EACH_REPLICA (host) {
        if (!was_enabled[host->number] || !host->listing.listed)
            continue;
        images[host->number] = sim_disks_take_image(host);
        sim_deploy_empty_disk(host);
        host->replace = false;
        sim_service_start(host);
    }
    sim_sleep(2 * SIM_MISTAKE_US);
    sim_watch_health();

    SIM_EACH_REPLICA (host)
        sim_service_kill(host);
    sim_world.withholds_creation = false;
    SIM_EACH_REPLICA (host) {
        if (was_enabled[host->number] && host->listing.listed)
            sim_disks_put_back(host, &images[host->number]);
        if (was_enabled[host->number])
            sim_service_start(host);
    }
    sim_command_wait();
    sim_nemesis_resume();
}
