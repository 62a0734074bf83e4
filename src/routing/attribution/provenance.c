/* provenance.c - finds where a prompt was seen before, and what its client has changed; see
 * attribution.h. */
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/trie_set/sightings.h"
#include "routing/attribution/eviction.h"

/* A mark that has not changed is published again after this time, so that it is not replaced as the
 * oldest entry, and reaches nodes that have joined since. */
#define MARK_REFRESH_S 60u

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

static bool has_failed(const struct tracing *tracing, const struct gv_worker *worker)
{
    const struct gv_provenance_query *query = tracing->query;
    return gv_worker_is_among(worker, query->excluded, query->excluded_count) ||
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
    } else if (has_failed(tracing, worker) ||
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

/* What a hash of the outline has led to. */
struct match {
    struct gv_sighting sighting;
    bool is_found;
};

static struct match find(const struct tracing *tracing, uint32_t hash)
{
    struct match match = {.is_found = false};
    match.is_found =
        hash != 0 && gv_sightings_find_mark(tracing->sightings, hash ^ tracing->query->tenant,
                                            tracing->leg->key, &match.sighting);
    return match;
}

static void add_mark(const struct tracing *tracing, uint32_t hash)
{
    struct gv_marks *marks = &tracing->reservation->provenance.marks;
    if (hash != 0) {
        marks->digests = tracing->leg->outline.digests;
        marks->list[marks->count++] = hash ^ tracing->query->tenant;
    }
}

/* A hash that stays the same from turn to turn is published only if that tells the other nodes
 * something new. */
static void renew(const struct tracing *tracing, uint32_t hash, struct match match)
{
    if (hash != 0 && (!match.is_found || match.sighting.digests != tracing->leg->outline.digests ||
                      match.sighting.stamp + MARK_REFRESH_S <
                          gv_stamp_from_wall_ms(tracing->reservation->wall_ms))) {
        add_mark(tracing, hash);
    }
}

/* The first section that ends behind `from_bytes`, and differs from the prompt of `match`. */
static enum gv_section first_difference(const struct gv_outline *outline, struct match match,
                                        uint32_t from_bytes)
{
    uint32_t differing = outline->digests ^ match.sighting.digests;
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

/* No worker was given the history of this later turn. Returns whether its session is known. */
static bool compare_with_session(struct tracing *tracing, struct match previous,
                                 struct match opening, struct match session)
{
    const struct gv_outline *outline = &tracing->leg->outline;
    struct match match = previous.is_found ? previous : find(tracing, outline->last);
    /* These messages were sent before. With the same start, that was a try which was refused. */
    if (!previous.is_found && match.is_found && match.sighting.digests == outline->digests) {
        return false;
    }
    match = match.is_found ? match : opening.is_found ? opening : session;
    if (!match.is_found) {
        return false;
    }
    if (!match.sighting.has_same_key && tracing->query->may_change_key) {
        set_seen(tracing, (struct gv_stretch){.cause = GV_PREFILL_LOAD}, outline->history_bytes);
        return true;
    }
    if (!match.sighting.has_same_key) {
        set_changed(tracing, GV_SECTION_OPTIONS,
                    outline->history_bytes); /* it names another model */
        return true;
    }
    (void)recall_at(tracing, match.sighting.worker, 0);
    /* One mark may be that of another session with the same message, so a section inside the known
     * prefix is blamed only if two agree. A client that alternates between two orders of its tools
     * has such a section. */
    bool is_sure = previous.is_found && opening.is_found &&
                   previous.sighting.digests == opening.sighting.digests;
    enum gv_section section = first_difference(outline, match, is_sure ? 0 : tracing->known_bytes);
    uint32_t departure = tracing->known_bytes + tracing->error_bytes; /* at the latest */
    bool is_in_history =
        departure > outline->ends[GV_SECTION_SYSTEM] && departure <= outline->history_bytes;
    if (section != GV_SECTION_MESSAGES || is_in_history) {
        set_changed(tracing, section, outline->history_bytes);
    }
    return true;
}

/* Returns whether the start of the prompt needs no further look. */
static bool trace_later_turn(struct tracing *tracing)
{
    const struct gv_outline *outline = &tracing->leg->outline;
    struct match previous = find(tracing, outline->previous);
    struct match opening = find(tracing, outline->opening);
    /* A dialog of examples has an opening too, but no request has ever ended within it. */
    if (previous.is_found || opening.is_found) {
        renew(tracing, outline->opening, opening);
    }
    struct match session = find(tracing, tracing->query->session);
    renew(tracing, tracing->query->session, session);
    return outline->history_bytes < tracing->known_bytes + tracing->placement->block_bytes ||
           compare_with_session(tracing, previous, opening, session);
}

/* A prompt without answers, in a session that had some, has replaced its history by a summary. With
 * other tools or another system prompt it is rather a side question, such as for a title. */
static bool trace_first_turn(const struct tracing *tracing)
{
    struct match session = find(tracing, tracing->query->session);
    if (!session.is_found || session.sighting.digests != tracing->leg->outline.digests) {
        return false;
    }
    /* A history is replaced only once. The inverted hash tells all nodes that this has happened. */
    struct match replaced = find(tracing, ~tracing->query->session);
    if (replaced.is_found && replaced.sighting.stamp >= session.sighting.stamp) {
        return false;
    }
    add_mark(tracing, ~tracing->query->session);
    set_changed(tracing, GV_SECTION_MESSAGES, (uint32_t)tracing->plan->text_bytes);
    return true;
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
    struct match head = find(tracing, outline->head);
    renew(tracing, outline->head, head);
    if (head.is_found && head.sighting.has_same_key) {
        (void)recall_at(tracing, head.sighting.worker, 0);
        enum gv_section section = first_difference(outline, head, tracing->known_bytes);
        if (section == GV_SECTION_TOOLS || section == GV_SECTION_SYSTEM) {
            bool is_repeated = find(tracing, outline->last).is_found;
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
    /* For short single questions, a mark would add an eighth to the gossip. A session that begins
     * like one is recognised a turn later. */
    if (leg->outline.history_bytes > 0 || leg->count >= GV_SIGHTINGS_STEP_BLOCKS) {
        add_mark(&tracing, leg->outline.last);
    }
    bool is_explained =
        leg->outline.history_bytes > 0 ? trace_later_turn(&tracing) : trace_first_turn(&tracing);
    if (!is_explained) {
        trace_head(&tracing);
    }
}
