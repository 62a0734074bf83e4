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
 * each key, never the key. Each pool has its own instance, so the prefill and the decode worker
 * of a key are independent.
 */
#include "grapevine/base/list.h"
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

struct entry {
    struct gv_list link;
    uint64_t key; /* the hash of the routing key */
    uint64_t used_at_ms;
    struct assigned workers[2]; /* in order of preference */
    uint32_t current;           /* the worker that had the last request; counted in key_counts */
};

struct state {
    struct gv_mutex lock;
    struct gv_map entries; /* by key, owned; zeroed until a request brings a seed for its hash */
    struct gv_list by_use; /* the entries, the least recently used first */
    uint32_t policy_count; /* policies that share this state */
    uint32_t key_counts[GV_WORKERS_MAX]; /* the keys whose current worker has this index */
};

/* ---- the table ---- */

static struct entry *find(const struct state *state, uint64_t key)
{
    return gv_map_find(&state->entries, gv_slice_of(&key, sizeof key));
}

static struct entry *oldest(const struct state *state)
{
    return GV_CONTAINER(state->by_use.next, struct entry, link);
}

static void evict(struct state *state, struct entry *entry)
{
    state->key_counts[entry->current] -= 1;
    gv_list_remove(&entry->link);
    gv_mem_free(GV_MEM_GENERAL,
                gv_map_take(&state->entries, gv_slice_of(&entry->key, sizeof entry->key)));
}

static bool is_expired(const struct gv_policy *policy, const struct entry *entry, uint64_t now_ms)
{
    return now_ms > entry->used_at_ms &&
           now_ms - entry->used_at_ms > policy->options.manual_idle_ms;
}

/* Add an entry for a key that has none, in place of the oldest if the table is full. Without memory
 * this returns NULL, and only the tries remember the key. */
static struct entry *add(const struct gv_policy *policy, const struct gv_policy_request *request)
{
    struct state *state = policy->state;
    if (state->entries.max_count == 0) {
        const uint64_t secret[2] = {request->random, request->random ^ request->routing_key};
        uint32_t most = policy->options.manual_key_max;
        gv_map_init(&state->entries, GV_MEM_GENERAL, most > 0 ? most : 1, secret);
    } else if (state->entries.count == state->entries.max_count) {
        evict(state, oldest(state));
    }
    struct entry *entry = gv_mem_new(GV_MEM_GENERAL, sizeof *entry);
    struct gv_slice key = gv_slice_of(&request->routing_key, sizeof request->routing_key);
    if (entry == NULL || gv_map_put(&state->entries, key, entry) != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, entry);
        return NULL;
    }
    *entry = (struct entry){.key = request->routing_key, .workers = {{NONE, 0}, {NONE, 0}}};
    state->key_counts[entry->current] += 1;
    return entry;
}

static void mark_used(struct state *state, struct entry *entry, uint32_t worker, uint64_t now_ms)
{
    gv_list_remove(&entry->link);
    gv_list_add(&state->by_use, &entry->link);
    entry->used_at_ms = now_ms > entry->used_at_ms ? now_ms : entry->used_at_ms;
    state->key_counts[entry->current] -= 1;
    state->key_counts[worker] += 1;
    entry->current = worker;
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
    struct gv_best best = gv_best_of(request, request->routing_key);
    if (request->wall_ms == 0 || request->key == NULL) {
        return GV_POLICY_NONE;
    }
    uint64_t now = quarter_at(policy, request->wall_ms);
    for (uint64_t back = 0; back <= QUARTERS && back <= now && best.candidate == GV_POLICY_NONE;
         back++) {
        uint64_t fingerprint = fingerprint_of(request->routing_key, now - back);
        gv_tries_match(policy->tries, request->key, &fingerprint, 1, facts->index,
                       request->eligible_count, depths);
        for (uint32_t i = 0; i < request->eligible_count; i++) {
            if (depths[i] > 0) {
                gv_best_consider(&best, i, 0, 0);
            }
        }
    }
    return best.candidate;
}

/* ---- the choice ---- */

/* Choose a worker for a new key. Among equals the hash of the key decides, so nodes agree.
 * Overloaded workers get no new keys, but keep those that they have. */
static uint32_t assign(const struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts)
{
    uint64_t seed = request->routing_key != 0 ? request->routing_key : request->random;
    const struct state *state = policy->state;
    enum gv_assignment mode = policy->options.assignment;
    struct gv_best best = gv_best_of(request, seed);
    uint64_t load_limit; /* the highest load if loads are even */
    (void)gv_policy_is_uneven(policy, request, facts, &load_limit);
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        if (gv_policy_has_room(facts, i, load_limit)) {
            gv_best_consider(&best, i,
                             mode == GV_ASSIGN_MIN_GROUP ? state->key_counts[facts->index[i]] : 0,
                             mode == GV_ASSIGN_MIN_LOAD ? facts->load[i] : 0);
        }
    }
    return best.candidate;
}

static uint32_t choose_by_key(struct gv_policy *policy, const struct gv_policy_request *request,
                              const struct gv_policy_facts *facts)
{
    struct state *state = policy->state;
    for (int i = 0; i < EXPIRE_PER_LOOKUP && !request->dry && state->entries.count > 0 &&
                    is_expired(policy, oldest(state), request->now_ms);
         i++) {
        evict(state, oldest(state));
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
    entry = entry != NULL || request->dry ? entry : add(policy, request);
    if (request->dry || entry == NULL) {
        return place;
    }
    const struct gv_worker *worker = request->eligible[place];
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
    *rule = request->routing_key != 0 ? GV_RULE_STICKY : GV_RULE_CHANCE;
    gv_mutex_lock(&state->lock);
    uint32_t place = request->routing_key != 0 ? choose_by_key(policy, request, facts)
                                               : assign(policy, request, facts);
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
    struct entry *entry = find(state, routing_key);
    if (entry != NULL) {
        evict(state, entry);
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
    gv_map_deinit_with_values(&state->entries, GV_MEM_GENERAL);
    gv_mem_free(GV_MEM_GENERAL, state);
}

static enum gv_err init(struct gv_policy *policy)
{
    struct state *state = gv_mem_new(GV_MEM_GENERAL, sizeof *state);
    if (state == NULL) {
        return GV_ENOMEM;
    }
    gv_mutex_init(&state->lock);
    gv_list_init(&state->by_use);
    state->policy_count = 1;
    policy->state = state;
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
    .judges_balance = true,
    .sees_overloaded = true, /* a key stays with its worker even then */
    .init = init,
    .deinit = deinit,
    .choose = choose,
};
