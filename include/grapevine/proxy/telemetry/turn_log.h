/*
 * turn_log.h - the latest turns that this node has served of each session, for operators.
 *
 * Nothing here is gossiped or changes a decision, and no prompt text is kept. Whoever wants the
 * sessions of the cluster merges the logs of all nodes by the session's id.
 *
 * A session with a turn in flight is always kept. The others are in a segmented LRU list: those
 * that have had only a first turn displace each other, and never one that has returned.
 *
 * Any thread. Without memory, a turn is left out.
 */
#ifndef GV_PROXY_TURN_LOG_H
#define GV_PROXY_TURN_LOG_H

#include "grapevine/base/err.h"
#include "grapevine/base/slice.h"
#include "grapevine/routing/attribution/provenance.h"

#include <stdint.h>

/* Limit of monitoring: Finished turns of one session that a node keeps. Beyond: The oldest is
 * forgotten, but stays in the session's sums. */
#define GV_TURN_LOG_TURNS_MAX 8u
/* Limit of monitoring: First turns of under 100 ms that a node records in a second. Beyond: Their
 * sessions are listed from the second turn on. */
#define GV_TURN_LOG_FIRSTS_PER_S 256u
/* Limit of monitoring, in bytes: A name or URL in a recorded turn. Beyond: The rest is left out. */
#define GV_TURN_TEXT_BYTES_MAX 255u
/* Limit of monitoring, in seconds: The time after its last turn for which a session is listed and
 * counted. Beyond: It has the state `ended`, and only `vinectl sessions ID` shows it. */
#define GV_SESSION_IDLE_MAX_S 600u

#define GV_TURN_LOG_FIRSTS_PARTS  4u    /* see gv_turn_log_new() */
#define GV_TURN_LOG_SESSION_BYTES 4096u /* of a session with all its turns and usual names */

/* Nodes report states to each other by these numbers. */
enum gv_session_state {
    GV_SESSION_RUNNING = 0,
    GV_SESSION_QUEUED,
    GV_SESSION_PROVIDER, /* also between turns, since the session's cache is there */
    GV_SESSION_IDLE,
    GV_SESSION_ENDED
};

enum gv_turn_text {
    GV_TURN_TENANT = 0,
    GV_TURN_CLIENT,
    GV_TURN_MODEL,
    GV_TURN_WORKER,
    GV_TURN_PREFILL,
    GV_TURN_MOVED_FROM, /* empty also if that worker is no longer known */
    GV_TURN_REQUEST_ID,
    GV_TURN_TEXT_COUNT
};

/* All pointers are static, and NULL where they do not apply. */
struct gv_turn_facts {
    uint32_t session;            /* not 0 */
    uint32_t number;             /* in the whole cluster, from 1 */
    enum gv_session_state state; /* in which it puts or leaves its session; not ENDED */
    uint16_t status;
    bool has_moved;       /* the turn before was at another worker */
    bool has_cached;      /* `cached_tokens` is known or predicted */
    uint64_t noted_at_ms; /* of the loops' clock: when it ended, or when these facts were read */
    uint64_t sent_order;  /* gv_turn_sent_order(); 0: it has not been sent to a worker */
    const char *outcome;  /* NULL: it is in flight */
    const char *queue_reason;
    const char *retry_cause;
    const char *fallback_reason;
    uint32_t total_ms; /* up to `noted_at_ms`, as the next two */
    uint32_t queue_ms; /* the wait for room at a worker */
    uint32_t limit_ms; /* the wait at the node's own limits */
    uint32_t ttft_ms;  /* 0: there was no output */
    uint32_t retry_count;
    uint32_t continuation_count;
    uint32_t load; /* other requests at the worker that was given the prompt */
    uint32_t prompt_tokens, cached_tokens, output_tokens;
    uint32_t computed_tokens[GV_PREFILL_CAUSE_COUNT];
    bool is_estimated;           /* the engine has not reported both counts of the prompt */
    bool is_at_limit;            /* it is QUEUED at the node's own limits */
    uint16_t from_rank, to_rank; /* they differ if it has moved between the ranks of one worker */
};

/** Orders the turns of a session, and by the tries' `stamp` a client's retries of one turn. */
static inline uint64_t gv_turn_sent_order(uint32_t number, uint32_t stamp)
{
    return (uint64_t)number << 32 | stamp;
}

/* Of the turns of a session that this node has recorded. */
struct gv_turn_sums {
    uint64_t request_count;
    uint64_t queued_ms;     /* both kinds of waits, also those that go on */
    uint64_t prompt_tokens; /* of the finished turns with `has_cached`, as the next */
    uint64_t cached_tokens;
    uint64_t sent_order;  /* the highest */
    uint32_t last_number; /* the highest of the finished turns; 0: there is none */
    bool is_estimated;
};

/* A copy for readers, in which the times of a turn in flight are up to date. */
struct gv_turn_view {
    struct gv_turn_facts turn;
    struct gv_turn_sums sums;
    const char *texts[GV_TURN_TEXT_COUNT]; /* any bytes; borrowed for the call */
};

struct gv_turn_log;
struct gv_logged_turn;

/** Keep `room` > 0 sessions that have returned, and a GV_TURN_LOG_FIRSTS_PARTS-th as many others,
 * rounded up. `seed` is random. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_turn_log_new(uint32_t room, uint64_t seed, struct gv_turn_log **log);

/** No turn may be in flight. NULL is fine. */
void gv_turn_log_free(struct gv_turn_log *log);

/** Is a finished first turn still wanted in this second? It takes no lock, so that a flood of
 * single requests costs next to nothing. */
bool gv_turn_log_wants_first(const struct gv_turn_log *log, uint64_t now_ms);

/**
 * Record `turn` in place of `*open`, which is NULL at first. The texts are copied. While the turn
 * is in flight, `*open` is set, and the caller must call again when it has ended. With `turn` NULL,
 * `*open` is only removed.
 */
void gv_turn_log_put(struct gv_turn_log *log, const struct gv_turn_facts *turn,
                     const struct gv_slice *texts, struct gv_logged_turn **open);

typedef void (*gv_turn_fn)(void *owner, const struct gv_turn_view *view);

/**
 * Call `on_turn` for each turn of `session`, last for its current one: the newest in flight, or
 * else the last to end. With 0, call it for the current turn of each session. No lock is held
 * during a call. `log` may be NULL. Errors: GV_ENOMEM, after some of the calls.
 */
GV_MUST_USE enum gv_err gv_turn_log_each(struct gv_turn_log *log, uint32_t session, uint64_t now_ms,
                                         gv_turn_fn on_turn, void *owner);

/** The state of a session whose current turn is `turn`. */
enum gv_session_state gv_turn_session_state(const struct gv_turn_facts *turn, uint64_t now_ms);

const char *gv_session_state_name(enum gv_session_state state);

#endif
