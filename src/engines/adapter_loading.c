/* adapter_loading.c - see adapter_loading.h. */
#include "engines/adapter_loading.h"

#include "engines/health_check.h"
#include "grapevine/base/log.h"
#include "grapevine/routing/fingerprint.h"
#include "grapevine/routing/workers/wanted_models.h"
#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS   60000U /* a resolver may have to download the adapter */
#define REFUSALS_MAX 65536U /* with so many, all are forgotten early */
#define COPIES_MIN   2U

/* One engine's attempt to load one adapter. */
struct load {
    struct gv_list link;
    struct gv_health_check *check; /* borrowed */
    struct gv_http_call *call;     /* NULL: it has ended */
    uint64_t accepted_at_ms;       /* 0: the engine has not accepted the name */
    uint64_t ticket;
    char name[GV_WORKER_MODEL_MAX];
};

/* The search for the engines that are to load one name. */
struct search {
    struct gv_probe *probe;
    const struct gv_registry_view *view;
    uint64_t ticket;
    char name[GV_WORKER_MODEL_MAX];
};

static struct gv_wanted_models *wanted_of(const struct gv_probe *probe)
{
    return gv_activity_wanted_models(probe->shared->activity);
}

/* This is the worker's weight for the adapter, and the key of its refusal. */
static uint64_t hash_of(const char *name, const char *url)
{
    return gv_fingerprint_rendezvous(gv_fingerprint_rendezvous(0, gv_slice_text(name)),
                                     gv_slice_text(url));
}

/* ---- one load ---- */

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct load *load = owner;
    if (response->status == 200) {
        load->accepted_at_ms = gv_health_check_now_ms(load->check);
        load->check->models_stale_before_ms = load->accepted_at_ms + 1;
    }
}

/* After an error, the next request for the adapter tries again. */
static void begin_load(const struct search *search, const struct gv_worker *worker)
{
    struct gv_probe *probe = search->probe;
    json_t *json = json_pack("{s:s, s:s}", "model", search->name,
                             gv_engine_find(worker->runtime)->tokenize_member, "Hi");
    char *body = json_dumps(json, JSON_COMPACT);
    struct load *load = body != NULL ? gv_mem_new(GV_MEM_REGISTRY, sizeof *load) : NULL;
    if (load != NULL) {
        load->check = probe->by_index[worker->index];
        load->ticket = search->ticket;
        memcpy(load->name, search->name, sizeof load->name);
        struct gv_http_call_request request =
            gv_health_check_get(load->check, worker, "/tokenize", TIMEOUT_MS, on_answer);
        request.method = "POST";
        request.json = gv_slice_text(body);
        request.owner = load;
        if (gv_http_call_start(&probe->slow_calls, load->check->endpoint, &request, &load->call) ==
            GV_OK) {
            gv_list_init(&load->link);
            gv_list_add(&probe->adapters.loads, &load->link);
        } else {
            gv_mem_free(GV_MEM_REGISTRY, load);
        }
    }
    free(body);
    json_decref(json);
}

static void settle_unless_loading(struct gv_probe *probe, uint64_t ticket)
{
    GV_LIST_EACH(&probe->adapters.loads, at, following)
    {
        if (GV_CONTAINER(at, struct load, link)->ticket == ticket) {
            return;
        }
    }
    probe->adapters.name_count -= 1;
    gv_wanted_models_settle(wanted_of(probe), ticket);
}

static void free_load(struct load *load)
{
    gv_http_call_cancel(load->call);
    gv_list_remove(&load->link);
    settle_unless_loading(load->check->probe, load->ticket);
    gv_mem_free(GV_MEM_REGISTRY, load);
}

/* Only the engine's list proves that it has the adapter. */
static void tick_load(struct load *load, uint64_t now_ms)
{
    struct gv_health_check *check = load->check;
    const struct gv_worker *worker = gv_health_check_worker(check);
    bool is_accepted = load->accepted_at_ms > 0;
    if (worker == NULL || worker->state != GV_WORKER_READY ||
        (is_accepted && now_ms > load->accepted_at_ms + TIMEOUT_MS)) {
        free_load(load);
        return;
    }
    if (load->call != NULL || (is_accepted && check->models_known_at_ms <= load->accepted_at_ms)) {
        return;
    }
    if (!is_accepted) {
        uint64_t key = hash_of(load->name, check->url);
        /* The engine is then asked again. */
        (void)gv_map_put(&check->probe->adapters.refusals, gv_slice_of(&key, sizeof key),
                         check->probe);
    } else if (gv_worker_serves(worker, gv_slice_text(load->name))) {
        /* Event: An engine has loaded a LoRA adapter that requests name, at the node's request. */
        gv_log(GV_LOG_INFO, "worker.adapter_loaded", GV_STR("worker", check->url),
               GV_STR("model", load->name));
    } else if (check->listing == GV_LISTING_NAMED) {
        /* The engine accepts any name, so asking it only delays requests. */
        check->no_adapters_until_ms = now_ms + GV_ADAPTER_REFUSAL_MS;
    }
    free_load(load);
}

/* ---- which engines ---- */

static bool may_be_asked(const struct gv_health_check *check)
{
    return check != NULL && check->learns_models &&
           gv_engine_find(check->info.runtime)->resolves_adapters &&
           gv_health_check_now_ms(check) >= check->no_adapters_until_ms;
}

static bool may_resolve(const struct gv_health_check *check)
{
    return check != NULL && check->info.has_lora && may_be_asked(check);
}

/* Is the worker a ready one of the same pool and base model as `first`? */
static bool is_peer(const struct gv_worker *worker, const struct gv_worker *first)
{
    return worker->state == GV_WORKER_READY && worker->pool == first->pool &&
           worker->model_count > 0 && strcmp(worker->models[0], first->models[0]) == 0;
}

static uint64_t in_flight(const struct search *search, const struct gv_worker *worker)
{
    struct gv_load load = gv_load_get(search->probe->shared->load, worker->index);
    return (uint64_t)load.own_count + load.remote_count;
}

/* The engines of a pool and base model that have the adapter. */
struct copies {
    uint32_t count;
    uint64_t least_in_flight;
};

static struct copies count_copies(const struct search *search, const struct gv_worker *first)
{
    struct copies copies = {.least_in_flight = UINT64_MAX};
    uint32_t last_engine = UINT32_MAX;
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        if (is_peer(worker, first) && gv_worker_serves(worker, gv_slice_text(search->name))) {
            uint64_t count = in_flight(search, worker);
            copies.least_in_flight =
                count < copies.least_in_flight ? count : copies.least_in_flight;
            copies.count += worker->engine != last_engine ? 1 : 0;
            last_engine = worker->engine;
        }
    }
    return copies;
}

/* The peer of `first` that is to load the adapter, or NULL. An adapter that no worker lists may
 * have been published just now, so an engine that has refused it is then the last resort. */
static const struct gv_worker *choose(const struct search *search, const struct gv_worker *first,
                                      bool is_listed)
{
    struct copies copies = count_copies(search, first);
    const struct gv_worker *best = NULL;
    uint64_t best_weight = 0;
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        struct gv_health_check *check = search->probe->by_index[worker->index];
        if (!is_peer(worker, first) || !may_be_asked(check) ||
            gv_worker_serves(worker, gv_slice_text(search->name))) {
            continue;
        }
        uint64_t hash = hash_of(search->name, worker->url);
        bool has_refused =
            gv_map_find(&search->probe->adapters.refusals, gv_slice_of(&hash, sizeof hash)) != NULL;
        bool helps =
            copies.count < COPIES_MIN || copies.least_in_flight > 2 * in_flight(search, worker) + 1;
        bool is_promising = is_listed ? !has_refused : check->info.has_lora;
        uint64_t weight = has_refused ? hash >> 32 : hash;
        if (helps && is_promising && weight >= best_weight && gv_ranks_leader(check) == check) {
            best = worker;
            best_weight = weight;
        }
    }
    return best;
}

/* Set `*base` to the base model of the workers that list the name, if any do. Returns false if the
 * name is no adapter of an engine that may have a resolver. */
static bool find_base(const struct search *search, const char **base)
{
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        if (worker->model_count > 0 && gv_worker_serves(worker, gv_slice_text(search->name))) {
            *base = worker->models[0];
            return strcmp(*base, search->name) != 0 &&
                   gv_engine_find(worker->runtime)->resolves_adapters;
        }
    }
    return true;
}

/* An unknown name is tried with each base model, since a resolver refuses the adapters of others.
 */
static void begin_loads(const struct search *search)
{
    const char *base = NULL;
    if (!find_base(search, &base)) {
        return;
    }
    json_t *visited = json_object();
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *first = &search->view->workers[i];
        char key[GV_KEY_MAX];
        bool fits = first->model_count > 0 &&
                    (base != NULL ? strcmp(base, first->models[0]) == 0
                                  : may_resolve(search->probe->by_index[first->index]));
        if (!fits || gv_key_compose(first->pool, gv_slice_text(first->models[0]), key) != GV_OK ||
            json_object_get(visited, key) != NULL ||
            json_object_set_new(visited, key, json_true()) != 0) {
            continue;
        }
        const struct gv_worker *worker = choose(search, first, base != NULL);
        if (worker != NULL) {
            begin_load(search, worker);
        }
    }
    json_decref(visited);
}

/* ---- all loads ---- */

static void init_refusals(struct gv_adapter_loading *loading)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&loading->refusals, GV_MEM_REGISTRY, REFUSALS_MAX, secret);
}

void gv_adapter_loading_init(struct gv_adapter_loading *loading)
{
    gv_list_init(&loading->loads);
    init_refusals(loading);
}

void gv_adapter_loading_deinit(struct gv_adapter_loading *loading)
{
    gv_map_deinit(&loading->refusals);
}

void gv_adapter_loading_note_engine(const struct gv_health_check *check,
                                    const struct gv_worker *worker)
{
    bool takes_adapters =
        check->info.has_lora && gv_engine_find(check->info.runtime)->resolves_adapters;
    gv_wanted_models_note_worker(wanted_of(check->probe), worker, !takes_adapters);
    if (may_resolve(check)) {
        gv_wanted_models_set_open(wanted_of(check->probe), true);
    }
}

static bool may_any_resolve(struct gv_probe *probe)
{
    GV_LIST_EACH(&probe->checks, at, following)
    {
        if (may_resolve(GV_CONTAINER(at, struct gv_health_check, link))) {
            return true;
        }
    }
    return false;
}

void gv_adapter_loading_tick(struct gv_probe *probe, uint64_t now_ms)
{
    struct gv_adapter_loading *loading = &probe->adapters;
    if (loading->refusals.count == 0) {
        loading->refusals_since_ms = now_ms;
    } else if (loading->refusals.count == REFUSALS_MAX ||
               now_ms >= loading->refusals_since_ms + GV_ADAPTER_REFUSAL_MS) {
        gv_map_deinit(&loading->refusals);
        init_refusals(loading);
        loading->refusals_since_ms = now_ms;
    }
    GV_LIST_EACH(&loading->loads, at, following)
    {
        tick_load(GV_CONTAINER(at, struct load, link), now_ms);
    }
    gv_wanted_models_set_open(wanted_of(probe),
                              gv_wanted_models_is_open(wanted_of(probe)) && may_any_resolve(probe));
    struct search search = {.probe = probe, .view = gv_registry_acquire(probe->shared->registry)};
    /* Requests add a name again as soon as it is settled, so the loop needs a bound. */
    for (uint32_t i = 0; i < GV_WANTED_MODELS_MAX && loading->name_count < GV_ADAPTER_LOADS_MAX;
         i++) {
        search.ticket = gv_wanted_models_take(wanted_of(probe), search.name);
        if (search.ticket == 0) {
            break;
        }
        loading->name_count += 1;
        begin_loads(&search);
        settle_unless_loading(probe, search.ticket);
    }
    gv_registry_release(probe->shared->registry, search.view);
}

void gv_adapter_loading_cancel(struct gv_health_check *check)
{
    GV_LIST_EACH(&check->probe->adapters.loads, at, following)
    {
        struct load *load = GV_CONTAINER(at, struct load, link);
        if (load->check == check) {
            free_load(load);
        }
    }
}
