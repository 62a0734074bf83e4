/* plan_builder.c - see plan_builder.h. */
#include "grapevine/proxy/plan_builder.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/text.h"
#include "grapevine/engines/engine.h"
#include "grapevine/routing/names/names.h"
#include "grapevine/routing/workers/departed_models.h"
#include "grapevine/routing/workers/loopback.h"
#include "grapevine/routing/workers/wanted_models.h"
#include "proxy/pd/pools.h"
#include <stdio.h>

/*
 * The default model of requests that name none: the one that all workers with a known model serve;
 * "" when no model is known. false: they serve different models, so a request must name one.
 * Workers that are not ready count, too: nodes may disagree for a moment about which are ready, but
 * must use the same trie key.
 */
static bool find_default_model(const struct gv_registry_view *view, const char **model)
{
    *model = "";
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->model_count == 0 || worker->state == GV_WORKER_DRAINING) {
            continue;
        }
        if (**model != '\0' && strcmp(*model, worker->models[0]) != 0) {
            return false;
        }
        *model = worker->models[0];
    }
    return true;
}

/* Is every model that is known without a worker (departed_models.h) equal to `model`? If `model` is
 * "", the first such model is copied to it, and the others are compared with that. */
static bool is_only_departed_model(const struct gv_proxy_shared *shared,
                                   char model[GV_WORKER_MODEL_MAX])
{
    struct gv_departed_models *departed = gv_registry_departed_models(shared->registry);
    char other[GV_WORKER_MODEL_MAX];
    enum gv_pool pool;
    for (size_t at = 0; gv_departed_models_next(departed, &at, &pool, other);) {
        if (model[0] == '\0') {
            memcpy(model, other, strlen(other) + 1);
        } else if (strcmp(model, other) != 0) {
            return false;
        }
    }
    return true;
}

/* The default model while no worker lists any: with --worker-wait-secs, a request that names no
 * model can wait for a worker if exactly one model is known. Returns the name of that model, which
 * is written to `room`, or "". */
static const char *find_awaited_model(const struct gv_proxy_shared *shared,
                                      char room[GV_WORKER_MODEL_MAX])
{
    room[0] = '\0';
    return shared->config->worker_wait_ms > 0 && is_only_departed_model(shared, room) ? room : "";
}

bool gv_plan_needs_model(const struct gv_proxy_shared *shared, const struct gv_registry_view *view)
{
    const char *served;
    char model[GV_WORKER_MODEL_MAX];
    if (gv_names_count(view->names) > 0 || view->providers != NULL ||
        !find_default_model(view, &served)) {
        return true;
    }
    snprintf(model, sizeof model, "%s", served);
    return !is_only_departed_model(shared, model);
}

/* ---- the name of the model ---- */

/* Which workers serve the request, and what its fingerprints are made for. */
struct named_model {
    struct gv_slice routed; /* as workers list it; empty: any worker will do */
    struct gv_slice hashed; /* with the adapter, which changes the KV cache */
    bool is_unlisted;       /* no worker lists the name that the request has */
    bool is_adapter;        /* `routed` is listed as a LoRA adapter */
};

static const struct gv_worker *find_listing(const struct gv_registry_view *view,
                                            struct gv_slice model)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].model_count > 0 && gv_worker_serves(&view->workers[i], model)) {
            return &view->workers[i];
        }
    }
    return NULL;
}

static bool is_listed(const struct gv_registry_view *view, struct gv_slice model)
{
    return find_listing(view, model) != NULL;
}

/* The model that `name`, which `listing` lists, stands for. An engine's alias shares the cached
 * prefixes and the limits of its model, if both names lead to the same workers. They need not,
 * because engines of different models may have one name in common. */
static struct gv_slice resolve_alias(const struct gv_registry_view *view,
                                     const struct gv_worker *listing, struct gv_slice name)
{
    bool is_alias = false;
    for (uint32_t i = 1; i <= listing->alias_count && i < listing->model_count; i++) {
        is_alias = is_alias || gv_slice_is(name, listing->models[i]);
    }
    struct gv_slice model = is_alias ? gv_slice_text(listing->models[0]) : name;
    for (uint32_t i = 0; is_alias && i < view->count; i++) {
        is_alias =
            gv_worker_serves(&view->workers[i], name) == gv_worker_serves(&view->workers[i], model);
    }
    return is_alias ? model : name;
}

/* The engine of a draining worker is no longer asked for its models, and one that serves only its
 * own host cannot be. */
static bool is_in_use(const struct gv_worker *worker)
{
    return worker->state != GV_WORKER_DRAINING && !gv_worker_is_loopback_only(worker);
}

/* Is there a worker whose models are not known, and which may therefore serve any name? */
static bool has_unknown_models(const struct gv_registry_view *view)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].model_count == 0 && is_in_use(&view->workers[i])) {
            return true;
        }
    }
    return false;
}

static bool has_departed(const struct gv_proxy_shared *shared, struct gv_slice model)
{
    return gv_departed_models_has(gv_registry_departed_models(shared->registry), model);
}

bool gv_plan_suspects_resolver(const struct gv_proxy_shared *shared)
{
    return shared->activity != NULL &&
           gv_wanted_models_is_open(gv_activity_wanted_models(shared->activity));
}

bool gv_plan_may_load_adapters(const struct gv_proxy_shared *shared)
{
    const char *unknown = shared->config->unknown_model;
    return gv_plan_suspects_resolver(shared) && unknown != NULL && strcmp(unknown, "load") == 0;
}

/* Inside the node, GV_MODEL_UNKNOWN stands for every worker. As the name in a request it must not
 * lead to one that is known to serve something else. */
static bool is_placeholder(const struct gv_registry_view *view, struct gv_slice name)
{
    if (!gv_slice_is(name, GV_MODEL_UNKNOWN)) {
        return false;
    }
    for (uint32_t i = 0; i < view->count; i++) {
        if (!gv_slice_is(name, gv_worker_first_model(&view->workers[i]))) {
            return true;
        }
    }
    return false;
}

/* A name that no worker lists may still be served. Ollama takes "name" for "name:latest". SGLang
 * takes "base:adapter" for a LoRA adapter of the model `base`; both parts may contain colons, so
 * the longest base that is served counts. Any other name stays as it is, although some engines
 * would respond to it with their own model. So it reaches only workers that list no models. */
static struct named_model resolve_model(const struct gv_proxy_shared *shared,
                                        const struct gv_registry_view *view, struct gv_slice name)
{
    struct named_model as_listed = {.routed = name, .hashed = name};
    const struct gv_worker *listing = find_listing(view, name);
    if (listing != NULL) {
        name = resolve_alias(view, listing, name);
        return (struct named_model){
            .routed = name, .hashed = name, .is_adapter = gv_worker_has_adapter(listing, name)};
    }
    if (name.len == 0 || gv_providers_find_model(view->providers, name) != NULL) {
        return as_listed;
    }
    const char *listed = gv_engines_find_listed_name(view, name);
    if (listed != NULL) {
        return (struct named_model){.routed = gv_slice_text(listed),
                                    .hashed = gv_slice_text(listed)};
    }
    for (size_t len = name.len; len > 0; len--) {
        struct gv_slice base = gv_slice_of(name.data, len);
        if (len < name.len && name.data[len] != ':') {
            continue;
        }
        listing = len < name.len ? find_listing(view, base) : NULL;
        if (listing != NULL) {
            return (struct named_model){
                .routed = base, .hashed = name, .is_adapter = gv_worker_has_adapter(listing, base)};
        }
        if (has_departed(shared, base) ||
            (gv_names_mention(view->names, base) && !has_unknown_models(view))) {
            return (struct named_model){.routed = base, .hashed = name, .is_unlisted = true};
        }
    }
    as_listed.is_unlisted = !has_unknown_models(view);
    return as_listed;
}

const struct gv_name_rule *gv_plan_find_rule(const struct gv_proxy_shared *shared,
                                             const struct gv_registry_view *view,
                                             struct gv_slice name)
{
    if (view->names == NULL || name.len >= GV_WORKER_MODEL_MAX) {
        return NULL;
    }
    for (size_t len = name.len; len > 0; len--) {
        if (len < name.len && name.data[len] != ':') {
            continue;
        }
        struct gv_slice base = gv_slice_of(name.data, len);
        const struct gv_name_rule *rule = gv_names_find(view->names, base);
        if (rule != NULL) {
            return rule;
        }
        bool has_colon = memchr(base.data, ':', len) != NULL;
        if (!has_colon || is_listed(view, base) || has_departed(shared, base) ||
            gv_names_mention(view->names, base)) {
            break;
        }
    }
    return gv_names_find_pattern(view->names, name);
}

/* ---- the legs ---- */

/* Fingerprints of the prompt up to the last answer in it: a number of whole blocks, which are those
 * of the chain, and usually a part of the next one. */
static enum gv_err hash_asked(struct gv_plan_leg *leg, const struct gv_proxy_shared *shared,
                              struct gv_slice asked)
{
    uint32_t block_bytes = shared->config->block_bytes;
    size_t whole = asked.len / block_bytes;
    if (asked.len == 0 || whole >= leg->count) {
        return GV_OK; /* no answer, or it lies behind the blocks that are used */
    }
    leg->asked = gv_mem_new(GV_MEM_REQUEST, (whole + 1) * sizeof *leg->asked);
    if (leg->asked == NULL) {
        return GV_ENOMEM;
    }
    memcpy(leg->asked, leg->chain, whole * sizeof *leg->asked);
    leg->asked_count = (uint32_t)((asked.len + block_bytes - 1) / block_bytes);
    leg->asked[leg->asked_count - 1] =
        gv_fingerprint_prefix(shared->secret, leg->root, leg->chain, asked, block_bytes);
    return GV_OK;
}

/* `hash_key` is the key of the leg, with the name of the adapter if there is one. */
static enum gv_err hash_leg(struct gv_plan_leg *leg, const struct gv_proxy_shared *shared,
                            const char *hash_key, const struct gv_prompt *prompt)
{
    struct gv_slice canonical = prompt->canonical;
    uint32_t block_bytes = shared->config->block_bytes;
    size_t blocks = (canonical.len + block_bytes - 1) / block_bytes;
    if (blocks == 0) {
        return GV_OK;
    }
    blocks = blocks < GV_FINGERPRINTS_MAX ? blocks : GV_FINGERPRINTS_MAX;
    leg->chain = gv_mem_new(GV_MEM_REQUEST, blocks * sizeof *leg->chain);
    if (leg->chain == NULL) {
        return GV_ENOMEM;
    }
    leg->root = gv_fingerprint_root(shared->secret, hash_key);
    leg->count = gv_fingerprint_chain(shared->secret, hash_key, canonical, block_bytes, leg->chain,
                                      (uint32_t)blocks);
    GV_ASSERT(leg->count <= blocks);
    return hash_asked(leg, shared, gv_slice_of(canonical.data, prompt->asked_bytes));
}

/* Give `legs`, whose pools are set, their keys and fingerprints. `model` is that of the request, or
 * the default model. */
static enum gv_err plan_legs(struct gv_plan_leg *legs, uint32_t count, bool is_provider,
                             const struct gv_proxy_shared *shared, struct named_model model,
                             const struct gv_prompt *prompt)
{
    for (struct gv_plan_leg *leg = legs; leg < legs + count; leg++) {
        char key[GV_KEY_MAX];
        char hash_key[GV_KEY_MAX];
        if (gv_key_compose(leg->pool, model.routed, key) != GV_OK ||
            gv_key_compose(leg->pool, model.hashed, hash_key) != GV_OK) {
            return GV_EINVAL;
        }
        leg->key = gv_mem_copy_text(GV_MEM_REQUEST, key);
        /* With any policy, the operations tell which sessions are at a provider. */
        bool is_hashed = is_provider || gv_policy_uses_prefix(shared->policies[leg->pool]);
        enum gv_err err = leg->key == NULL ? GV_ENOMEM
                          : is_hashed      ? hash_leg(leg, shared, hash_key, prompt)
                                           : GV_OK;
        if (err != GV_OK) {
            return err;
        }
    }
    return GV_OK;
}

static void deinit_legs(struct gv_plan_leg legs[GV_PLAN_LEGS_MAX])
{
    for (uint32_t i = 0; i < GV_PLAN_LEGS_MAX; i++) {
        gv_mem_free(GV_MEM_REQUEST, legs[i].chain);
        gv_mem_free(GV_MEM_REQUEST, legs[i].key);
        gv_mem_free(GV_MEM_REQUEST, legs[i].asked);
        legs[i] = (struct gv_plan_leg){.pool = legs[i].pool};
    }
}

void gv_plan_drop_other_side(struct gv_plan *plan)
{
    if (plan->other != NULL) {
        deinit_legs(plan->other->legs);
        gv_mem_free(GV_MEM_REQUEST, plan->other);
        plan->other = NULL;
    }
}

/* Copy a model name that is not in the body, but in the memory of the reader. */
static enum gv_err keep_model(struct gv_plan *plan, struct gv_slice body)
{
    uintptr_t at = (uintptr_t)plan->model.data;
    bool is_in_body = at >= (uintptr_t)body.data && at < (uintptr_t)body.data + body.len;
    return is_in_body ? GV_OK : gv_plan_own_model(plan);
}

enum gv_err gv_plan_own_model(struct gv_plan *plan)
{
    if (plan->model.len == 0 || plan->model_text != NULL) {
        return GV_OK;
    }
    plan->model_text = gv_mem_new(GV_MEM_REQUEST, plan->model.len);
    if (plan->model_text == NULL) {
        return GV_ENOMEM;
    }
    memcpy(plan->model_text, plan->model.data, plan->model.len);
    plan->model.data = (const uint8_t *)plan->model_text;
    return GV_OK;
}

/* Is this a character that Python's str.strip() removes? */
static bool is_blank(uint32_t code)
{
    return (code >= 0x09 && code <= 0x0d) || (code >= 0x1c && code <= 0x20) || code == 0x85 ||
           code == 0xa0 || code == 0x1680 || (code >= 0x2000 && code <= 0x200a) || code == 0x2028 ||
           code == 0x2029 || code == 0x202f || code == 0x205f || code == 0x3000;
}

/* The adapter of `name`, if that is `base`, a colon and more. SGLang ignores blanks around it. */
static struct gv_slice suffix_of(struct gv_slice name, struct gv_slice base)
{
    bool has_base = name.len > base.len && name.data[base.len] == ':' &&
                    gv_slice_equal(gv_slice_of(name.data, base.len), base);
    struct gv_slice adapter = gv_slice_of(NULL, 0);
    for (size_t at = base.len + 1, len; has_base && at < name.len; at += len) {
        len = gv_text_character(name.data + at, name.len - at);
        bool is_kept = len == 0 || !is_blank(gv_text_decode(name.data + at, len));
        len = len > 0 ? len : 1;
        if (is_kept) {
            adapter.data = adapter.len > 0 ? adapter.data : name.data + at;
            adapter.len = (size_t)(name.data + at + len - adapter.data);
        }
    }
    return adapter;
}

struct gv_slice gv_plan_adapter_suffix(const struct gv_plan *plan)
{
    bool has_both = plan->whole_name != NULL && plan->model.len > 0;
    return suffix_of(gv_slice_text(has_both ? plan->whole_name : ""), plan->model);
}

/* As in SGLang, an adapter in "model" takes precedence over "lora_path". */
static void plan_adapter(struct gv_plan *plan, struct named_model model,
                         const struct gv_prompt *prompt)
{
    struct gv_slice name = suffix_of(model.hashed, model.routed);
    if (name.len > 0) {
        plan->named_adapter = GV_NAMED_AS_SUFFIX;
    } else if (model.is_adapter || prompt->adapter.len == 0) {
        plan->named_adapter = model.is_adapter ? GV_NAMED_AS_MODEL : GV_NAMED_NO_ADAPTER;
        name = model.routed;
    } else {
        plan->named_adapter = GV_NAMED_AS_FIELD;
        name = prompt->adapter;
    }
    plan->loaded_model = name.len > 0 ? gv_model_hash(name) : 0;
}

static void plan_work(struct gv_plan *plan, const struct gv_registry_view *view,
                      const struct gv_prompt *prompt)
{
    const struct gv_request_size *size = &prompt->size;
    uint64_t bytes =
        size->input.text_bytes + size->input.tokens * (uint64_t)GV_LOAD_BYTES_PER_TOKEN;
    plan->batch_size = prompt->batch_size;
    plan->has_several_prompts = size->prompt_count > 1;
    plan->text_bytes = prompt->canonical.len;
    plan->salt_bytes = prompt->ends.salt;
    /* Few requests ask for samples, and only those need a pass over all workers. */
    bool has_samples = gv_request_size_sequences(size, ~0u) > gv_request_size_sequences(size, 0);
    unsigned honored = has_samples ? gv_engines_honored_samples(view, plan->model) : 0;
    plan->extra_sequences = gv_request_size_sequences(size, honored) - 1;
    plan->extra_bytes =
        size->prompt_count > 1 && bytes > plan->text_bytes ? bytes - plan->text_bytes : 0;
}

enum gv_err gv_plan_make(struct gv_plan *plan, const struct gv_proxy_shared *shared,
                         const struct gv_registry_view *view, enum gv_api api,
                         const struct gv_prompt *prompt, struct gv_slice body,
                         enum gv_problem *problem)
{
    const struct gv_api_spec *spec = gv_api_get(api);
    const char *default_model = "";
    struct named_model model = resolve_model(shared, view, prompt->model);
    if (is_placeholder(view, model.routed)) {
        *problem = GV_PROBLEM_NO_MODEL;
        return GV_EINVAL;
    }
    bool is_any_model = model.routed.len == 0 && !find_default_model(view, &default_model);
    const char *main_model =
        is_any_model && prompt->canonical.len > 0 ? gv_engines_find_main_model(view) : NULL;
    if (main_model != NULL) {
        model.routed = model.hashed = gv_slice_text(main_model);
        is_any_model = false;
    }
    if (is_any_model) {
        if (!spec->is_model_optional) {
            *problem = GV_PROBLEM_MISSING_MODEL;
            return GV_EINVAL;
        }
        default_model = ""; /* such as GET /version: any worker can answer */
    }
    memset(plan, 0, sizeof *plan);
    plan->kind = (uint32_t)api;
    plan->model = model.routed;
    plan->is_unlisted = model.is_unlisted;
    plan->names_odd_path = gv_engine_is_odd_path(prompt->model);
    plan->stream = prompt->stream;
    plan->records = prompt->records;
    plan_work(plan, view, prompt);
    plan->answered_bytes = prompt->answered_bytes;
    plan->opening_bytes = prompt->opening_bytes;
    plan->skips_cache = prompt->extras.prompt_logprobs || (prompt->extras.echo && prompt->logprobs);
    plan->ends_round = prompt->ends_round;
    plan->omits_media = prompt->omits_media;
    plan->max_tokens = prompt->max_tokens;
    plan->leg_count = 1;
    plan->view_version = view->version;
    plan->provider = gv_registry_find_provider_model(view, prompt->model);
    const struct gv_pools_query query = {shared, view, model.routed, prompt, body, is_any_model};
    enum gv_err err = plan->provider == NULL ? gv_pools_choose(plan, &query, problem) : GV_OK;
    if (err != GV_OK) {
        return err;
    }
    char awaited[GV_WORKER_MODEL_MAX];
    if (model.routed.len == 0) {
        bool is_awaited = default_model[0] == '\0' && !is_any_model;
        model.routed =
            gv_slice_text(is_awaited ? find_awaited_model(shared, awaited) : default_model);
        model.hashed = model.routed;
    }
    plan_adapter(plan, model, prompt);
    err = plan_legs(plan->legs, plan->leg_count, plan->provider != NULL, shared, model, prompt);
    if (err == GV_OK && plan->other != NULL) {
        err = plan_legs(plan->other->legs, plan->other->leg_count, false, shared, model, prompt);
    }
    *problem = err == GV_EINVAL ? GV_PROBLEM_NO_MODEL : *problem;
    if (err == GV_OK) {
        err = keep_model(plan, body);
    }
    if (err != GV_OK) {
        gv_plan_deinit(plan);
    }
    return err;
}

/* The text of the prompt is gone, so the new legs get no fingerprints. Their policies place the
 * request as they would a prompt that no worker has. */
bool gv_plan_add_side(struct gv_plan *plan, const struct gv_proxy_shared *shared,
                      const struct gv_registry_view *view, const struct gv_prompt *prompt,
                      struct gv_slice body)
{
    enum gv_pool pool;
    struct named_model model = {.is_unlisted = false};
    const char *ignored;
    bool is_changed = plan->view_version != view->version;
    plan->view_version = view->version;
    if (!is_changed || plan->provider != NULL ||
        gv_key_split(gv_slice_text(plan->legs[0].key), &pool, &model.routed) != GV_OK) {
        return false;
    }
    model.hashed = model.routed;
    bool is_any_model = plan->model.len == 0 && !find_default_model(view, &ignored);
    const struct gv_pools_query query = {shared, view, model.routed, prompt, body, is_any_model};
    const struct gv_prompt empty = {.asked_bytes = 0};
    if (gv_pools_add_other(plan, &query) != GV_OK || plan->other == NULL ||
        plan_legs(plan->other->legs, plan->other->leg_count, false, shared, model, &empty) !=
            GV_OK) {
        gv_plan_drop_other_side(plan);
        return false;
    }
    for (uint32_t i = 0; i < plan->other->leg_count; i++) {
        plan->other->legs[i].outline = plan->legs[0].outline;
    }
    plan->other->is_located = true;
    return true;
}

void gv_plan_deinit(struct gv_plan *plan)
{
    gv_mem_free(GV_MEM_REQUEST, plan->model_text);
    plan->model_text = NULL;
    gv_mem_free(GV_MEM_REQUEST, plan->whole_name);
    plan->whole_name = NULL;
    deinit_legs(plan->legs);
    gv_plan_drop_other_side(plan);
}

enum gv_problem gv_plan_problem(const struct gv_plan *plan, enum gv_pick_result result)
{
    switch (result) {
    case GV_PICK_PLACED:
        return GV_PROBLEM_NONE;
    case GV_PICK_NO_MODEL:
        return GV_PROBLEM_NO_MODEL;
    case GV_PICK_NO_TARGET:
        return GV_PROBLEM_NO_TARGET;
    case GV_PICK_NO_WORKER:
    case GV_PICK_HELD:
        break;
    }
    return plan->leg_count == 2 ? GV_PROBLEM_NO_PAIR : GV_PROBLEM_NO_AVAILABLE;
}
