/*
 * manual - sticky sessions: a routing key stays with the worker that it was first assigned to.
 *
 * An entry per key stores up to two workers in order of preference, and the first eligible one gets
 * the request. So if a worker is unavailable its keys move to their second worker, and return when
 * it is back. If neither is eligible a new worker is assigned (enum gv_assignment) and replaces the
 * older of the two. Requests without a key are assigned one by one, and nothing is stored.
 *
 * Nodes share assignments through the tries: the caller records each decision under a fingerprint
 * that is derived from the key (gv_policy_key_entry()), and a node that does not know a key looks
 * there before it assigns a worker. The fingerprint changes every quarter of manual_idle_ms, and
 * those of the last five quarters are looked up. So all nodes forget a key after it was unused for
 * between one and one and a quarter manual_idle_ms.
 *
 * The table is an LRU cache with a time to live: a key expires after manual_idle_ms without use,
 * and with manual_key_max keys the least recently used one is evicted. It stores a 64-bit hash of
 * each key, never the key. The table is allocated when the policy is created. Each pool has its own
 * instance, so the prefill and the decode worker of a key are independent.
 */
#include "grapevine/base/assert.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/map.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/fingerprint.h"
#include "routing/policy/policy_internal.h"

#define NONE              UINT32_MAX
#define QUARTERS          4
#define EXPIRE_PER_LOOKUP 4 /* a lookup adds at most one key, so expired keys never pile up */

/* An assigned worker. The index of a worker that has gone may belong to another one later, which
 * the hash of the URL tells apart. */
struct assigned {
    uint32_t index; /* NONE: nobody */
    uint32_t url_hash;
};

/* A routing key. Indexes of other entries stand for pointers; NONE is the null pointer. */
struct entry {
    uint64_t key; /* its hash */
    uint64_t used_at_ms;
    struct assigned workers[2]; /* in order of preference */
    uint32_t current;           /* the worker that had the last request; counted in key_counts */
    uint32_t next;              /* in the same hash bucket, or in the free list */
    uint32_t older;             /* neighbours in the LRU list */
    uint32_t newer;
};

struct state {
    struct gv_mutex lock;
    struct entry *entries; /* owned; entry_count */
    uint32_t *buckets;     /* owned; the first entry by hash; bucket_count, a power of two */
    uint32_t *key_counts;  /* owned; by worker index, the keys whose current worker it is */
    uint32_t entry_count;
    uint32_t bucket_count;
    uint32_t worker_count; /* elements of key_counts; above all indexes in entries */
    uint32_t first_free;
    uint32_t used_count;   /* entries from here on were never used, so take no physical memory */
    uint32_t policy_count; /* policies that share this state */
    uint32_t oldest;       /* the ends of the LRU list */
    uint32_t newest;
    uint64_t secret[2]; /* seeds the hash table, so that clients can not aim at one bucket */
    bool has_secret;    /* it is taken from the random bits of the first request */
};

/* ---- the LRU list ---- */

static void unlink_entry(struct state *state, uint32_t at)
{
    struct entry *entry = &state->entries[at];
    *(entry->older == NONE ? &state->oldest : &state->entries[entry->older].newer) = entry->newer;
    *(entry->newer == NONE ? &state->newest : &state->entries[entry->newer].older) = entry->older;
}

static void link_newest(struct state *state, uint32_t at)
{
    struct entry *entry = &state->entries[at];
    entry->older = state->newest;
    entry->newer = NONE;
    *(state->newest == NONE ? &state->oldest : &state->entries[state->newest].newer) = at;
    state->newest = at;
}

/* ---- the hash table ---- */

static uint32_t *bucket_of(struct state *state, uint64_t key)
{
    uint64_t hash = gv_siphash(state->secret, gv_slice_of(&key, sizeof key));
    return &state->buckets[hash & (state->bucket_count - 1)];
}

static void set_current(struct state *state, struct entry *entry, uint32_t worker)
{
    if (entry->current != NONE) {
        GV_ASSERT(state->key_counts[entry->current] > 0);
        state->key_counts[entry->current] -= 1;
    }
    entry->current = worker;
    if (worker != NONE) {
        GV_ASSERT(worker < state->worker_count);
        state->key_counts[worker] += 1;
    }
}

static void evict(struct state *state, uint32_t at)
{
    GV_ASSERT(at != NONE);
    struct entry *entry = &state->entries[at];
    uint32_t *link = bucket_of(state, entry->key);
    while (*link != at) {
        GV_ASSERT(*link != NONE);
        link = &state->entries[*link].next;
    }
    *link = entry->next;
    unlink_entry(state, at);
    set_current(state, entry, NONE);
    entry->next = state->first_free;
    state->first_free = at;
}

static bool is_expired(const struct gv_policy *policy, const struct entry *entry, uint64_t now_ms)
{
    return now_ms > entry->used_at_ms &&
           now_ms - entry->used_at_ms > policy->options.manual_idle_ms;
}

static struct entry *find(struct state *state, uint64_t key)
{
    for (uint32_t at = *bucket_of(state, key); at != NONE; at = state->entries[at].next) {
        if (state->entries[at].key == key) {
            return &state->entries[at];
        }
    }
    return NULL;
}

/* Add an entry for a key that has none. If the table is full the oldest entry is evicted. */
static struct entry *add(struct state *state, uint64_t key)
{
    if (state->first_free == NONE && state->used_count < state->entry_count) {
        state->first_free = state->used_count++;
        state->entries[state->first_free].next = NONE;
    } else if (state->first_free == NONE) {
        evict(state, state->oldest);
    }
    uint32_t at = state->first_free;
    struct entry *entry = &state->entries[at];
    uint32_t *bucket = bucket_of(state, key);
    state->first_free = entry->next;
    *entry = (struct entry){
        .key = key, .workers = {{NONE, 0}, {NONE, 0}}, .current = NONE, .next = *bucket};
    *bucket = at;
    link_newest(state, at);
    return entry;
}

static void mark_used(struct state *state, struct entry *entry, uint32_t worker, uint64_t now_ms)
{
    uint32_t at = (uint32_t)(entry - state->entries);
    unlink_entry(state, at);
    link_newest(state, at);
    entry->used_at_ms = now_ms > entry->used_at_ms ? now_ms : entry->used_at_ms;
    set_current(state, entry, worker);
}

/* Store a newly assigned worker. If there are two already, the first one is dropped. */
static void add_worker(struct entry *entry, const struct gv_worker *worker)
{
    struct assigned added = {.index = worker->index, .url_hash = worker->url_hash};
    if (entry->workers[0].index == NONE) {
        entry->workers[0] = added;
        return;
    }
    if (entry->workers[1].index != NONE) {
        entry->workers[0] = entry->workers[1];
    }
    entry->workers[1] = added;
}

/* Make key_counts large enough for all eligible workers. false: out of memory. */
static bool reserve_counts(struct state *state, const struct gv_policy_request *request,
                           const struct gv_policy_facts *facts)
{
    uint32_t needed = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        uint32_t index = facts->index[i];
        needed = index >= needed ? index + 1 : needed;
    }
    if (needed <= state->worker_count) {
        return true;
    }
    needed = needed < 2 * state->worker_count ? 2 * state->worker_count : needed;
    uint32_t *counts =
        gv_mem_resize(GV_MEM_GENERAL, state->key_counts, needed * sizeof *state->key_counts);
    if (counts == NULL) {
        return false;
    }
    memset(counts + state->worker_count, 0, (needed - state->worker_count) * sizeof *counts);
    state->key_counts = counts;
    state->worker_count = needed;
    return true;
}

/* ---- assignments of this node ---- */

static uint32_t place_of(const struct gv_policy_request *request,
                         const struct gv_policy_facts *facts, struct assigned worker)
{
    for (uint32_t i = 0; worker.index != NONE && i < request->eligible_count; i++) {
        if (facts->index[i] == worker.index && request->eligible[i]->url_hash == worker.url_hash) {
            return i;
        }
    }
    return GV_POLICY_NONE;
}

static uint32_t find_stored(const struct entry *entry, const struct gv_policy_request *request,
                            const struct gv_policy_facts *facts)
{
    uint32_t place = place_of(request, facts, entry->workers[0]);
    return place != GV_POLICY_NONE ? place : place_of(request, facts, entry->workers[1]);
}

/* ---- assignments of all nodes ---- */

static uint64_t quarter_at(const struct gv_policy *policy, uint64_t wall_ms)
{
    uint64_t length_ms = policy->options.manual_idle_ms / QUARTERS;
    return wall_ms / (length_ms > 0 ? length_ms : 1);
}

/* The fingerprint of a key in a quarter. Fingerprints of prompts depend on the cluster's secret and
 * this one does not, so nobody can write a prompt that collides with it. */
static uint64_t fingerprint_of(uint64_t routing_key, uint64_t quarter)
{
    uint64_t seed = routing_key + quarter * UINT64_C(0x9E3779B97F4A7C15); /* the golden ratio */
    uint64_t fingerprint = gv_fingerprint_rendezvous(seed, gv_slice_text("routing key"));
    return fingerprint != 0 ? fingerprint : 1;
}

bool gv_policy_key_entry(const struct gv_policy *policy, uint64_t routing_key, uint64_t wall_ms,
                         uint64_t *fingerprint)
{
    if (policy->row != &gv_policy_manual || routing_key == 0) {
        return false;
    }
    *fingerprint = fingerprint_of(routing_key, quarter_at(policy, wall_ms));
    return true;
}

/*
 * Find the worker to which any node assigned the key last. There can be two: two nodes assigned the
 * key at the same moment, or the first worker was unavailable for a while. Then all nodes choose
 * the one with the higher rendezvous weight.
 */
static uint32_t find_shared(const struct gv_policy *policy, const struct gv_policy_request *request,
                            const struct gv_policy_facts *facts)
{
    uint32_t *depths = facts->scratch[0]; /* 1 for the workers that have the key, else 0 */
    uint32_t best = GV_POLICY_NONE;
    if (request->wall_ms == 0 || request->key == NULL) {
        return best;
    }
    uint64_t now = quarter_at(policy, request->wall_ms);
    for (uint64_t back = 0; back <= QUARTERS && back <= now && best == GV_POLICY_NONE; back++) {
        uint64_t fingerprint = fingerprint_of(request->routing_key, now - back);
        uint64_t best_weight = 0;
        gv_tries_match(policy->tries, request->key, &fingerprint, 1, facts->index,
                       request->eligible_count, depths);
        for (uint32_t i = 0; i < request->eligible_count; i++) {
            if (depths[i] == 0) {
                continue;
            }
            uint64_t weight = gv_policy_weight(request, i, request->routing_key);
            if (best == GV_POLICY_NONE || weight > best_weight) {
                best = i;
                best_weight = weight;
            }
        }
    }
    return best;
}

/* ---- new assignments ---- */

/* What the assignment mode minimises. */
static uint32_t measure_of(const struct gv_policy *policy, const struct gv_policy_facts *facts,
                           uint32_t place)
{
    const struct state *state = policy->state;
    switch (policy->options.assignment) {
    case GV_ASSIGN_MIN_LOAD:
        return facts->load[place];
    case GV_ASSIGN_MIN_GROUP:
        return state->key_counts[facts->index[place]];
    case GV_ASSIGN_RANDOM:
    case GV_ASSIGN_COUNT:
        break;
    }
    return 0;
}

/* Choose a worker for a new key. Among equals the hash of the key decides, so nodes agree.
 * Overloaded workers get no new keys, but keep those that they have. */
static uint32_t assign(const struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts)
{
    uint64_t seed = request->routing_key != 0 ? request->routing_key : request->random;
    uint32_t best = GV_POLICY_NONE;
    uint32_t best_measure = 0;
    uint64_t best_weight = 0;
    uint64_t load_limit; /* the highest load if loads are even */
    (void)gv_policy_is_uneven(policy, request, facts, &load_limit);
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        if (!gv_policy_has_room(facts, i, load_limit)) {
            continue;
        }
        uint32_t measure = measure_of(policy, facts, i);
        if (best != GV_POLICY_NONE && measure > best_measure) {
            continue;
        }
        uint64_t weight = gv_policy_weight(request, i, seed);
        if (best == GV_POLICY_NONE || measure < best_measure ||
            (measure == best_measure && weight > best_weight)) {
            best = i;
            best_measure = measure;
            best_weight = weight;
        }
    }
    return best;
}

/* ---- the choice ---- */

static void expire_some(struct gv_policy *policy, const struct gv_policy_request *request)
{
    struct state *state = policy->state;
    for (int i = 0; i < EXPIRE_PER_LOOKUP && state->oldest != NONE &&
                    is_expired(policy, &state->entries[state->oldest], request->now_ms);
         i++) {
        evict(state, state->oldest);
    }
}

static uint32_t choose_by_key(struct gv_policy *policy, const struct gv_policy_request *request,
                              const struct gv_policy_facts *facts)
{
    struct state *state = policy->state;
    if (!state->has_secret) {
        state->has_secret = true;
        state->secret[0] = request->random;
        state->secret[1] = request->random ^ request->routing_key;
    }
    if (!request->dry) {
        expire_some(policy, request);
    }
    struct entry *entry = find(state, request->routing_key);
    bool expired = entry != NULL && is_expired(policy, entry, request->now_ms);
    uint32_t place =
        entry != NULL && !expired ? find_stored(entry, request, facts) : GV_POLICY_NONE;
    bool is_new = place == GV_POLICY_NONE;
    if (is_new) {
        place = find_shared(policy, request, facts);
        place = place != GV_POLICY_NONE ? place : assign(policy, request, facts);
    }
    if (request->dry) {
        return place;
    }
    const struct gv_worker *worker = request->eligible[place];
    if (entry == NULL) {
        entry = add(state, request->routing_key);
    }
    if (expired) {
        entry->workers[0].index = NONE;
        entry->workers[1].index = NONE;
    }
    if (is_new) {
        add_worker(entry, worker);
    }
    mark_used(state, entry, worker->index, request->now_ms);
    return place;
}

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    struct state *state = policy->state;
    uint32_t place;
    gv_mutex_lock(&state->lock);
    if (!reserve_counts(state, request, facts)) {
        /* Out of memory: the assignment can not be stored, so it follows from a hash. */
        uint64_t seed = request->routing_key != 0 ? request->routing_key : request->random;
        place = gv_policy_rendezvous(policy, request, facts, seed);
        *rule = GV_RULE_HASH;
    } else if (request->routing_key != 0) {
        place = choose_by_key(policy, request, facts);
        *rule = GV_RULE_STICKY;
    } else {
        place = assign(policy, request, facts);
        *rule = GV_RULE_CHANCE;
    }
    gv_mutex_unlock(&state->lock);
    return place;
}

void gv_policy_forget_key(struct gv_policy *policy, uint64_t routing_key)
{
    if (!gv_policy_stores_keys(policy)) {
        return;
    }
    struct state *state = policy->state;
    gv_mutex_lock(&state->lock);
    const struct entry *entry = find(state, routing_key);
    if (entry != NULL) {
        evict(state, (uint32_t)(entry - state->entries));
    }
    gv_mutex_unlock(&state->lock);
}

bool gv_policy_stores_keys(const struct gv_policy *policy)
{
    return policy != NULL && policy->row == &gv_policy_manual;
}

/* ---- creation ---- */

static void deinit(struct gv_policy *policy)
{
    struct state *state = policy->state;
    state->policy_count -= 1;
    if (state->policy_count > 0) {
        return;
    }
    gv_mutex_deinit(&state->lock);
    gv_mem_free(GV_MEM_GENERAL, state->key_counts);
    gv_mem_free(GV_MEM_GENERAL, state->buckets);
    gv_mem_free(GV_MEM_GENERAL, state->entries);
    gv_mem_free(GV_MEM_GENERAL, state);
}

static enum gv_err init(struct gv_policy *policy)
{
    struct state *state = gv_mem_new(GV_MEM_GENERAL, sizeof *state);
    if (state == NULL) {
        return GV_ENOMEM;
    }
    gv_mutex_init(&state->lock);
    state->entry_count = policy->options.manual_key_max > 0 ? policy->options.manual_key_max : 1;
    state->bucket_count = 1;
    while (state->bucket_count < state->entry_count && state->bucket_count < UINT32_MAX / 2) {
        state->bucket_count *= 2;
    }
    state->policy_count = 1;
    policy->state = state;
    state->entries = gv_mem_new(GV_MEM_GENERAL, state->entry_count * sizeof *state->entries);
    state->buckets = gv_mem_new(GV_MEM_GENERAL, state->bucket_count * sizeof *state->buckets);
    if (state->entries == NULL || state->buckets == NULL) {
        deinit(policy);
        return GV_ENOMEM;
    }
    for (uint32_t i = 0; i < state->bucket_count; i++) {
        state->buckets[i] = NONE;
    }
    state->first_free = NONE;
    state->oldest = NONE;
    state->newest = NONE;
    return GV_OK;
}

bool gv_policy_share_keys(struct gv_policy *policy, struct gv_policy *earlier)
{
    if (policy->row != &gv_policy_manual || earlier->row != &gv_policy_manual) {
        return false;
    }
    deinit(policy);
    struct state *state = earlier->state;
    state->policy_count += 1;
    policy->state = state;
    return true;
}

const struct gv_policy_row gv_policy_manual = {
    .name = "manual",
    .uses_prefix = true, /* not for the choice, but to predict cached tokens */
    .uses_trie = true,
    .is_always_asked = true,
    .sees_overloaded = true, /* a key stays with its worker even then */
    .init = init,
    .deinit = deinit,
    .choose = choose,
};
