/*
 * loop.h - an event loop (libuv) on one thread; clocks and signals.
 *
 * Every object of net/ belongs to one loop and is used on its thread only; the exceptions are
 * gv_inbox_post() and gv_loop_stop(). Callbacks run on the loop's thread and never from inside the
 * call that causes them. A call that returns an error causes no callback.
 */
#ifndef GV_NET_LOOP_H
#define GV_NET_LOOP_H

#include "grapevine/base/err.h"
#include "grapevine/base/list.h"
#include <stddef.h>
#include <stdint.h>

struct gv_loop;

/**
 * Make a loop. `name` is the name of its thread and its label in metrics; it is copied and cut at
 * 15 bytes. Errors: GV_ENOMEM, GV_EIO.
 */
GV_MUST_USE enum gv_err gv_loop_new(const char *name, struct gv_loop **loop);

/**
 * Busy-poll for `spin_us` after data was received, before the loop sleeps. This lowers the latency
 * by the time of a wake-up and uses a core while it lasts. Default 0: no polling. To be called
 * before the loop runs.
 */
void gv_loop_set_spin(struct gv_loop *loop, uint32_t spin_us);

/** Export the time of each turn as gv_loop_turn_seconds. Before the loop runs. */
void gv_loop_measure_turns(struct gv_loop *loop);

#define GV_KEEPALIVE_S 30 /* default of gv_loop_set_keepalive() */

/**
 * Send TCP keep-alive probes on streams that were idle for `keepalive_s` seconds (at most 32767); a
 * stream closes after 30 s without an answer. 0: no probes. To be called before the loop runs.
 */
void gv_loop_set_keepalive(struct gv_loop *loop, uint32_t keepalive_s);

/*
 * A function that runs at the end of every turn of a loop: all callbacks of the turn have returned,
 * and the loop is about to wait for new events. This is where an owner frees what has ended in a
 * callback, because no function on the stack can still use it. Embedded in its owner.
 */
struct gv_turn_hook {
    struct gv_list link;
    void (*run)(void *owner);
    void *owner; /* borrowed */
};

/** Run `hook`, whose `run` and `owner` are set, from now on. On the loop's thread, or before it
 * runs. */
void gv_loop_add_turn_hook(struct gv_loop *loop, struct gv_turn_hook *hook);

/** Run it no more; harmless when it was never added. A hook may remove itself while it runs; its
 * memory may then be freed. */
void gv_loop_remove_turn_hook(struct gv_turn_hook *hook);

/** Run on the calling thread until gv_loop_stop(). */
void gv_loop_run(struct gv_loop *loop);

/** Run on a new thread. Errors: GV_EIO the thread could not be created. */
GV_MUST_USE enum gv_err gv_loop_start(struct gv_loop *loop);

/** Make gv_loop_run() return after the current iteration. Any thread. */
void gv_loop_stop(struct gv_loop *loop);

/** Wait for the thread of gv_loop_start() to end. */
void gv_loop_join(struct gv_loop *loop);

/** Close everything that is still open on the loop, run its on_closed callbacks, and free the loop.
 * It must not be running. NULL is fine. */
void gv_loop_free(struct gv_loop *loop);

/** The monotonic clock in milliseconds, read at most twice per loop iteration. */
uint64_t gv_loop_now_ms(const struct gv_loop *loop);

/** The monotonic clock in microseconds, read now. Any thread. */
uint64_t gv_clock_us(void);

/** The wall clock: milliseconds since 1970-01-01 UTC, as corrected by wall_clock.h. Any thread. */
uint64_t gv_clock_wall_ms(void);

/** Fill `into` with `len` random bytes from the kernel, fit for keys. Any thread. */
void gv_random_bytes(void *into, size_t len);

/** The number of cores that this process may use. */
uint32_t gv_loop_core_count(void);

/** Raise the limit on open files to its hard limit. Returns the limit now in force. */
uint64_t gv_raise_file_limit(void);

/** Bytes of memory that this process may use: those of the machine, or of its control group. */
uint64_t gv_memory_limit(void);

typedef void (*gv_signal_fn)(void *owner, int signum);

/**
 * Call `on_signal` on the loop's thread whenever the signal `signum` arrives, until gv_loop_free().
 * Errors: GV_EINVAL the signal cannot be handled; GV_ENOMEM; GV_EIO.
 */
GV_MUST_USE enum gv_err gv_signal_open(struct gv_loop *loop, int signum, gv_signal_fn on_signal,
                                       void *owner);

#endif
