/*
 * net_internal.h - the state of an event loop, and the lifecycle of the resources on it.
 *
 * A resource is what an owner opens on a loop: a timer, a stream, a listener. It has one or more
 * libuv handles. Closing the resource closes its handles. libuv closes handles asynchronously;
 * after the last one, on_handles_closed is called and the memory is freed.
 *
 * gv_loop_free() frees the memory of all resources only at its end. So an on_closed callback may
 * still close another resource that is closed already.
 *
 * Private to net/.
 */
#ifndef GV_NET_NET_INTERNAL_H
#define GV_NET_NET_INTERNAL_H

#include "grapevine/base/addr.h"
#include "grapevine/base/buf.h"
#include "grapevine/base/err.h"
#include "grapevine/base/list.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/stream.h"
#include <pthread.h>
#include <uv.h>

#define GV_LOOP_NAME_BYTES 16
#define GV_LOOP_READ_BYTES (128 * 1024)  /* size of the read buffer */
#define GV_LOOP_TLS_BYTES  (1024 * 1024) /* limit of the TLS buffers, far above what they need */

struct gv_resource {
    struct gv_list link;                         /* in loop->resources, later in closed_resources */
    struct gv_loop *loop;                        /* borrowed */
    void (*close)(struct gv_resource *resource); /* closes the resource as its owner would */
    void (*on_handles_closed)(
        struct gv_resource *resource); /* releases everything but the resource itself */
    uint32_t handle_count;             /* libuv handles that are not closed yet */
    bool closed;                       /* closing has begun: only on_closed is still called */
};

/** A call deferred to the next loop iteration. A member of the struct that it concerns. */
struct gv_deferral {
    struct gv_list link;
    void (*run)(struct gv_deferral *deferral);
};

/** The cached time of a loop. */
struct gv_loop_clock {
    uint64_t phase;      /* incremented before and after each wait of the loop */
    uint64_t read_phase; /* the phase in which now_ms was read */
    uint64_t now_ms;
};

struct gv_loop {
    char name[GV_LOOP_NAME_BYTES];
    uv_loop_t uv;
    uv_async_t stop;
    uv_idle_t next_iteration; /* active while `deferred` is not empty */
    uv_prepare_t before;      /* runs before each wait */
    uv_check_t after;         /* runs after each wait */
    uv_timer_t paused_check;  /* active while `paused` is not empty */
    uv_idle_t busy_poll;      /* active while busy polling */
    uint64_t spin_until_us;   /* end of busy polling */
    uint64_t polled_read;     /* the read_number for which busy polling began */
    uint32_t spin_us;         /* see gv_loop_set_spin() */
    uint32_t keepalive_s;     /* see gv_loop_set_keepalive() */
    struct gv_list resources; /* struct gv_resource */
    struct gv_list
        closed_resources; /* struct gv_resource; closed ones, while gv_loop_free() runs */
    struct gv_list deferred;
    struct gv_list turn_hooks; /* struct gv_turn_hook */
    struct gv_list paused;     /* struct gv_stream by paused_link */
    struct gv_list held;       /* struct gv_stream by held_link; empty while it waits */
    uint32_t batch_read_count; /* reads since held data was last sent */
    size_t batch_read_bytes;
    uint64_t turn_began_us;         /* 0 while the loop waits */
    struct gv_metric *turn_seconds; /* borrowed; NULL: turns are not measured */
    uint64_t read_number;           /* counts the on_data callbacks */
    struct gv_loop_clock *clock; /* &clock_space; a pointer, so that a const loop can update it */
    struct gv_loop_clock clock_space;
    uint8_t *read_buffer;     /* owned; GV_LOOP_READ_BYTES, counted as GV_MEM_BUFFER */
    size_t read_bytes;        /* length of the last read in read_buffer */
    struct gv_buf plaintext;  /* owned: decrypted TLS data; valid during an on_data */
    struct gv_buf ciphertext; /* owned: encrypted TLS data that is not sent or queued yet */
    pthread_t thread;
    bool has_thread; /* between gv_loop_start() and gv_loop_join() */
    bool is_freeing;
    bool is_reading; /* an on_data callback is running */
};

/**
 * Add a resource to `loop`. It must be the first member of a struct allocated by
 * gv_mem_new(GV_MEM_NET).
 */
void gv_resource_init(struct gv_resource *resource, struct gv_loop *loop,
                      void (*close)(struct gv_resource *resource),
                      void (*on_handles_closed)(struct gv_resource *resource));

/** Add `handle`, which libuv has just initialised, to the resource. */
void gv_resource_add_handle(struct gv_resource *resource, void *handle);

/** Close one handle; the resource is freed after its last one. Does nothing when it is closing. */
void gv_resource_close_handle(struct gv_resource *resource, void *handle);

/** Free a resource that has no handle because initialising it failed. */
void gv_resource_discard(struct gv_resource *resource);

/** An event has arrived. The first one after a wait starts the time of gv_loop_turn_seconds. */
void gv_loop_begin_turn(struct gv_loop *loop);

/** Call `run` in the next iteration of the loop. Does nothing when the call is pending already. */
void gv_loop_defer(struct gv_loop *loop, struct gv_deferral *deferral,
                   void (*run)(struct gv_deferral *deferral));

/** Make a stream from an accepted socket. Errors: GV_ENOMEM, GV_EIO; `fd` is closed then. */
GV_MUST_USE enum gv_err gv_stream_accept(struct gv_loop *loop, int fd, const struct gv_addr *peer,
                                         struct gv_stream **stream);

/** Send what the streams of the loop have held back. */
void gv_streams_send_held(struct gv_loop *loop);

/** Was gv_stream_adopt() or gv_stream_close() called? */
bool gv_stream_is_adopted(const struct gv_stream *stream);

/** Translate an error code of libuv. */
enum gv_err gv_net_err(int uv_error);

/** Convert to a socket address; with `as_v6` an IPv4 address becomes ::ffff:a.b.c.d. */
void gv_net_to_sockaddr(const struct gv_addr *addr, bool as_v6, struct sockaddr_storage *into);

/** Convert from a socket address; ::ffff:a.b.c.d becomes IPv4. Unset for other families. */
struct gv_addr gv_net_from_sockaddr(const struct sockaddr *from);

/* Metric cells of a loop; valid until the process ends. */
struct gv_net_metrics {
    struct gv_metric *accepted;      /* accepted connections */
    struct gv_metric *accept_pauses; /* pauses for lack of file descriptors */
};
struct gv_net_metrics gv_net_metrics_of(const struct gv_loop *loop);

/** The histogram of the turns of a loop. */
struct gv_metric *gv_net_turn_seconds_of(const struct gv_loop *loop);

/** Count a finished lookup by its outcome, and the addresses dropped from its result. */
void gv_net_count_lookup(enum gv_err outcome, size_t cut_count);

#endif
