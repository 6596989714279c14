/* SPDX-License-Identifier: MIT */
/*
 * musl has no makecontext(), and glibc's swapcontext() costs a system call. So a fiber gets onto
 * its stack as the handler of a signal, and switches with siglongjmp() (Engelschall, "Portable
 * Multithreading", USENIX 2000). That needs no assembly for any processor.
 */
#undef _FORTIFY_SOURCE /* which takes a jump to another stack for an attack */

#include "sim/kernel/fiber.h"

#include <assert.h>
#include <dlfcn.h>
#include <setjmp.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>

#include "sim/kernel/memory.h"

#define GUARD_BYTES (64u << 10) /* at its low end; a multiple of every page size */

struct context {
    sigjmp_buf registers;
    const void *stack;
    size_t stack_bytes;
};

struct sim_fiber {
    struct context context;
    void (*run)(void); /* NULL: it has returned */
    void *mapping;
    struct sim_fiber *next_idle;
};

static size_t stack_bytes = 1u << 20;
static struct context scheduler;
static struct sim_fiber *volatile running;
static struct sim_fiber *idle; /* those that have returned: a new stack costs six system calls */

/* AddressSanitizer has to know which stack is in use. Without it, these are NULL. */
__attribute__((weak)) void __sanitizer_start_switch_fiber(void **fake, const void *to, size_t n);
__attribute__((weak)) void __sanitizer_finish_switch_fiber(void *fake, const void **from,
                                                           size_t *n);
__attribute__((weak)) void __asan_unpoison_memory_region(const volatile void *at, size_t bytes);

/* AddressSanitizer's own siglongjmp() takes the stack for abandoned, and clears its shadow. That
 * would make a run twenty times slower. */
static void jump(sigjmp_buf registers)
{
    static void (*volatile of_libc)(sigjmp_buf, int);
    if (!of_libc && __sanitizer_start_switch_fiber)
        of_libc = dlsym(dlopen("libc.so.6", RTLD_LAZY), "siglongjmp");
    if (!of_libc)
        of_libc = siglongjmp;
    of_libc(registers, 1);
}

static void transfer(struct context *from, struct context *to)
{
    void *fake_stack = NULL;
    if (sigsetjmp(from->registers, 0) == 0) {
        if (__sanitizer_start_switch_fiber)
            __sanitizer_start_switch_fiber(&fake_stack, to->stack, to->stack_bytes);
        jump(to->registers);
    }
    if (__sanitizer_finish_switch_fiber)
        __sanitizer_finish_switch_fiber(fake_stack, NULL, NULL);
}

static void enter(int signal)
{
    (void)signal;
    if (__sanitizer_finish_switch_fiber)
        __sanitizer_finish_switch_fiber(NULL, &scheduler.stack, &scheduler.stack_bytes);
    for (;;) {
        sim_fiber_suspend();
        running->run();
        running->run = NULL;
    }
}

/* Leaves the running fiber suspended in enter(). */
static void raise_on_stack(void)
{
    void *fake_stack = NULL;
    if (sigsetjmp(scheduler.registers, 0) == 0) {
        if (__sanitizer_start_switch_fiber)
            __sanitizer_start_switch_fiber(&fake_stack, running->mapping, stack_bytes);
        raise(SIGUSR2);
        assert(false && "the signal is not blocked");
    }
    if (__sanitizer_finish_switch_fiber)
        __sanitizer_finish_switch_fiber(fake_stack, NULL, NULL);
}

static void give_stack(struct sim_fiber *fiber)
{
    fiber->mapping = mmap(NULL, stack_bytes, PROT_READ | PROT_WRITE,
                          MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    assert(fiber->mapping != MAP_FAILED);
    madvise(fiber->mapping, stack_bytes, MADV_NOHUGEPAGE); /* few of its pages are used */
    mprotect(fiber->mapping, GUARD_BYTES, PROT_NONE);
    fiber->context.stack = fiber->mapping;
    fiber->context.stack_bytes = stack_bytes;

    const struct sigaction action = {.sa_handler = enter, .sa_flags = SA_ONSTACK | SA_NODEFER};
    const stack_t stack = {.ss_sp = fiber->mapping, .ss_size = stack_bytes};
    stack_t before;
    sigaction(SIGUSR2, &action, NULL);
    int rc = sigaltstack(&stack, &before);
    assert(rc == 0);
    raise_on_stack();
    sigaltstack(&before, NULL);
}

void sim_fiber_set_stack_bytes(size_t bytes) { stack_bytes = bytes; }

struct sim_fiber *sim_fiber_new(void (*run)(void))
{
    struct sim_fiber *fiber = idle ? idle : sim_alloc(sizeof *fiber);
    idle = fiber->next_idle;
    fiber->run = run;
    return fiber;
}

bool sim_fiber_resume(struct sim_fiber *fiber)
{
    assert(!running);
    running = fiber;
    if (!fiber->mapping)
        give_stack(fiber);
    transfer(&scheduler, &fiber->context);
    running = NULL;
    return fiber->run != NULL;
}

void sim_fiber_suspend(void) { transfer(&running->context, &scheduler); }

bool sim_fiber_stack_contains(const void *data)
{
    return running && (uintptr_t)data - (uintptr_t)running->mapping < stack_bytes;
}

void sim_fiber_free(struct sim_fiber *fiber)
{
    assert(fiber != running);
    if (!fiber->run) {
        fiber->next_idle = idle;
        idle = fiber;
        return;
    }
    if (fiber->mapping && __asan_unpoison_memory_region)
        __asan_unpoison_memory_region(fiber->mapping, stack_bytes);
    if (fiber->mapping)
        munmap(fiber->mapping, stack_bytes);
    sim_free(fiber);
}
