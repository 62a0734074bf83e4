/* residency.c - see residency.h. */
#include "grapevine/routing/estimation/residency.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "routing/estimation/load_table.h"
#include <math.h>

struct entry {
    uint32_t model;
    uint32_t requests, own_requests;
    bool is_own; /* this node was the last to use it */
    uint64_t used_at_ms;
};

struct models {
    struct gv_residency_setup setup;
    struct gv_residency_report report; /* the newest */
    bool is_own_report;
    uint64_t complete_at_ms; /* of the newest complete report */
    uint32_t version, count;
    /* In the order of their claim to a slot: those with requests first, then by their last use. */
    struct entry entries[GV_RESIDENCY_MODELS_MAX];
};

struct residents {
    struct gv_mutex lock;
    struct models models;
};

/* Returns the worker's models, locked; NULL if it has none. */
static struct models *lock(struct gv_load_table *table, uint32_t worker, bool creates)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    struct residents *known = table->residents[worker];
    struct residents *made =
        known == NULL && creates ? gv_mem_new(GV_MEM_REGISTRY, sizeof *made) : NULL;
    if (made != NULL) {
        gv_mutex_init(&made->lock);
        table->has_residents = true;
        if (atomic_compare_exchange_strong(&table->residents[worker], &known, made)) {
            known = made;
        } else {
            gv_mutex_deinit(&made->lock);
            gv_mem_free(GV_MEM_REGISTRY, made);
        }
    }
    if (known == NULL) {
        return NULL;
    }
    gv_mutex_lock(&known->lock);
    return &known->models;
}

static void unlock(struct gv_load_table *table, uint32_t worker)
{
    struct residents *residents = table->residents[worker];
    gv_mutex_unlock(&residents->lock);
}

void gv_residency_reset(struct gv_load_table *table, uint32_t worker)
{
    struct models *models = lock(table, worker, false);
    if (models != NULL) {
        *models = (struct models){.count = 0};
        unlock(table, worker);
    }
}

void gv_residency_free(struct gv_load_table *table)
{
    for (uint32_t i = 0; table != NULL && table->has_residents && i < GV_WORKERS_MAX; i++) {
        struct residents *residents = table->residents[i];
        if (residents != NULL) {
            gv_mutex_deinit(&residents->lock);
            gv_mem_free(GV_MEM_REGISTRY, residents);
        }
    }
}

bool gv_residency_is_used(const struct gv_load_table *table)
{
    return table->has_residents;
}

/* ---- entries ---- */

static bool contains(const struct gv_model_set *set, uint32_t model)
{
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->models[i] == model) {
            return true;
        }
    }
    return false;
}

static uint32_t resolve(const struct models *models, uint32_t name)
{
    const struct gv_model_synonyms *synonyms = &models->setup.synonyms;
    for (uint32_t i = 0; i < synonyms->names.count; i++) {
        if (synonyms->names.models[i] == name) {
            return synonyms->models[i];
        }
    }
    return name;
}

static struct entry *find(struct models *models, uint32_t model)
{
    for (uint32_t i = 0; i < models->count; i++) {
        if (models->entries[i].model == model) {
            return &models->entries[i];
        }
    }
    return NULL;
}

/* NULL: all entries have requests. */
static struct entry *find_or_add(struct models *models, uint32_t model)
{
    struct entry *entry = find(models, model);
    if (entry != NULL) {
        return entry;
    }
    if (models->count < GV_RESIDENCY_MODELS_MAX) {
        models->count += 1;
    } else if (models->entries[models->count - 1].requests > 0) {
        return NULL;
    }
    entry = &models->entries[models->count - 1];
    *entry = (struct entry){.model = model};
    return entry;
}

/* A model with a higher claim keeps its slot longer; 0: it is not loaded. */
static uint64_t claim_of(const struct entry *entry)
{
    return entry->requests > 0 ? UINT64_MAX : entry->used_at_ms;
}

/* Restore the order, and drop the entries without a claim. The sort must be stable. */
static void sort(struct models *models)
{
    struct entry *entries = models->entries;
    for (uint32_t i = 1; i < models->count; i++) {
        for (uint32_t at = i; at > 0 && claim_of(&entries[at - 1]) < claim_of(&entries[at]); at--) {
            struct entry moved = entries[at];
            entries[at] = entries[at - 1];
            entries[at - 1] = moved;
        }
    }
    while (models->count > 0 && claim_of(&entries[models->count - 1]) == 0) {
        models->count -= 1;
    }
}

static void note_use(struct entry *entry, uint64_t at_ms, bool is_own)
{
    if (entry != NULL && at_ms > entry->used_at_ms) {
        entry->used_at_ms = at_ms;
        entry->is_own = is_own;
    }
}

static uint32_t slots_of(const struct models *models)
{
    return models->report.slots > 0 ? models->report.slots : models->setup.slots;
}

static bool needs_slot(const struct models *models, uint32_t model)
{
    return model != 0 && models->setup.model_count > 1 &&
           models->setup.model_count > slots_of(models) && !contains(&models->setup.base, model);
}

/* ---- what engines say ---- */

void gv_residency_set_up(struct gv_load_table *table, uint32_t worker,
                         const struct gv_residency_setup *setup)
{
    struct models *models = lock(table, worker, setup->model_count > 1);
    if (models != NULL) {
        /* What seemed an eviction may have been another name of a loaded model. */
        if (setup->synonyms.names.count > models->setup.synonyms.names.count) {
            models->report.slots = 0;
        }
        models->setup = *setup;
        unlock(table, worker);
    }
}

/* Forget the models that a complete report lacks, and return the number of slots that it shows; 0:
 * unknown. If a model is gone although it was used since the previous report, it cannot have
 * expired. So it was evicted, and the engine has as many slots as the report has models. */
static uint32_t drop_unloaded(struct models *models, const struct gv_residency_report *report)
{
    uint32_t slots = models->report.slots;
    uint32_t count = report->loaded.count;
    bool is_full = count == 0 || (slots > 0 && count > slots);
    for (uint32_t i = 0; i < models->count; i++) {
        struct entry *entry = &models->entries[i];
        if (entry->used_at_ms < report->at_ms && !contains(&report->loaded, entry->model)) {
            is_full |= entry->used_at_ms > models->complete_at_ms &&
                       resolve(models, entry->model) == entry->model;
            entry->used_at_ms = 0;
        }
    }
    models->complete_at_ms = report->at_ms;
    sort(models);
    return is_full ? count : slots;
}

static void apply(struct models *models, const struct gv_residency_report *named, bool is_own)
{
    if (named->at_ms <= models->report.at_ms) {
        return;
    }
    struct gv_residency_report report = *named;
    for (uint32_t i = 0; i < report.loaded.count; i++) {
        report.loaded.models[i] = resolve(models, report.loaded.models[i]);
    }
    uint32_t shown_slots = report.is_complete ? drop_unloaded(models, &report) : 0;
    shown_slots = models->setup.slots > 0 ? 0 : shown_slots; /* the engine's word counts more */
    models->report = report;
    models->report.slots = report.slots > 0 ? report.slots : shown_slots;
    models->is_own_report = is_own;
    models->version += is_own;
    for (uint32_t i = 0; i < report.loaded.count; i++) {
        if (!report.is_complete || find(models, report.loaded.models[i]) == NULL) {
            note_use(find_or_add(models, report.loaded.models[i]), report.at_ms, false);
            sort(models);
        }
    }
}

void gv_residency_report(struct gv_load_table *table, uint32_t worker,
                         const struct gv_residency_report *report)
{
    struct models *models = lock(table, worker, false);
    if (models != NULL) {
        apply(models, report, true);
        unlock(table, worker);
    }
}

/* ---- requests ---- */

uint32_t gv_residency_take(struct gv_load_table *table, uint32_t worker, uint32_t model)
{
    struct models *models = lock(table, worker, false);
    if (models == NULL) {
        return 0;
    }
    model = resolve(models, model);
    struct entry *entry = needs_slot(models, model) ? find_or_add(models, model) : NULL;
    if (entry != NULL) {
        entry->requests += 1;
        entry->own_requests += 1;
        models->version += 1;
        sort(models);
    }
    unlock(table, worker);
    return entry != NULL ? model : 0;
}

void gv_residency_give(struct gv_load_table *table, uint32_t worker, uint32_t model,
                       uint64_t used_at_ms)
{
    struct models *models = lock(table, worker, false);
    struct entry *entry = models != NULL ? find(models, model) : NULL;
    GV_ASSERT(entry != NULL && entry->own_requests > 0);
    entry->requests -= 1;
    entry->own_requests -= 1;
    note_use(entry, used_at_ms, true);
    models->version += 1;
    sort(models);
    unlock(table, worker);
}

/* ---- other nodes ---- */

uint32_t gv_residency_version(struct gv_load_table *table, uint32_t worker)
{
    const struct models *models = lock(table, worker, false);
    if (models == NULL) {
        return 0;
    }
    uint32_t version = models->version;
    unlock(table, worker);
    return version;
}

void gv_residency_own_record(struct gv_load_table *table, uint32_t worker,
                             struct gv_residency_record *record)
{
    *record = (struct gv_residency_record){.used.count = 0};
    const struct models *models = lock(table, worker, false);
    if (models == NULL) {
        return;
    }
    if (models->is_own_report) {
        record->report = models->report;
    }
    uint32_t idle_left = slots_of(models) > 0 ? slots_of(models) : GV_RESIDENCY_LIST_MAX;
    for (uint32_t i = 0;
         i < models->count && idle_left > 0 && record->used.count < GV_RESIDENCY_LIST_MAX; i++) {
        const struct entry *entry = &models->entries[i];
        idle_left -= entry->requests == 0;
        if (entry->own_requests > 0 || entry->is_own) {
            record->requests[record->used.count] = entry->own_requests;
            record->used_at_ms[record->used.count] = entry->is_own ? entry->used_at_ms : 0;
            gv_model_set_add(&record->used, entry->model);
        }
    }
    unlock(table, worker);
}

/* Requests that find no entry are taken out of the record, so that they are not subtracted. */
static void add_record(struct models *models, struct gv_residency_record *record)
{
    for (uint32_t i = 0; i < record->used.count; i++) {
        record->used.models[i] = resolve(models, record->used.models[i]);
        struct entry *entry = find_or_add(models, record->used.models[i]);
        if (entry == NULL) {
            record->requests[i] = 0;
            continue;
        }
        entry->requests += record->requests[i];
        if (record->used_at_ms[i] >= models->complete_at_ms) {
            note_use(entry, record->used_at_ms[i], false);
        }
        sort(models);
    }
    apply(models, &record->report, false);
}

static void subtract_record(struct models *models, const struct gv_residency_record *record)
{
    for (uint32_t i = 0; i < record->used.count; i++) {
        struct entry *entry = find(models, record->used.models[i]);
        if (entry != NULL && entry->requests - entry->own_requests >= record->requests[i]) {
            entry->requests -= record->requests[i];
        }
    }
    sort(models);
}

void gv_residency_receive(struct gv_load_table *table, uint32_t worker,
                          const struct gv_residency_record *record,
                          struct gv_residency_record **kept)
{
    if (record != NULL && *kept == NULL) {
        *kept = gv_mem_new(GV_MEM_REGISTRY, sizeof **kept);
    }
    struct models *models = *kept != NULL ? lock(table, worker, true) : NULL;
    if (models != NULL) {
        /* Adding first keeps the place of a model that still has requests. */
        const struct gv_residency_record before = **kept;
        if (record != NULL) {
            **kept = *record;
            add_record(models, *kept);
        }
        subtract_record(models, &before);
        unlock(table, worker);
    }
    if (record == NULL) {
        gv_mem_free(GV_MEM_REGISTRY, *kept);
        *kept = NULL;
    }
}

/* ---- decisions ---- */

static float age_at(const struct models *models, uint32_t place, uint64_t now_ms)
{
    if (place >= models->count) {
        return INFINITY;
    }
    uint64_t at_ms = claim_of(&models->entries[place]);
    return at_ms < now_ms ? (float)(now_ms - at_ms) : 0;
}

static struct gv_residency describe(struct models *models, uint32_t model, uint64_t now_ms)
{
    const struct entry *own = find(models, model);
    uint32_t place = own != NULL ? (uint32_t)(own - models->entries) : UINT32_MAX;
    uint32_t slots = slots_of(models) > 0 ? slots_of(models) : GV_RESIDENCY_MODELS_MAX;
    /* Without a known number of slots, any load may evict the model that was used last. */
    bool is_known = slots_of(models) > 0 || models->setup.shows_evictions;
    struct gv_residency result = {.requests = own != NULL ? own->requests : 0,
                                  .has_served = own != NULL && own->used_at_ms > 0,
                                  .slots = slots,
                                  .loaded_count = models->count < slots ? models->count : slots,
                                  .blocking_requests = UINT32_MAX,
                                  .age_ms = age_at(models, place, now_ms),
                                  .victim_age_ms = age_at(models, is_known ? slots - 1 : 0, now_ms),
                                  .evicted_age_ms = age_at(models, slots, now_ms)};
    for (uint32_t i = 0; i < models->count && models->entries[i].requests > 0; i++) {
        uint32_t requests = models->entries[i].requests;
        result.busy_count += 1;
        if (i >= slots) {
            result.waiting_requests += requests;
        } else if (requests < result.blocking_requests) {
            result.blocking_requests = requests;
        }
    }
    result.state = place < slots               ? GV_RESIDENT_NOW
                   : result.busy_count < slots ? GV_RESIDENT_ON_DEMAND
                                               : GV_RESIDENT_LATER;
    return result;
}

struct gv_residency gv_residency_of(struct gv_load_table *table, uint32_t worker, uint32_t model,
                                    uint64_t now_ms)
{
    struct gv_residency result = {.state = GV_RESIDENT_ALWAYS};
    struct models *models = lock(table, worker, false);
    if (models != NULL) {
        model = resolve(models, model);
        result = needs_slot(models, model) ? describe(models, model, now_ms) : result;
        unlock(table, worker);
    }
    return result;
}
