/* stored_response.c - see stored_response.h. */
#include "proxy/read/stored_response.h"

#include "grapevine/api/isolation.h"
#include "grapevine/api/stored.h"
#include "grapevine/base/mem.h"
#include "grapevine/engines/engine.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/read/body.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/read/owners/owner_index.h"
#include "proxy/send/abort.h"
#include <stdio.h>

/* The blocks that stand for the response `id` of `tenant` in a trie. They are hashed under a key
 * that no trie has, so they cannot equal the fingerprints of a prompt. */
static struct gv_stored_chain chain_of(const struct gv_proxy_shared *shared, struct gv_slice id,
                                       struct gv_slice tenant)
{
    static const char key[] = "stored response";
    struct gv_stored_chain chain = {.count = 1};
    uint64_t *blocks = chain.fingerprints;
    (void)gv_fingerprint_chain(shared->secret, key, id, GV_STORED_ID_BYTES_MAX, blocks, 1);
    if (tenant.len > 0) {
        blocks[1] = gv_fingerprint_extend(shared->secret, key, blocks[0], gv_slice_text("owned"));
        blocks[2] = gv_fingerprint_extend(shared->secret, key, blocks[1], tenant);
        chain.count = 3;
    }
    return chain;
}

/* ---- in the tries ---- */

/* The trie of a worker that its ids are recorded in: a request that names one may have no model. */
static bool key_of(const struct gv_worker *worker, char key[GV_KEY_MAX])
{
    const char *model = worker->model_count > 0 ? worker->models[0] : "";
    return gv_key_compose(worker->pool, gv_slice_text(model), key) == GV_OK;
}

/* Insert `chain` for the worker or rank `index`, and publish the operation. Returns its stamp; 0:
 * none was made. */
static uint32_t record(struct gv_proxy *proxy, const struct gv_registry_view *view, uint32_t index,
                       const struct gv_stored_chain *chain)
{
    const struct gv_proxy_shared *shared = proxy->shared;
    const struct gv_worker *worker = gv_registry_find_index(view, index);
    char key[GV_KEY_MAX];
    struct gv_operation operation;
    if (worker != NULL && key_of(worker, key) &&
        gv_tries_record(shared->tries, key, chain->fingerprints, chain->count, index,
                        gv_clock_wall_ms(), &operation)) {
        shared->events->publish(shared->owner, &operation);
        return operation.stamp;
    }
    return 0;
}

/* Take back what record() has inserted with `stamp`. */
static void withdraw(struct gv_proxy *proxy, uint32_t index, const struct gv_stored_chain *chain,
                     uint32_t stamp)
{
    const struct gv_proxy_shared *shared = proxy->shared;
    const struct gv_worker *worker = gv_registry_find_index(gv_proxy_view(proxy), index);
    const struct gv_tries_given given = {.worker = index, .upto = chain->count, .stamp = stamp};
    char key[GV_KEY_MAX];
    struct gv_operation operation;
    if (stamp > 0 && worker != NULL && key_of(worker, key) &&
        gv_tries_withdraw(shared->tries, key, chain->fingerprints, &given, gv_clock_wall_ms(),
                          &operation)) {
        shared->events->publish(shared->owner, &operation);
    }
}

/* The index of the worker's rank that has computed the response, or else that of its engine. */
static uint32_t find_rank(const struct gv_proxy_shared *shared, const struct gv_worker *worker,
                          const struct gv_stored_chain *chain)
{
    char key[GV_KEY_MAX];
    uint32_t count = worker->rank_count > 0 && key_of(worker, key) ? worker->rank_count : 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t depth;
        gv_tries_match(shared->tries, key, chain->fingerprints, 1, &worker->ranks[i].index, 1,
                       &depth);
        if (depth > 0) {
            return worker->ranks[i].index;
        }
    }
    return worker->engine;
}

static bool has_same_trie(const struct gv_worker *a, const struct gv_worker *b)
{
    const char *first = a->model_count > 0 ? a->models[0] : "";
    const char *second = b->model_count > 0 ? b->models[0] : "";
    return a->pool == b->pool && strcmp(first, second) == 0;
}

/* The result of searching the tries for the chain of a response. */
struct match {
    const struct gv_worker *holder; /* has the response; NULL: no engine has it, or several do */
    uint32_t depth;                 /* the longest match at any worker, in blocks */
};

/* Search the trie of view->workers[from] for all workers that have the same. `indexes` and `depths`
 * have room for all of the view. */
static struct match search_trie(const struct gv_proxy_shared *shared,
                                const struct gv_registry_view *view, uint32_t from,
                                const struct gv_stored_chain *chain, uint32_t *indexes,
                                uint32_t *depths)
{
    struct match match = {.holder = NULL};
    char key[GV_KEY_MAX];
    uint32_t count = 0;
    for (uint32_t i = from; i < view->count; i++) {
        if (has_same_trie(&view->workers[from], &view->workers[i])) {
            indexes[count++] = view->workers[i].index;
        }
    }
    if (!key_of(&view->workers[from], key)) {
        return match;
    }
    gv_tries_match(shared->tries, key, chain->fingerprints, chain->count, indexes, count, depths);
    /* Two engines have the id if the answer was replayed and the first entry was not withdrawn.
     * Then no holder is named, and the engines are asked. */
    bool is_ambiguous = false;
    for (uint32_t i = 0; i < count; i++) {
        const struct gv_worker *worker =
            depths[i] > 0 ? gv_registry_find_index(view, indexes[i]) : NULL;
        match.holder = match.holder != NULL ? match.holder : worker;
        match.depth = depths[i] > match.depth ? depths[i] : match.depth;
        is_ambiguous |= worker != NULL && worker->engine != match.holder->engine;
    }
    match.holder = is_ambiguous ? NULL : match.holder;
    return match;
}

static struct match look_up(const struct gv_proxy_shared *shared,
                            const struct gv_registry_view *view, struct gv_stored_chain chain)
{
    uint32_t firsts[GV_STORED_MODELS_MAX]; /* places in the view: the first worker of each trie */
    uint32_t first_count = 0;
    struct match found = {.holder = NULL};
    uint32_t *indexes = gv_mem_new(GV_MEM_REQUEST, (view->count + 1) * 2 * sizeof *indexes);
    for (uint32_t i = 0; i < view->count && indexes != NULL && found.depth == 0 &&
                         first_count < GV_STORED_MODELS_MAX;
         i++) {
        bool is_searched = false;
        for (uint32_t j = 0; j < first_count && !is_searched; j++) {
            is_searched = has_same_trie(&view->workers[firsts[j]], &view->workers[i]);
        }
        if (!is_searched) {
            firsts[first_count++] = i;
            found = search_trie(shared, view, i, &chain, indexes, indexes + view->count + 1);
        }
    }
    gv_mem_free(GV_MEM_REQUEST, indexes);
    for (uint32_t i = 0; i < gv_providers_model_count(view->providers) && found.depth == 0; i++) {
        const struct gv_worker *worker = &view->providers->models[i]->worker;
        char key[GV_KEY_MAX];
        if (key_of(worker, key)) {
            gv_tries_match(shared->tries, key, chain.fingerprints, chain.count, &worker->index, 1,
                           &found.depth);
            found.holder = found.depth > 0 ? worker : NULL;
        }
    }
    return found;
}

static void keep_background_id(struct gv_request *request, struct gv_slice id)
{
    gv_mem_free(GV_MEM_REQUEST, request->stored.background_id);
    request->stored.background_id = gv_mem_new(GV_MEM_REQUEST, id.len + 1);
    if (request->stored.background_id != NULL) {
        memcpy(request->stored.background_id, id.data, id.len);
    }
}

void gv_stored_response_set_record(struct gv_request *request, struct gv_stored_record now)
{
    struct gv_proxy *proxy = request->proxy;
    struct gv_stored_record *stored = &request->stored.record;
    const struct gv_registry_view *view = gv_proxy_view(proxy);
    bool is_replay = stored->chain.fingerprints[0] == now.chain.fingerprints[0];
    if (is_replay && stored->target != now.target) {
        withdraw(proxy, stored->target, &stored->chain, stored->rank_stamp);
    }
    if (is_replay && stored->worker != now.worker) {
        withdraw(proxy, stored->worker, &stored->chain, stored->stamp);
    }
    /* The rank comes first, so that a node that knows the worker knows the rank too. */
    now.rank_stamp = now.target != now.worker ? record(proxy, view, now.target, &now.chain) : 0;
    now.stamp = record(proxy, view, now.worker, &now.chain);
    /* An entry that is still fresh gets no new stamp, and a later replay must withdraw it. */
    if (is_replay && now.rank_stamp == 0 && stored->target == now.target) {
        now.rank_stamp = stored->rank_stamp;
    }
    if (is_replay && now.stamp == 0 && stored->worker == now.worker) {
        now.stamp = stored->stamp;
    }
    *stored = now;
}

void gv_stored_response_record(struct gv_request *request, struct gv_slice id)
{
    struct gv_proxy *proxy = request->proxy;
    /* An id that this cluster has made shows its owner. One of another cluster may show only us. */
    bool shows_owner = gv_isolation_is_own_id(id) && request->plan.provider == NULL;
    struct gv_slice owner = shows_owner ? gv_slice_text("") : gv_tenant_limits_tenant(request);
    const struct gv_leg *leg = gv_request_answer_leg(request);
    struct gv_stored_record now = {.chain = chain_of(proxy->shared, id, owner),
                                   .worker = leg->worker,
                                   .target = gv_leg_target(leg)};
    gv_stored_response_set_record(request, now);
    if (!shows_owner) {
        gv_owner_index_record(request, id);
    }
    if (request->prompt.is_background) {
        keep_background_id(request, id);
    }
}

/* ---- owners ---- */

enum gv_err gv_stored_response_add_id(struct gv_request *request, const struct gv_worker *worker)
{
    const struct gv_client *client = request->client;
    if (request->queueing.tenant.len == 0 || request->stored.has_own_id ||
        request->route->work != GV_WORK_TEXT || !gv_stored_is_made(client->api, &client->head) ||
        !gv_engine_find(worker->runtime)->takes_response_id) {
        return GV_OK;
    }
    uint64_t random;
    gv_random_bytes(&random, sizeof random);
    request->stored.has_own_id = true;
    /* Take the fingerprint first: with the random id, a client's retry would not be recognised. */
    gv_body_remember(request);
    /* Adding the id may move the body, into which prompt.previous and plan.model point. */
    struct gv_slice *previous = &request->prompt.previous;
    size_t at =
        previous->len > 0 ? (size_t)(previous->data - gv_buf_slice(&request->body).data) : 0;
    enum gv_err err = gv_plan_own_model(&request->plan);
    if (err == GV_OK) {
        uint64_t owner = gv_isolation_owner(request->queueing.tenant);
        err = gv_isolation_add_id(&request->body, owner, random);
    }
    previous->data = gv_buf_slice(&request->body).data + at;
    return err;
}

bool gv_stored_response_has_owner(struct gv_request *request, struct gv_slice id)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    struct gv_stored_chain chain = chain_of(shared, id, gv_tenant_limits_tenant(request));
    return id.len <= GV_STORED_ID_BYTES_MAX &&
           look_up(shared, gv_proxy_view(request->proxy), chain).depth == chain.count;
}

/* ---- binding a plan to an engine ---- */

static void bind(struct gv_plan *plan, struct gv_model_plans *model_plans,
                 const struct gv_worker *worker)
{
    gv_model_plans_bind(model_plans, worker, plan);
    plan->has_holder = true;
    plan->holder = plan->holder_rank = worker->engine;
    if (plan->other != NULL && worker->pool != GV_POOL_REGULAR) {
        gv_plan_change_side(plan); /* a new plan is on the regular side */
    }
    /* Pairs that could serve the prompt would be a side of the plan. */
    if (plan->text_bytes > 0 && plan->legs[0].pool == GV_POOL_REGULAR) {
        return;
    }
    char key[GV_KEY_MAX];
    /* A request that only fetches, cancels or deletes a response names no model. */
    bool leaves = worker->provider != NULL && plan->model.len == 0 && plan->text_bytes == 0;
    bool moves = plan->leg_count == 1 && (leaves || plan->legs[0].pool != worker->pool) &&
                 key_of(worker, key);
    char *copy = moves ? gv_mem_copy_text(GV_MEM_REQUEST, key) : NULL;
    if (copy != NULL) { /* without memory, no worker will be found */
        gv_mem_free(GV_MEM_REQUEST, plan->legs[0].key);
        plan->legs[0].key = copy;
        plan->legs[0].pool = worker->pool;
        plan->provider = leaves ? worker->provider : plan->provider;
    }
}

bool gv_stored_response_bind(const struct gv_proxy_shared *shared,
                             const struct gv_registry_view *view, struct gv_slice id,
                             struct gv_plan *plan, struct gv_model_plans *model_plans)
{
    struct gv_stored_chain chain = chain_of(shared, id, gv_slice_text(""));
    const struct gv_worker *worker = look_up(shared, view, chain).holder;
    if (worker != NULL) {
        bind(plan, model_plans, worker);
        plan->holder_rank = find_rank(shared, worker, &chain);
    }
    return worker != NULL;
}

/* ---- asking the engines ---- */

/* One engine that is asked. */
struct question {
    struct gv_stored_lookup *lookup;
    struct gv_http_call *call; /* NULL: none is under way */
    uint32_t worker;           /* index */
};

struct gv_stored_lookup {
    struct gv_request *request;          /* borrowed; owns the lookup */
    const struct gv_registry_view *view; /* a reference */
    gv_request_fn on_done;
    uint32_t next; /* place in the view of the next worker to ask */
    uint32_t pending_count;
    char path[GV_STORED_ID_BYTES_MAX + 32];
    struct question questions[GV_STORED_ASKED_MAX];
};

static void free_lookup(struct gv_stored_lookup *lookup)
{
    struct gv_request *request = lookup->request;
    for (uint32_t i = 0; i < GV_STORED_ASKED_MAX; i++) {
        gv_http_call_cancel(lookup->questions[i].call);
    }
    gv_registry_release(request->proxy->shared->registry, lookup->view);
    request->stored.lookup = NULL;
    gv_mem_free(GV_MEM_REQUEST, lookup);
}

static void on_answer(void *owner, const struct gv_http_call_response *response);

/* Should the worker at `place` in the view be asked for the response? Of the ranks of an engine,
 * only the first is asked. A worker that is not ready is asked too: otherwise the request would go
 * to another engine, which would wrongly answer that the response does not exist. */
static bool may_have(const struct gv_stored_lookup *lookup, uint32_t place)
{
    const struct gv_worker *worker = &lookup->view->workers[place];
    for (uint32_t i = 0; i < place; i++) {
        if (lookup->view->workers[i].engine == worker->engine) {
            return false;
        }
    }
    const struct gv_model_plans *model_plans = lookup->request->model_plans;
    return worker->state != GV_WORKER_REFUSED &&
           (gv_worker_serves(worker, lookup->request->plan.model) ||
            (model_plans != NULL &&
             gv_model_plans_find_served(model_plans, worker) < model_plans->count));
}

static void ask(struct question *question, const struct gv_worker *worker)
{
    struct gv_stored_lookup *lookup = question->lookup;
    struct gv_proxy *proxy = lookup->request->proxy;
    struct gv_endpoint *endpoint;
    const struct gv_http_call_request call = {.worker = worker,
                                              .method = "GET",
                                              .path = lookup->path,
                                              .body_max_bytes = 1,
                                              .timeout_ms = GV_STORED_ASK_LIMIT_MS,
                                              .on_done = on_answer,
                                              .owner = question};
    question->worker = worker->index;
    if (gv_endpoint_get(proxy->endpoints, worker, &endpoint) == GV_OK &&
        gv_http_call_start(&proxy->worker_calls, endpoint, &call, &question->call) == GV_OK) {
        lookup->pending_count += 1;
    }
}

static void ask_more(struct gv_stored_lookup *lookup)
{
    for (uint32_t i = 0; i < GV_STORED_ASKED_MAX; i++) {
        struct question *question = &lookup->questions[i];
        while (question->call == NULL && lookup->next < lookup->view->count) {
            uint32_t place = lookup->next++;
            if (may_have(lookup, place)) {
                ask(question, &lookup->view->workers[place]);
            }
        }
    }
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct question *question = owner;
    struct gv_stored_lookup *lookup = question->lookup;
    struct gv_request *request = lookup->request;
    bool has_it = response->cause == GV_CAUSE_NONE && response->status / 100 == 2;
    lookup->pending_count -= 1;
    if (has_it) {
        const struct gv_worker *worker = gv_registry_find_index(lookup->view, question->worker);
        struct gv_slice id = gv_slice_text(strrchr(lookup->path, '/') + 1);
        struct gv_stored_chain chain = chain_of(request->proxy->shared, id, gv_slice_text(""));
        (void)record(request->proxy, lookup->view, worker->index, &chain);
        bind(&request->plan, request->model_plans, worker);
    } else {
        ask_more(lookup);
    }
    if (has_it || lookup->pending_count == 0) {
        gv_request_fn on_done = lookup->on_done;
        free_lookup(lookup);
        on_done(request);
    }
}

bool gv_stored_response_find(struct gv_request *request, gv_request_fn on_done)
{
    struct gv_proxy *proxy = request->proxy;
    struct gv_slice id;
    const char *collection = gv_stored_find(request->client->api, request->client->head.path,
                                            request->prompt.previous, &id);
    if (collection == NULL || gv_stored_response_bind(proxy->shared, gv_proxy_view(proxy), id,
                                                      &request->plan, request->model_plans)) {
        return false;
    }
    const struct gv_worker *holder = gv_owner_index_find(request, id);
    if (holder != NULL) {
        bind(&request->plan, request->model_plans, holder);
        return false;
    }
    bool is_busy =
        proxy->worker_calls.count >= GV_ABORTS_MAX / 2; /* leave room for what calls are for */
    struct gv_stored_lookup *lookup = is_busy ? NULL : gv_mem_new(GV_MEM_REQUEST, sizeof *lookup);
    if (lookup == NULL) {
        return false;
    }
    lookup->request = request;
    lookup->on_done = on_done;
    lookup->view = gv_registry_acquire(proxy->shared->registry);
    snprintf(lookup->path, sizeof lookup->path, "%s/%.*s", collection, (int)id.len,
             (const char *)id.data);
    for (uint32_t i = 0; i < GV_STORED_ASKED_MAX; i++) {
        lookup->questions[i].lookup = lookup;
    }
    request->stored.lookup = lookup;
    ask_more(lookup);
    if (lookup->pending_count == 0) {
        free_lookup(lookup);
        return false;
    }
    return true;
}

void gv_stored_response_cancel(struct gv_request *request)
{
    if (request->stored.lookup != NULL) {
        free_lookup(request->stored.lookup);
    }
}
