/* SPDX-License-Identifier: MIT */
/* A simulated computer: its hardware, its clocks, and what is wrong with it at the moment. */
#ifndef ZN_SIM_KERNEL_MACHINE_H
#define ZN_SIM_KERNEL_MACHINE_H

#include "base/units.h"
#include "sim/kernel/event.h"

#define SIM_MACHINES_MAX 32
#define SIM_EPOCH_US (1800000000 * ZN_SECOND) /* each run begins in January 2027 */

/* The comments say what the `amount` of a fault means. */
enum sim_fault {
    SIM_FAULT_POWER_OFF,
    SIM_FAULT_NO_RESTART, /* of a killed service */
    SIM_FAULT_PAUSED,
    SIM_FAULT_SUSPENDED,      /* CLOCK_MONOTONIC stands still */
    SIM_FAULT_NO_MEMORY,      /* one in so many allocations, and new threads, fail */
    SIM_FAULT_SCARCE_MEMORY,  /* one in so many allocations after sim_memory_set_scarce() */
    SIM_FAULT_NO_DESCRIPTORS, /* one in so many fail with EMFILE */
    SIM_FAULT_SLOW_CALLBACKS, /* milliseconds for each */
    SIM_FAULT_HUNG_CALLBACKS,
    SIM_FAULT_HUNG_SAVES, /* only `save` hangs */
    SIM_FAULT_SLOW_LINK,  /* KiB a second */
    SIM_FAULT_DELAY,      /* milliseconds for each packet */
    SIM_FAULT_NO_DNS,
    SIM_FAULT_SLOW_DISK, /* milliseconds for each sync */
    SIM_FAULT_HUNG_DISK,
    SIM_FAULT_FULL_DISK,
    SIM_FAULT_READ_ERRORS,  /* one in so many calls fail with EIO */
    SIM_FAULT_WRITE_ERRORS, /* likewise */
    SIM_FAULT_SHORT_WRITES, /* one in so many */
    SIM_FAULTS
};

/* Aims a crash at a call to the disk. */
struct sim_tripwire {
    enum sim_tripwire_kind {
        SIM_TRIP_NAME,  /* soon after a file is created, renamed or removed */
        SIM_TRIP_WRITE, /* in the middle of a write */
        SIM_TRIP_SYNC,  /* soon after a sync, which fails */
    } kind;
    uint32_t calls_left; /* 0: it is not set */
    struct sim_event *crash;
};

/* Each fault is a time until which it lasts. So all zero is a sound machine. */
struct sim_faults {
    uint64_t until_us[SIM_FAULTS];
    uint32_t amount[SIM_FAULTS];
    uint64_t earlier_slow_callbacks_until_us;        /* those that began under an earlier amount */
    uint64_t partitioned_until_us[SIM_MACHINES_MAX]; /* packets to that machine are lost */
    uint64_t suspended_at_us;                        /* when the last suspend began */
    uint64_t resumed_us; /* after a pause, threads go on one by one: when the last one does */
    uint64_t earlier_suspends_us; /* how long those before it took */
    struct sim_tripwire tripwire;
};

struct sim_hardware {
    uint32_t clock_permille; /* the speed of its clocks; 1000 is right */
    uint32_t preempt_one_in; /* of the times that a thread takes a lock; 0: never */
    uint32_t latency_us;     /* of a packet from here */
    uint32_t link_kib_s;     /* for all that it sends */
    uint32_t socket_bytes;   /* that one direction of a connection buffers */
    uint32_t ack_delay_ms;   /* of TCP's delayed acknowledgements; 0: none is delayed */
    uint32_t sync_us;
    uint64_t memory_bytes;
    uint64_t disk_bytes;
    bool disk_fills;      /* otherwise it takes any amount, and always has a quarter free */
    bool short_io;        /* sockets may take and give fewer bytes than they could */
    bool direct_io;       /* the file system has O_DIRECT */
    bool direct_io_fails; /* but only in open(): reads and writes get EINVAL */
    bool uring;
};

struct sim_machine {
    const char *name;     /* also in DNS */
    bool has_filled_disk; /* a write has failed for lack of space, without a fault */
    unsigned number;      /* its address is 10.0.0.(number + 1) */
    struct sim_hardware hardware;
    struct sim_faults faults;
    struct sim_disk *disk;
    uint64_t monotonic_offset_us;
    int64_t realtime_error_us;
    int64_t realtime_error_min_us, realtime_error_max_us; /* so far */
    uint64_t realtime_set_us;                             /* when it last changed */
    struct sim_clock_race { /* the last one: all clocks gain time evenly during an interval */
        uint64_t from_us, until_us, gain_us;
        uint64_t earlier_gains_us;
    } race;
    uint64_t link_busy_until_us;
    uint64_t network_bytes; /* of packets from and to it */
    uint64_t written_bytes;
};

struct sim_machine *sim_machine_new(const char *name, const struct sim_hardware *hardware);
/* NULL after the last one. */
struct sim_machine *sim_machine_at(unsigned number);

static inline bool sim_machine_has(const struct sim_machine *machine, enum sim_fault fault)
{
    return sim_now_us() < machine->faults.until_us[fault];
}

void sim_machine_set_clock(struct sim_machine *machine, int64_t error_us);
/* A faulty clock source: the wall clock and the monotonic clocks gain this much time until
 * until_us, and keep it. An interval of a microsecond makes a jump. */
void sim_machine_race_clocks(struct sim_machine *machine, uint64_t gain_us, uint64_t until_us);
/* What the clocks have gained in races so far. */
uint64_t sim_machine_gained_us(const struct sim_machine *machine);
void sim_machine_suspend(struct sim_machine *machine, uint64_t until_us);
/* The virtual time so far, without that of suspends. */
uint64_t sim_machine_awake_us(const struct sim_machine *machine);

/* A time on the machine's clock in virtual time, rounded up; and the reverse. */
uint64_t sim_machine_to_virtual_us(const struct sim_machine *machine, uint64_t local_us);
uint64_t sim_machine_to_local_us(const struct sim_machine *machine, uint64_t virtual_us);

#endif
