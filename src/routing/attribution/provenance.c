/* provenance.c - finds where a prompt was seen before, and what its client has changed; see
 * attribution.h. */
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/sessions/sessions.h"
#include "grapevine/routing/trie_set/sightings.h"
#include "routing/attribution/eviction.h"

struct tracing {
    const struct gv_placement *placement; /* all pointers are borrowed */
    const struct gv_plan *plan;
    const struct gv_plan_leg *leg;
    const struct gv_provenance_query *query;
    const struct gv_sightings *sightings;
    struct gv_reservation *reservation;
    uint32_t known_bytes; /* the longest prefix that any worker is known to have been given */
    uint32_t error_bytes; /* the true one may be longer by so much */
};

/* ---- who had the prefix? ---- */

/* `index` is that of the worker or of one of its ranks, which may have failed alone. */
static bool has_failed(const struct tracing *tracing, const struct gv_worker *worker,
                       uint32_t index)
{
    const struct gv_provenance_query *query = tracing->query;
    const struct gv_worker *rank = gv_worker_find_rank(worker, index);
    return gv_worker_is_among(rank != NULL ? rank : worker, query->excluded,
                              query->excluded_count) ||
           (rank != NULL && gv_outlier_get(tracing->placement->load, index).is_ejected) ||
           worker->state != GV_WORKER_READY ||
           gv_breakers_state(tracing->placement->breakers, worker->index) != GV_BREAKER_CLOSED;
}

/* Why is a prefix of no use that worker `index` has last used at `stamp`? */
static struct gv_stretch explain(const struct tracing *tracing, uint32_t index, uint32_t stamp,
                                 uint64_t distance_blocks)
{
    const struct gv_reservation *reservation = tracing->reservation;
    const struct gv_worker *worker = gv_registry_find_index(tracing->query->view, index);
    struct gv_stretch evicted =
        gv_eviction_stretch(tracing->placement, reservation, index, stamp, distance_blocks);
    enum gv_prefill_cause cause = GV_PREFILL_LOAD;
    if (evicted.distance > 1) {
        return evicted;
    }
    if (worker == NULL || worker->state == GV_WORKER_DRAINING) {
        cause = GV_PREFILL_DRAIN;
    } else if (has_failed(tracing, worker, index) ||
               stamp <= gv_tries_emptied_at(tracing->placement->tries, index)) {
        cause = GV_PREFILL_FAILURE;
    } else if (index == reservation->decision.worker) {
        return evicted;
    }
    return (struct gv_stretch){.cause = cause};
}

static uint32_t bytes_of(const struct tracing *tracing, uint64_t blocks)
{
    uint64_t bytes = blocks * tracing->placement->block_bytes;
    return (uint32_t)(bytes < tracing->plan->text_bytes ? bytes : tracing->plan->text_bytes);
}

/* A worker that had the whole history also had its own answer to it, unless it only prefills. */
static void set_seen(struct tracing *tracing, struct gv_stretch stretch, uint32_t end_bytes)
{
    const struct gv_plan *plan = tracing->plan;
    if (end_bytes > tracing->known_bytes) {
        if (end_bytes == tracing->leg->outline.history_bytes && plan->leg_count == 1 &&
            plan->answered_bytes > end_bytes) {
            end_bytes = (uint32_t)plan->answered_bytes;
        }
        stretch.end_bytes = end_bytes;
        tracing->reservation->provenance.seen = stretch;
        tracing->known_bytes = end_bytes;
    }
}

/* Take what the tries know of `worker`, which is exact, if it is at least `bytes` of the prompt. */
static bool recall_at(struct tracing *tracing, uint32_t worker, uint32_t bytes)
{
    const struct gv_plan_leg *leg = tracing->leg;
    struct gv_tries_recall recall;
    if (!gv_tries_recall(tracing->placement->tries, leg->key, leg->chain, leg->count, worker,
                         &recall) ||
        recall.upto < bytes / tracing->placement->block_bytes) {
        return false;
    }
    uint32_t recalled_bytes = bytes_of(tracing, recall.upto);
    set_seen(tracing, explain(tracing, worker, recall.stamp, gv_eviction_distance(&recall)),
             recalled_bytes > bytes ? recalled_bytes : bytes);
    return true;
}

/* Did a worker compute the prefix of `bytes` that has this fingerprint? */
static bool try_prefix(struct tracing *tracing, uint64_t fingerprint, uint32_t bytes)
{
    struct gv_tries *tries = tracing->placement->tries;
    uint32_t block_bytes = tracing->placement->block_bytes;
    struct gv_sighting sighting;
    if (!gv_sightings_find_prefix(tracing->sightings, fingerprint, &sighting)) {
        return false;
    }
    if (recall_at(tracing, sighting.worker, bytes)) {
        return true;
    }
    if (sighting.stamp > gv_tries_watermark(tries, tracing->leg->key, sighting.worker)) {
        return false; /* the tries lack it because it was withdrawn */
    }
    /* The blocks that were added since leave out those that were used again. But unless the worker
     * was emptied, the prefix was evicted, and all that the tries still have is newer. */
    uint64_t distance = (uint64_t)sighting.newer_blocks + bytes / block_bytes;
    if (sighting.stamp > gv_tries_emptied_at(tries, sighting.worker)) {
        uint64_t live = gv_tries_live_blocks(tries, tracing->leg->key, sighting.worker);
        uint64_t capacity = gv_tries_worker_capacity(tries, sighting.worker);
        uint64_t least = (live > capacity ? live : capacity) + bytes / block_bytes;
        distance = distance > least ? distance : least;
    }
    set_seen(tracing, explain(tracing, sighting.worker, sighting.stamp, distance), bytes);
    tracing->error_bytes = GV_SIGHTINGS_STEP_BLOCKS * block_bytes;
    return true;
}

/* Try the sampled prefixes from the longest down, and between them the history. */
static void find_longest_prefix(struct tracing *tracing)
{
    const struct gv_plan_leg *leg = tracing->leg;
    const struct gv_outline *outline = &leg->outline;
    bool lacks_history = outline->history_bytes >= tracing->known_bytes + tracing->error_bytes;
    gv_sightings_prefetch(tracing->sightings, leg->chain, tracing->reservation->decision.depth,
                          leg->count);
    for (uint32_t blocks = leg->count;; blocks = gv_sightings_sample_below(blocks)) {
        uint32_t bytes = bytes_of(tracing, blocks);
        if (lacks_history && bytes <= outline->history_bytes) {
            lacks_history = false;
            if (try_prefix(tracing, outline->history_fingerprint, outline->history_bytes)) {
                return;
            }
        }
        if (bytes <= tracing->known_bytes || try_prefix(tracing, leg->chain[blocks - 1], bytes)) {
            return;
        }
    }
}

/* ---- what has the client changed? ---- */

static bool find_mark(const struct tracing *tracing, uint32_t hash, struct gv_sighting *found)
{
    return hash != 0 &&
           gv_sightings_find_mark(tracing->sightings, hash ^ tracing->plan->session.sender.tenant,
                                  tracing->leg->key, found);
}

static void add_mark(const struct tracing *tracing, uint32_t hash)
{
    struct gv_marks *marks = &tracing->reservation->provenance.marks;
    if (hash != 0) {
        marks->digests = tracing->leg->outline.digests;
        marks->list[marks->count++] = hash ^ tracing->plan->session.sender.tenant;
    }
}

/* The first section that ends behind `from_bytes`, and differs from a prompt with `digests`. */
static enum gv_section first_difference(const struct gv_outline *outline, uint32_t digests,
                                        uint32_t from_bytes)
{
    uint32_t differing = digests != 0 ? outline->digests ^ digests : 0;
    uint32_t section = 0;
    while (section < GV_SECTION_MESSAGES &&
           ((differing >> 8 * section & 0xff) == 0 || outline->ends[section] < from_bytes)) {
        section += 1;
    }
    return (enum gv_section)section;
}

static void set_changed(const struct tracing *tracing, enum gv_section section, uint32_t end_bytes)
{
    tracing->reservation->provenance.changed =
        (struct gv_stretch){.end_bytes = end_bytes, .cause = gv_prefill_cause_of(section)};
}

/* The client has sent the first `resent_bytes` before, as the prompt `earlier`, but no worker was
 * given them in this form. */
static void compare(struct tracing *tracing, struct gv_sighting earlier, uint32_t resent_bytes)
{
    const struct gv_outline *outline = &tracing->leg->outline;
    if (!earlier.has_same_key && tracing->query->may_change_key) {
        set_seen(tracing, (struct gv_stretch){.cause = GV_PREFILL_LOAD}, resent_bytes);
        return;
    }
    if (!earlier.has_same_key) {
        set_changed(tracing, GV_SECTION_OPTIONS, resent_bytes); /* it names another model */
        return;
    }
    (void)recall_at(tracing, earlier.worker, 0);
    /* A section inside the known prefix is blamed only within a session. A client that alternates
     * between two orders of its tools has such a section. */
    enum gv_section section = first_difference(
        outline, earlier.digests, tracing->plan->session.turns > 0 ? 0 : tracing->known_bytes);
    uint32_t departure = tracing->known_bytes + tracing->error_bytes; /* at the latest */
    bool is_in_history = departure > outline->ends[GV_SECTION_SYSTEM] && departure <= resent_bytes;
    if (section != GV_SECTION_MESSAGES || is_in_history) {
        set_changed(tracing, section, resent_bytes);
    }
}

/* How much of the prompt stands for text that the session has sent before. A summary does as a
 * whole. So does a long text that has left the end of the history, if the newest message is long
 * too. */
static uint32_t resent_bytes_of(const struct tracing *tracing)
{
    const struct gv_session *session = &tracing->plan->session;
    uint32_t history_bytes = tracing->leg->outline.history_bytes;
    uint32_t before_bytes = bytes_of(tracing, session->blocks);
    if (history_bytes == 0 && session->link == GV_LINK_REPLACES && session->sender.is_header) {
        return (uint32_t)tracing->plan->text_bytes;
    }
    uint32_t long_bytes = GV_OUTLINE_LONG_BLOCKS * tracing->placement->block_bytes;
    bool has_moved = session->link == GV_LINK_EDITS && before_bytes >= history_bytes + long_bytes &&
                     history_bytes < tracing->known_bytes + long_bytes;
    return has_moved ? before_bytes : history_bytes;
}

/* Returns whether the start of the prompt needs no further look. */
static bool trace_history(struct tracing *tracing)
{
    const struct gv_session *session = &tracing->plan->session;
    const struct gv_outline *outline = &tracing->leg->outline;
    uint32_t resent_bytes = resent_bytes_of(tracing);
    if (resent_bytes < tracing->known_bytes + tracing->placement->block_bytes) {
        return resent_bytes > 0;
    }
    struct gv_sighting earlier = {.worker = session->worker,
                                  .digests = session->digests,
                                  .has_same_key = gv_session_was_at(session, tracing->leg)};
    bool is_next_turn = session->turns > 0 && session->link != GV_LINK_REPEATS &&
                        (session->link != GV_LINK_REPLACES || session->sender.is_header);
    /* Otherwise the same messages may have been sent behind another start. */
    if (is_next_turn ||
        (find_mark(tracing, outline->last, &earlier) && earlier.digests != outline->digests)) {
        compare(tracing, earlier, resent_bytes);
        return true;
    }
    return false;
}

/* Requests that belong to no session still share their tools and system prompt, unless these carry
 * something like the time. Another salt or other options rather mean another user. */
static void trace_head(struct tracing *tracing)
{
    const struct gv_outline *outline = &tracing->leg->outline;
    uint32_t head_bytes = outline->ends[GV_SECTION_SYSTEM];
    if (head_bytes < tracing->known_bytes + tracing->placement->block_bytes) {
        return;
    }
    struct gv_sighting head;
    bool is_found = find_mark(tracing, outline->head, &head);
    if (!is_found || head.digests != outline->digests ||
        head.stamp + GV_MARKS_REFRESH_S < gv_stamp_from_wall_ms(tracing->reservation->wall_ms)) {
        add_mark(tracing, outline->head);
    }
    if (is_found && head.has_same_key) {
        (void)recall_at(tracing, head.worker, 0);
        enum gv_section section = first_difference(outline, head.digests, tracing->known_bytes);
        if (section == GV_SECTION_TOOLS || section == GV_SECTION_SYSTEM) {
            bool is_repeated = find_mark(tracing, outline->last, &head);
            set_changed(tracing, section,
                        is_repeated ? (uint32_t)tracing->plan->text_bytes : head_bytes);
        }
    }
}

/* ---- what did a wait cost? ---- */

/* The blocks that wait for each worker. Waiting requests are taken to be as large as running ones.
 */
static double waiting_blocks(const struct gv_placement *placement,
                             const struct gv_placement_query *query,
                             const struct gv_decision *decision)
{
    struct gv_queues *queues = query->queue_status.queues;
    struct gv_queue_view queue;
    double count = 0;
    if (queues != NULL &&
        gv_queues_view(queues, query->plan->legs[0].key, query->wall_ms, &queue)) {
        for (uint32_t i = 0; i < GV_PRIORITY_COUNT; i++) {
            count += queue.all[i];
        }
    }
    struct gv_load load = gv_load_get(placement->load, decision->worker);
    double blocks = (double)(load.own_kv_bytes + load.remote_kv_bytes) / placement->block_bytes +
                    decision->hold.history.blocks;
    return count / fmax(decision->eligible_count, 1) * blocks / (decision->load + 1);
}

void gv_provenance_note_hold(const struct gv_placement *placement,
                             const struct gv_placement_query *query,
                             const struct gv_decision *decision, struct gv_first_hold *first_hold)
{
    const struct gv_session_history *history = &decision->hold.history;
    if (!first_hold->is_held && history->blocks > 0) {
        double distance = (double)gv_eviction_distance(&history->recall);
        double capacity = (double)gv_tries_worker_capacity(placement->tries, history->worker) + 1;
        /* Engines evict a prompt from its end. */
        uint32_t lost = (uint32_t)fmin(fmax(distance - capacity, 0), history->blocks);
        first_hold->cached_bytes =
            lost > 0 ? (history->recall.upto - lost) * placement->block_bytes : UINT32_MAX;
        first_hold->distance =
            (float)((distance + waiting_blocks(placement, query, decision)) / capacity);
    }
    first_hold->is_held = true;
}

/* ---- the whole ---- */

void gv_provenance_trace(const struct gv_placement *placement, const struct gv_plan *plan,
                         const struct gv_provenance_query *query,
                         struct gv_reservation *reservation)
{
    const struct gv_plan_leg *leg = &plan->legs[0];
    struct tracing tracing = {.placement = placement,
                              .plan = plan,
                              .leg = leg,
                              .query = query,
                              .sightings = gv_tries_sightings(placement->tries),
                              .reservation = reservation,
                              .known_bytes = (uint32_t)reservation->decision.held_bytes,
                              .error_bytes = placement->block_bytes};
    reservation->provenance = (struct gv_provenance){.first_hold = query->first_hold};
    if (tracing.sightings == NULL || !plan->records || leg->count < GV_SIGHTINGS_MIN_BLOCKS) {
        return;
    }
    find_longest_prefix(&tracing);
    if (leg->count == GV_FINGERPRINTS_MAX) {
        return; /* the history may lie behind the blocks that are known */
    }
    if (gv_plan_has_marks(plan)) {
        add_mark(&tracing, leg->outline.last);
    }
    if (!trace_history(&tracing)) {
        trace_head(&tracing);
    }
}
