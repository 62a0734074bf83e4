/* turn_log.c - see turn_log.h. */
#include "grapevine/proxy/telemetry/turn_log.h"

#include "grapevine/base/buf.h"
#include "grapevine/base/list.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"

#include <stdatomic.h>
#include <string.h>

struct segment {
    struct gv_list sessions; /* the least recently used first */
    uint32_t count;
    uint32_t room;
};

struct session {
    struct session *next; /* owned: the rest of its bucket */
    struct gv_list open;  /* owned, as the next: struct gv_logged_turn */
    struct gv_list ended; /* the oldest first */
    struct gv_list link;
    struct segment *segment; /* borrowed; NULL while a turn is in flight */
    uint32_t id;
    struct gv_turn_sums sums; /* of the turns that have ended */
};

struct gv_logged_turn {
    struct gv_list link;
    struct session *session; /* borrowed */
    struct gv_turn_facts turn;
    size_t text_bytes;
    char texts[]; /* each with a NUL */
};

/* The buckets are fixed, unlike those of gv_map, so a reader can drop the lock after each. */
struct gv_turn_log {
    _Atomic uint64_t full_until_ms; /* of first turns; read without the lock */
    struct gv_mutex lock;
    uint64_t second; /* in which `first_count` were recorded */
    uint32_t first_count;
    struct segment firsts;
    struct segment returned;
    uint64_t multiplier; /* odd and secret, so that clients cannot fill one bucket */
    uint32_t bucket_count;
    struct session *buckets[]; /* owned */
};

enum gv_err gv_turn_log_new(uint32_t room, uint64_t seed, struct gv_turn_log **log)
{
    GV_ASSERT(room > 0);
    struct gv_turn_log *made =
        gv_mem_new(GV_MEM_GENERAL, sizeof *made + room * sizeof(struct session *));
    if (made == NULL) {
        return GV_ENOMEM;
    }
    gv_mutex_init(&made->lock);
    gv_list_init(&made->firsts.sessions);
    gv_list_init(&made->returned.sessions);
    made->firsts.room = (room + GV_TURN_LOG_FIRSTS_PARTS - 1) / GV_TURN_LOG_FIRSTS_PARTS;
    made->returned.room = room;
    made->multiplier = seed | 1;
    made->bucket_count = room;
    *log = made;
    return GV_OK;
}

static struct gv_logged_turn *turn_at(struct gv_list *link)
{
    return GV_CONTAINER(link, struct gv_logged_turn, link);
}

static void free_turn(struct gv_logged_turn *logged)
{
    gv_list_remove(&logged->link);
    gv_mem_free(GV_MEM_GENERAL, logged);
}

static void leave_segment(struct session *session)
{
    if (session->segment != NULL) {
        session->segment->count -= 1;
        session->segment = NULL;
        gv_list_remove(&session->link);
    }
}

static void free_session(struct session **slot)
{
    struct session *session = *slot;
    GV_ASSERT(session != NULL && gv_list_is_empty(&session->open));
    *slot = session->next;
    leave_segment(session);
    while (!gv_list_is_empty(&session->ended)) {
        free_turn(turn_at(session->ended.next));
    }
    gv_mem_free(GV_MEM_GENERAL, session);
}

void gv_turn_log_free(struct gv_turn_log *log)
{
    if (log == NULL) {
        return;
    }
    for (uint32_t i = 0; i < log->bucket_count; i++) {
        while (log->buckets[i] != NULL) {
            free_session(&log->buckets[i]);
        }
    }
    gv_mutex_deinit(&log->lock);
    gv_mem_free(GV_MEM_GENERAL, log);
}

/* The pointer to the session, or the NULL at the end of its bucket. */
static struct session **slot_of(struct gv_turn_log *log, uint32_t id)
{
    struct session **slot = &log->buckets[(id * log->multiplier >> 32) * log->bucket_count >> 32];
    while (*slot != NULL && (*slot)->id != id) {
        slot = &(*slot)->next;
    }
    return slot;
}

/* ---- writing ---- */

/* Readers find the end of a text by its NUL, and JSON lets the name of a model contain one. */
static size_t kept_bytes(struct gv_slice text)
{
    size_t most = text.len < GV_TURN_TEXT_BYTES_MAX ? text.len : GV_TURN_TEXT_BYTES_MAX;
    return most > 0 ? strnlen((const char *)text.data, most) : 0;
}

static struct gv_logged_turn *new_turn(const struct gv_turn_facts *turn,
                                       const struct gv_slice *texts)
{
    size_t lengths[GV_TURN_TEXT_COUNT];
    size_t bytes = 0;
    for (size_t i = 0; i < GV_TURN_TEXT_COUNT; i++) {
        lengths[i] = kept_bytes(texts[i]);
        bytes += lengths[i] + 1;
    }
    struct gv_logged_turn *logged = gv_mem_new(GV_MEM_GENERAL, sizeof *logged + bytes);
    if (logged == NULL) {
        return NULL;
    }
    logged->turn = *turn;
    for (size_t i = 0; i < GV_TURN_TEXT_COUNT; i++) {
        if (lengths[i] > 0) {
            memcpy(logged->texts + logged->text_bytes, texts[i].data, lengths[i]);
        }
        logged->text_bytes += lengths[i] + 1;
    }
    return logged;
}

static struct session *find_or_add(struct gv_turn_log *log, uint32_t id)
{
    struct session **slot = slot_of(log, id);
    if (*slot == NULL) {
        struct session *session = gv_mem_new(GV_MEM_GENERAL, sizeof *session);
        if (session == NULL) {
            return NULL;
        }
        session->id = id;
        gv_list_init(&session->open);
        gv_list_init(&session->ended);
        *slot = session;
    }
    return *slot;
}

/* Once a session has no turn in flight, it takes the place of the least recently used one. */
static void settle(struct gv_turn_log *log, struct session *session)
{
    if (!gv_list_is_empty(&session->open)) {
        return;
    }
    if (gv_list_is_empty(&session->ended)) {
        free_session(slot_of(log, session->id));
        return;
    }
    struct segment *segment = session->sums.last_number > 1 ? &log->returned : &log->firsts;
    if (segment->count == segment->room) {
        free_session(slot_of(log, GV_CONTAINER(segment->sessions.next, struct session, link)->id));
    }
    gv_list_add(&segment->sessions, &session->link);
    segment->count += 1;
    session->segment = segment;
}

static void add_to_sums(struct gv_turn_sums *sums, const struct gv_turn_facts *turn)
{
    sums->request_count += 1;
    sums->queued_ms += (uint64_t)turn->queue_ms + turn->limit_ms;
    sums->sent_order = turn->sent_order > sums->sent_order ? turn->sent_order : sums->sent_order;
    if (turn->outcome == NULL) {
        return;
    }
    sums->last_number = turn->number > sums->last_number ? turn->number : sums->last_number;
    if (turn->has_cached) {
        sums->prompt_tokens += turn->prompt_tokens;
        sums->cached_tokens += turn->cached_tokens;
        sums->is_estimated = sums->is_estimated || turn->is_estimated;
    }
}

static void add_turn(struct session *session, struct gv_logged_turn *logged)
{
    leave_segment(session);
    logged->session = session;
    if (logged->turn.outcome == NULL) {
        gv_list_add(&session->open, &logged->link);
        return;
    }
    gv_list_add(&session->ended, &logged->link);
    add_to_sums(&session->sums, &logged->turn);
    if (session->sums.request_count > GV_TURN_LOG_TURNS_MAX) {
        free_turn(turn_at(session->ended.next));
    }
}

static void count_first(struct gv_turn_log *log, uint64_t now_ms)
{
    if (now_ms / 1000 > log->second) {
        log->second = now_ms / 1000;
        log->first_count = 0;
    }
    log->first_count += 1;
    if (log->first_count == GV_TURN_LOG_FIRSTS_PER_S) {
        atomic_store_explicit(&log->full_until_ms, (log->second + 1) * 1000, memory_order_relaxed);
    }
}

bool gv_turn_log_wants_first(const struct gv_turn_log *log, uint64_t now_ms)
{
    return now_ms >= atomic_load_explicit(&log->full_until_ms, memory_order_relaxed);
}

void gv_turn_log_put(struct gv_turn_log *log, const struct gv_turn_facts *turn,
                     const struct gv_slice *texts, struct gv_logged_turn **open)
{
    struct gv_logged_turn *logged = turn != NULL ? new_turn(turn, texts) : NULL;
    gv_mutex_lock(&log->lock);
    struct session *before = *open != NULL ? (*open)->session : NULL;
    struct session *session = logged != NULL ? find_or_add(log, turn->session) : NULL;
    if (before != NULL) {
        free_turn(*open);
    } else if (session != NULL && turn->number == 1 && turn->outcome != NULL) {
        count_first(log, turn->noted_at_ms);
    }
    *open = session != NULL && turn->outcome == NULL ? logged : NULL;
    if (session != NULL) {
        add_turn(session, logged);
        settle(log, session);
    } else {
        gv_mem_free(GV_MEM_GENERAL, logged);
    }
    if (before != NULL && before != session) {
        settle(log, before);
    }
    gv_mutex_unlock(&log->lock);
}

/* ---- reading ---- */

/* A turn in flight is recorded only when something changes, so its times have run on since. */
static struct gv_turn_facts advanced(struct gv_turn_facts turn, uint64_t now_ms)
{
    if (turn.outcome == NULL && now_ms > turn.noted_at_ms) {
        uint32_t passed_ms = (uint32_t)(now_ms - turn.noted_at_ms);
        turn.noted_at_ms = now_ms;
        turn.total_ms += passed_ms;
        turn.limit_ms += turn.is_at_limit ? passed_ms : 0;
        turn.queue_ms += turn.state == GV_SESSION_QUEUED && !turn.is_at_limit ? passed_ms : 0;
    }
    return turn;
}

/* What a reader has copied under the lock: each struct gv_turn_view is followed by its texts. */
struct copies {
    struct gv_buf bytes;
    uint64_t now_ms;
    bool has_failed;
};

static void copy_turn(struct copies *copies, const struct gv_logged_turn *logged,
                      struct gv_turn_sums sums)
{
    const struct gv_turn_view view = {.turn = advanced(logged->turn, copies->now_ms), .sums = sums};
    copies->has_failed =
        copies->has_failed ||
        gv_buf_append(&copies->bytes, gv_slice_of(&view, sizeof view)) != GV_OK ||
        gv_buf_append(&copies->bytes, gv_slice_of(logged->texts, logged->text_bytes)) != GV_OK;
}

/* The current turn is copied last. */
static void copy_session(struct copies *copies, const struct session *session, bool wants_all)
{
    struct gv_turn_sums sums = session->sums;
    struct gv_list *current = session->ended.prev;
    uint32_t least_ms = UINT32_MAX;
    for (struct gv_list *at = session->open.next; at != &session->open; at = at->next) {
        struct gv_turn_facts turn = advanced(turn_at(at)->turn, copies->now_ms);
        add_to_sums(&sums, &turn);
        if (turn.total_ms <= least_ms) {
            least_ms = turn.total_ms;
            current = at;
        }
    }
    const struct gv_list *const lists[] = {&session->ended, &session->open};
    for (size_t i = 0; wants_all && i < 2; i++) {
        for (struct gv_list *at = lists[i]->next; at != lists[i]; at = at->next) {
            if (at != current) {
                copy_turn(copies, turn_at(at), sums);
            }
        }
    }
    copy_turn(copies, turn_at(current), sums);
}

static void deliver(struct copies *copies, gv_turn_fn on_turn, void *owner)
{
    struct gv_slice bytes = gv_buf_slice(&copies->bytes);
    for (size_t at = 0; at < bytes.len && !copies->has_failed;) {
        struct gv_turn_view view;
        memcpy(&view, bytes.data + at, sizeof view);
        at += sizeof view;
        for (size_t i = 0; i < GV_TURN_TEXT_COUNT; i++) {
            view.texts[i] = (const char *)bytes.data + at;
            at += strlen(view.texts[i]) + 1;
        }
        on_turn(owner, &view);
    }
    gv_buf_clear(&copies->bytes);
}

enum gv_err gv_turn_log_each(struct gv_turn_log *log, uint32_t session, uint64_t now_ms,
                             gv_turn_fn on_turn, void *owner)
{
    if (log == NULL) {
        return GV_OK;
    }
    struct copies copies = {.now_ms = now_ms};
    bool is_one = session != 0;
    gv_buf_init(&copies.bytes, GV_MEM_GENERAL, UINT32_MAX);
    for (uint32_t i = 0; i < (is_one ? 1 : log->bucket_count); i++) {
        gv_mutex_lock(&log->lock);
        const struct session *at = is_one ? *slot_of(log, session) : log->buckets[i];
        for (; at != NULL; at = is_one ? NULL : at->next) {
            copy_session(&copies, at, is_one);
        }
        gv_mutex_unlock(&log->lock);
        deliver(&copies, on_turn, owner);
    }
    gv_buf_deinit(&copies.bytes);
    return copies.has_failed ? GV_ENOMEM : GV_OK;
}

enum gv_session_state gv_turn_session_state(const struct gv_turn_facts *turn, uint64_t now_ms)
{
    bool is_over = turn->outcome != NULL &&
                   now_ms > turn->noted_at_ms + (uint64_t)GV_SESSION_IDLE_MAX_S * 1000;
    return is_over ? GV_SESSION_ENDED : turn->state;
}

const char *gv_session_state_name(enum gv_session_state state)
{
    static const char *const names[] = {"running", "queued", "provider", "idle", "ended"};
    GV_ASSERT((unsigned)state <= GV_SESSION_ENDED);
    return names[state];
}
