/* SPDX-License-Identifier: MIT */
/* A simulated computer: its hardware, its clocks, and what is wrong with it at the moment. */
#ifndef ZN_SIM_KERNEL_MACHINE_H
#define ZN_SIM_KERNEL_MACHINE_H

#include "base/units.h"
#include "os/mapping.h"
#include "sim/kernel/event.h"

#define SIM_MACHINES_MAX 32
#define SIM_MAPPED_FILES_MAX 8
#define SIM_FIRST_ADDRESS 0x0a000001u
#define SIM_EPOCH_US (1800000000 * ZN_SECOND) /* each run begins in January 2027 */

/* The faults that a machine can have. Some faults have a strength, which is stored in `amount` of
 * struct sim_faults. The comment on such a fault gives the meaning or the unit of `amount`. */
enum sim_fault {
    SIM_FAULT_POWER_OFF,
    SIM_FAULT_NO_RESTART, /* a killed service is not restarted */
    SIM_FAULT_PAUSED,
    SIM_FAULT_SUSPENDED,      /* CLOCK_MONOTONIC stands still */
    SIM_FAULT_NO_MEMORY,      /* one in `amount` allocations and thread starts fails */
    SIM_FAULT_SCARCE_MEMORY,  /* one in `amount` allocations fails after sim_memory_set_scarce() */
    SIM_FAULT_NO_DESCRIPTORS, /* one in `amount` new descriptors fails with EMFILE */
    SIM_FAULT_SLOW_CALLBACKS, /* each callback takes `amount` milliseconds */
    SIM_FAULT_HUNG_CALLBACKS,
    SIM_FAULT_HUNG_SAVES, /* the program's `save` callback hangs, and its other callbacks work */
    SIM_FAULT_SLOW_LINK,  /* the machine's link carries `amount` KiB a second */
    SIM_FAULT_DELAY,      /* each packet is delayed by `amount` milliseconds */
    SIM_FAULT_NO_DNS,
    SIM_FAULT_SLOW_DISK, /* each sync takes `amount` milliseconds */
    SIM_FAULT_HUNG_DISK,
    SIM_FAULT_HUNG_SHARE, /* only the calls in `share` of struct sim_faults hang */
    SIM_FAULT_FULL_DISK,
    SIM_FAULT_READ_ERRORS,  /* one in `amount` reading calls fails with EIO */
    SIM_FAULT_WRITE_ERRORS, /* one in `amount` writing calls fails with EIO */
    SIM_FAULT_SHORT_WRITES, /* one in `amount` writes is short */
    SIM_FAULTS
};

/* Triggers a crash at a particular call to the disk. */
struct sim_tripwire {
    enum sim_tripwire_kind {
        SIM_TRIP_NAME,      /* soon after a file is created, renamed or removed */
        SIM_TRIP_WRITE,     /* in the middle of a write */
        SIM_TRIP_SYNC,      /* soon after a sync, which fails */
        SIM_TRIP_DIRECTORY, /* before a call that changes or syncs `directory`, or a file in it */
    } kind;
    uint32_t calls_left; /* calls until the crash, or 0 if the tripwire is not set */
    struct sim_event *crash;
    const char *directory; /* a path; only for SIM_TRIP_DIRECTORY */
};

/* The faults of a machine. Each fault is stored as the time at which it ends, so all zero is a
 * healthy machine. */
struct sim_faults {
    uint64_t until_us[SIM_FAULTS];
    uint32_t amount[SIM_FAULTS];
    /* A new SIM_FAULT_SLOW_CALLBACKS overwrites `amount`, while a callback may still be sleeping
     * for the old amount. This is the time by which all such callbacks have ended. The checks of
     * deadlines allow for it. */
    uint64_t earlier_slow_callbacks_until_us;
    /* The time by which all calls that SIM_FAULT_SLOW_DISK has delayed have returned, and all
     * packets that SIM_FAULT_DELAY has delayed have arrived. This time may be long after the end of
     * the fault. */
    uint64_t delays_until_us;
    /* For each other machine, by its number: the time until which packets to that machine are
     * lost. */
    uint64_t partitioned_until_us[SIM_MACHINES_MAX];
    uint64_t suspended_at_us; /* when the last suspend began */
    uint64_t resumed_us; /* when the last thread resumes after a pause. Threads resume one by one */
    uint64_t earlier_suspends_us; /* total duration of the suspends before the last suspend */
    struct sim_tripwire tripwire;
    const char *share; /* the path of a directory; only for SIM_FAULT_HUNG_SHARE */
};

struct sim_hardware {
    uint32_t clock_permille; /* the speed of the machine's clocks; 1000 is correct */
    /* A thread is preempted one in this many times that it takes a lock. 0 means never. */
    uint32_t preempt_one_in;
    uint32_t latency_us;   /* latency of a packet that this machine sends */
    uint32_t link_kib_s;   /* bandwidth, shared by everything that the machine sends */
    uint32_t socket_bytes; /* buffer size of one direction of a connection */
    uint32_t ack_delay_ms; /* delay of TCP's acknowledgements, or 0 for no delay */
    uint32_t sync_us;
    uint64_t memory_bytes;
    uint64_t disk_bytes;
    /* If false, the disk accepts any amount of data, and always reports a quarter as free. */
    bool disk_fills;
    bool short_io;        /* sockets may send and receive fewer bytes than they could */
    bool direct_io;       /* the file system supports O_DIRECT */
    bool direct_io_fails; /* open() accepts O_DIRECT, but reads and writes then fail with EINVAL */
    bool uring;
    bool is_overlay; /* renaming a directory fails with EXDEV, as in a lower layer of overlayfs */
    const char *mount_point; /* a directory that cannot be renamed or removed, or nullptr */
};

struct sim_machine {
    const char *name; /* also the machine's name in DNS */
    /* A write has failed because the disk was really full, and not because of an injected fault. */
    bool has_filled_disk;
    unsigned number;
    /* The IPv4 address, in host order. It starts as 10.0.0.(number + 1). If it changes, the
     * connections with the previous address lose all their packets. */
    uint32_t address;
    struct sim_hardware hardware;
    struct sim_faults faults;
    /* Is called when a fault has made a call fail, or has raised `delays_until_us`. May be NULL. */
    void (*on_fault_effect)(const struct sim_machine *machine);
    struct sim_disk *disk;
    struct sim_mapped_file {
        char path[128]; /* "": the entry is free */
        char bytes[ZN_MAPPING_BYTES];
    } mapped_files[SIM_MAPPED_FILES_MAX];
    uint64_t monotonic_offset_us;
    int64_t realtime_error_us;
    /* The lowest and the highest value that realtime_error_us has had so far. */
    int64_t realtime_error_min_us, realtime_error_max_us;
    uint64_t realtime_set_us; /* when realtime_error_us last changed */
    /* The latest fault of the clock source (sim_machine_race_clocks()). All clocks of the machine
     * gain `gain_us` evenly between `from_us` and `until_us`. */
    struct sim_clock_race {
        uint64_t from_us, until_us, gain_us;
        uint64_t earlier_gains_us;
    } race;
    uint64_t link_busy_until_us;
    uint64_t network_bytes; /* total size of the packets from and to this machine */
    uint64_t written_bytes;
};

struct sim_machine *sim_machine_new(const char *name, const struct sim_hardware *hardware);
/* Returns the machine with this number, or NULL if the number is beyond the last machine. */
struct sim_machine *sim_machine_at(unsigned number);

static inline bool sim_machine_has(const struct sim_machine *machine, enum sim_fault fault)
{
    return sim_now_us() < machine->faults.until_us[fault];
}

void sim_machine_set_clock(struct sim_machine *machine, int64_t error_us);
/* Simulates a faulty clock source. The wall clock and the monotonic clocks gain `gain_us` between
 * now and `until_us`, and keep that gain. An interval of one microsecond makes the clocks jump. */
void sim_machine_race_clocks(struct sim_machine *machine, uint64_t gain_us, uint64_t until_us);
/* Returns how much time the clocks have gained in races so far. */
uint64_t sim_machine_gained_us(const struct sim_machine *machine);
void sim_machine_suspend(struct sim_machine *machine, uint64_t until_us);
/* Returns the virtual time so far, minus the time for which the machine was suspended. */
uint64_t sim_machine_awake_us(const struct sim_machine *machine);

/* sim_machine_to_virtual_us() converts a time on the machine's clock to virtual time, and rounds
 * up. sim_machine_to_local_us() converts in the other direction. */
uint64_t sim_machine_to_virtual_us(const struct sim_machine *machine, uint64_t local_us);
uint64_t sim_machine_to_local_us(const struct sim_machine *machine, uint64_t virtual_us);

/* Records that a fault has delayed a disk call or a packet until this time. */
void sim_machine_note_delay(struct sim_machine *machine, uint64_t until_us);

#endif
