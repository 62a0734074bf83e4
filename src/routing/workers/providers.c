/* providers.c - see providers.h. */
#include "grapevine/routing/workers/providers.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include <stdio.h>

#define FIRST_BACKOFF_MS 1000u

struct entry {
    struct gv_provider_model model; /* first member, so a model can be cast back */
    const char *listed;             /* the array model.worker.models */
    struct gv_mutex lock;           /* guards the members below */
    uint64_t poll_at_ms;
    uint64_t backoff_ms; /* the last one; 0: there has been output since */
    struct gv_provider_condition condition;
    uint64_t outcomes; /* a bit for each of the latest requests, the last one lowest; 1: rejected */
    uint32_t outcome_count;
    struct gv_provider_rejection rejection; /* the last one */
};

static_assert(GV_PROVIDER_OUTCOMES_MAX == 64, "an outcome is one bit of a word");

static struct entry *entry_of(const struct gv_provider_model *model)
{
    return (struct entry *)(uintptr_t)model;
}

/* ---- the table ---- */

struct gv_providers *gv_providers_new(void)
{
    return gv_mem_new(GV_MEM_GENERAL, sizeof(struct gv_providers));
}

void gv_providers_free(struct gv_providers *providers)
{
    if (providers == NULL) {
        return;
    }
    for (uint32_t i = 0; i < providers->model_count; i++) {
        gv_mutex_deinit(&entry_of(providers->models[i])->lock);
        gv_mem_free(GV_MEM_GENERAL, providers->models[i]);
    }
    for (uint32_t i = 0; i < providers->count; i++) {
        gv_mem_free(GV_MEM_GENERAL, providers->list[i]->key);
        gv_mem_free(GV_MEM_GENERAL, providers->list[i]->proxy);
        gv_mem_free(GV_MEM_GENERAL, providers->list[i]->dialect);
        for (uint32_t j = 0; j < providers->list[i]->header_count; j++) {
            gv_mem_free(GV_MEM_GENERAL, providers->list[i]->headers[j]);
        }
        gv_mem_free(GV_MEM_GENERAL, providers->list[i]);
    }
    gv_mem_free(GV_MEM_GENERAL, providers);
}

struct gv_provider *gv_providers_add(struct gv_providers *providers, const char *name,
                                     const char *url)
{
    struct gv_provider *provider =
        providers->count < GV_PROVIDERS_MAX ? gv_mem_new(GV_MEM_GENERAL, sizeof *provider) : NULL;
    if (provider != NULL) {
        (void)gv_slice_copy_text(gv_slice_text(name), provider->name, sizeof provider->name);
        (void)gv_slice_copy_text(gv_slice_text(url), provider->url, sizeof provider->url);
        providers->list[providers->count++] = provider;
    }
    return provider;
}

struct gv_provider_model *gv_providers_add_model(struct gv_providers *providers,
                                                 const struct gv_provider *provider,
                                                 struct gv_slice name, struct gv_slice remote)
{
    struct entry *entry = providers->model_count < GV_PROVIDER_MODELS_MAX
                              ? gv_mem_new(GV_MEM_GENERAL, sizeof *entry)
                              : NULL;
    if (entry == NULL) {
        return NULL;
    }
    struct gv_provider_model *model = &entry->model;
    gv_mutex_init(&entry->lock);
    entry->listed = model->name;
    model->provider = provider;
    (void)gv_slice_copy_text(name, model->name, sizeof model->name);
    (void)gv_slice_copy_text(remote, model->remote, sizeof model->remote);
    struct gv_worker worker;
    gv_worker_blank(&worker);
    worker.state = GV_WORKER_READY;
    worker.models = &entry->listed;
    worker.model_count = 1;
    worker.provider = model;
    /* No engine's URL has a fragment. A new base URL makes a new worker, so that no connection to
     * the old host is used again. */
    (void)snprintf(worker.url, sizeof worker.url, "%s#%s", provider->url, model->name);
    gv_worker_identify(&worker);
    model->worker = worker;
    providers->models[providers->model_count++] = model;
    return model;
}

struct gv_provider *gv_providers_find(const struct gv_providers *providers, struct gv_slice name)
{
    for (uint32_t i = 0; providers != NULL && i < providers->count; i++) {
        if (gv_slice_is(name, providers->list[i]->name)) {
            return providers->list[i];
        }
    }
    return NULL;
}

struct gv_provider_model *gv_providers_find_model(const struct gv_providers *providers,
                                                  struct gv_slice name)
{
    for (uint32_t i = 0; i < gv_providers_model_count(providers); i++) {
        if (gv_slice_is(name, providers->models[i]->name)) {
            return providers->models[i];
        }
    }
    return NULL;
}

const struct gv_worker *gv_providers_find_worker(const struct gv_providers *providers,
                                                 const char *url)
{
    for (uint32_t i = 0; i < gv_providers_model_count(providers); i++) {
        if (strcmp(url, providers->models[i]->worker.url) == 0) {
            return &providers->models[i]->worker;
        }
    }
    return NULL;
}

struct gv_slice gv_provider_header_name(const struct gv_provider *provider, uint32_t i)
{
    GV_ASSERT(i < provider->header_count);
    return gv_slice_of(provider->headers[i], strcspn(provider->headers[i], ":"));
}

struct gv_slice gv_provider_header_value(const struct gv_provider *provider, uint32_t i)
{
    size_t name_bytes = gv_provider_header_name(provider, i).len;
    return gv_slice_trim(gv_slice_text(provider->headers[i] + name_bytes + 1));
}

bool gv_provider_has_header(const struct gv_provider *provider, struct gv_slice name)
{
    for (uint32_t i = 0; i < provider->header_count; i++) {
        if (gv_slice_equal_nocase(gv_provider_header_name(provider, i), name)) {
            return true;
        }
    }
    return false;
}

static bool has_same_key(const struct gv_provider *one, const struct gv_provider *other)
{
    return strcmp(one->key != NULL ? one->key : "", other->key != NULL ? other->key : "") == 0;
}

bool gv_providers_differ_in_keys(const struct gv_providers *one, const struct gv_providers *other)
{
    for (uint32_t i = 0; one != NULL && i < one->count; i++) {
        const struct gv_provider *same =
            gv_providers_find(other, gv_slice_text(one->list[i]->name));
        if (same != NULL && !has_same_key(one->list[i], same)) {
            return true;
        }
    }
    return false;
}

/* A refusal is not taken over, because the reload may have mended its cause. */
void gv_providers_inherit(struct gv_providers *providers, const struct gv_providers *old)
{
    for (uint32_t i = 0; i < gv_providers_model_count(providers); i++) {
        const struct gv_provider_model *model = providers->models[i];
        const struct gv_provider_model *was =
            gv_providers_find_model(old, gv_slice_text(model->name));
        if (was == NULL || strcmp(was->worker.url, model->worker.url) != 0 ||
            strcmp(was->remote, model->remote) != 0 ||
            !has_same_key(was->provider, model->provider)) {
            continue;
        }
        struct gv_provider_condition condition = gv_provider_condition(was, 0);
        if (condition.pause != GV_PAUSE_REFUSED) {
            entry_of(model)->condition = condition;
        }
    }
}

/* ---- conditions ---- */

struct gv_provider_condition gv_provider_condition(const struct gv_provider_model *model,
                                                   uint64_t wall_ms)
{
    struct entry *entry = entry_of(model);
    gv_mutex_lock(&entry->lock);
    struct gv_provider_condition condition = entry->condition;
    gv_mutex_unlock(&entry->lock);
    if (wall_ms >= condition.resumes_at_ms) {
        condition.pause = GV_PAUSE_NONE;
        condition.resumes_at_ms = 0;
    }
    return condition;
}

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

bool gv_provider_note(const struct gv_provider_model *model, struct gv_provider_condition news,
                      uint64_t wall_ms)
{
    GV_ASSERT(news.pause < GV_PAUSE_COUNT);
    struct entry *entry = entry_of(model);
    struct gv_provider_condition *known = &entry->condition;
    gv_mutex_lock(&entry->lock);
    bool was_paused = wall_ms < known->resumes_at_ms;
    if (news.pause != GV_PAUSE_NONE && news.resumes_at_ms > known->resumes_at_ms) {
        known->pause = news.pause;
        known->resumes_at_ms = least(news.resumes_at_ms, wall_ms + GV_PROVIDER_PAUSE_MAX_MS);
    }
    if (news.reported_at_ms > known->reported_at_ms) {
        known->reported_at_ms = least(news.reported_at_ms, wall_ms);
        known->wait_ms = (uint32_t)least(news.wait_ms, GV_PROVIDER_PAUSE_MAX_MS);
    }
    bool is_paused = wall_ms < known->resumes_at_ms;
    gv_mutex_unlock(&entry->lock);
    return is_paused && !was_paused;
}

/* Requests that were sent together are refused together, and count once. */
uint64_t gv_provider_take_backoff_ms(const struct gv_provider_model *model, uint64_t wall_ms)
{
    struct entry *entry = entry_of(model);
    gv_mutex_lock(&entry->lock);
    if (entry->backoff_ms == 0) {
        entry->backoff_ms = FIRST_BACKOFF_MS;
    } else if (wall_ms >= entry->condition.resumes_at_ms) {
        entry->backoff_ms = least(2 * entry->backoff_ms, GV_PROVIDER_BACKOFF_MAX_MS);
    }
    uint64_t backoff_ms = entry->backoff_ms;
    gv_mutex_unlock(&entry->lock);
    return backoff_ms;
}

static void add_outcome(struct entry *entry, bool is_rejected)
{
    entry->outcomes = entry->outcomes << 1 | is_rejected;
    entry->outcome_count += entry->outcome_count < GV_PROVIDER_OUTCOMES_MAX;
}

void gv_provider_note_output(const struct gv_provider_model *model)
{
    struct entry *entry = entry_of(model);
    gv_mutex_lock(&entry->lock);
    entry->backoff_ms = 0;
    add_outcome(entry, false);
    gv_mutex_unlock(&entry->lock);
}

static bool is_shown(const struct gv_provider_rejection *rejection, uint64_t wall_ms)
{
    return wall_ms < rejection->at_ms + GV_PROVIDER_REJECTION_SHOWN_MS;
}

bool gv_provider_note_rejection(const struct gv_provider_model *model,
                                const struct gv_provider_rejection *rejection)
{
    struct entry *entry = entry_of(model);
    gv_mutex_lock(&entry->lock);
    bool is_first =
        entry->outcomes == 0 || rejection->at_ms / 1000 != entry->rejection.at_ms / 1000;
    if (entry->outcomes != 0 && !is_shown(&entry->rejection, rejection->at_ms)) {
        entry->outcomes = 0;
        entry->outcome_count = 0;
    }
    add_outcome(entry, true);
    entry->rejection = *rejection;
    gv_mutex_unlock(&entry->lock);
    return is_first;
}

struct gv_provider_rejections gv_provider_rejections(const struct gv_provider_model *model,
                                                     uint64_t wall_ms)
{
    struct entry *entry = entry_of(model);
    struct gv_provider_rejections rejections = {.request_count = 0};
    gv_mutex_lock(&entry->lock);
    if (entry->outcomes != 0 && is_shown(&entry->rejection, wall_ms)) {
        rejections.request_count = entry->outcome_count;
        rejections.last = entry->rejection;
        for (uint64_t rest = entry->outcomes; rest != 0; rest &= rest - 1) {
            rejections.rejected_count += 1;
        }
    }
    gv_mutex_unlock(&entry->lock);
    return rejections;
}

bool gv_provider_take_poll(const struct gv_provider_model *model, uint64_t now_ms,
                           uint64_t interval_ms)
{
    struct entry *entry = entry_of(model);
    gv_mutex_lock(&entry->lock);
    bool is_due = now_ms >= entry->poll_at_ms;
    entry->poll_at_ms = is_due ? now_ms + interval_ms : entry->poll_at_ms;
    gv_mutex_unlock(&entry->lock);
    return is_due;
}

uint64_t gv_provider_wait_ms(const struct gv_provider_model *model, uint64_t wall_ms)
{
    struct gv_provider_condition condition = gv_provider_condition(model, wall_ms);
    uint64_t ends_at_ms = condition.reported_at_ms + condition.wait_ms;
    return ends_at_ms > wall_ms ? least(ends_at_ms - wall_ms, condition.wait_ms) : 0;
}

const char *gv_provider_pause_name(enum gv_provider_pause pause)
{
    static const char *const names[GV_PAUSE_COUNT] = {"ready", "throttled", "no_credit", "refused"};
    GV_ASSERT(pause < GV_PAUSE_COUNT);
    return names[pause];
}
