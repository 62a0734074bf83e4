/*
 * departed_models.c - see departed_models.h: a map by "pool::model", and a list by age.
 */
#include "grapevine/routing/workers/departed_models.h"

#include "grapevine/base/list.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/map.h"

#define CURSOR_DECLARED (SIZE_MAX / 2 + 1) /* cursors from here on point into `declared` */

struct entry {
    struct gv_list by_age;
    uint64_t since_ms; /* the time of the first tick after the departure */
    bool is_stamped;   /* `since_ms` is set */
    bool is_remote;    /* another node has reported the departure */
    bool is_new;       /* not published yet; in `declared`: repeated in the current round */
    char key[GV_KEY_MAX];
};

struct gv_departed_models {
    struct gv_mutex lock;   /* guards the rest */
    struct gv_map by_key;   /* owns the entries */
    struct gv_list ages;    /* the same, oldest first */
    struct gv_map declared; /* owns its entries, which have no age */
    uint64_t keep_ms;
};

struct gv_departed_models *gv_departed_models_new(void)
{
    struct gv_departed_models *models = gv_mem_new(GV_MEM_REGISTRY, sizeof *models);
    if (models != NULL) {
        gv_mutex_init(&models->lock);
        /* The hash tables need no secret against collisions, because clients cannot add names. */
        gv_map_init(&models->by_key, GV_MEM_REGISTRY, GV_DEPARTED_MODELS_MAX, NULL);
        gv_map_init(&models->declared, GV_MEM_REGISTRY, GV_DEPARTED_MODELS_MAX, NULL);
        gv_list_init(&models->ages);
    }
    return models;
}

static struct entry *entry_at(struct gv_list *link)
{
    return GV_CONTAINER(link, struct entry, by_age);
}

/* Remove and free an entry of `by_key`. NULL is fine. */
static void forget(struct gv_departed_models *models, struct entry *entry)
{
    if (entry != NULL) {
        (void)gv_map_take(&models->by_key, gv_slice_text(entry->key));
        gv_list_remove(&entry->by_age);
        gv_mem_free(GV_MEM_REGISTRY, entry);
    }
}

void gv_departed_models_free(struct gv_departed_models *models)
{
    if (models != NULL) {
        gv_departed_models_tick(models, 0, 0);
        gv_map_deinit_with_values(&models->declared, GV_MEM_REGISTRY);
        gv_map_deinit(&models->by_key);
        gv_mutex_deinit(&models->lock);
        gv_mem_free(GV_MEM_REGISTRY, models);
    }
}

void gv_departed_models_tick(struct gv_departed_models *models, uint64_t now_ms, uint64_t keep_ms)
{
    gv_mutex_lock(&models->lock);
    models->keep_ms = keep_ms;
    for (struct gv_list *at = models->ages.prev; at != &models->ages && !entry_at(at)->is_stamped;
         at = at->prev) {
        entry_at(at)->since_ms = now_ms;
        entry_at(at)->is_stamped = true;
    }
    GV_LIST_EACH(&models->ages, at, following)
    {
        if (keep_ms > 0 && now_ms < entry_at(at)->since_ms + keep_ms) {
            break;
        }
        forget(models, entry_at(at));
    }
    gv_map_shrink(&models->by_key);
    gv_mutex_unlock(&models->lock);
}

/* Find a model's entry in `map`, or return NULL. The caller holds the lock. */
static struct entry *find(const struct gv_map *map, enum gv_pool pool, struct gv_slice model)
{
    char key[GV_KEY_MAX];
    return map->count > 0 && model.len > 0 && gv_key_compose(pool, model, key) == GV_OK
               ? gv_map_find(map, gv_slice_text(key))
               : NULL;
}

/* Add a model as the newest entry, replacing its old one. The caller holds the lock. */
static void add(struct gv_departed_models *models, enum gv_pool pool, struct gv_slice model,
                bool is_remote)
{
    struct entry *entry = models->keep_ms > 0 ? gv_mem_new(GV_MEM_REGISTRY, sizeof *entry) : NULL;
    if (entry == NULL) {
        return;
    }
    forget(models, find(&models->by_key, pool, model));
    if (models->by_key.count == GV_DEPARTED_MODELS_MAX) {
        forget(models, entry_at(models->ages.next));
    }
    entry->is_remote = is_remote;
    entry->is_new = !is_remote;
    if (gv_key_compose(pool, model, entry->key) == GV_OK &&
        gv_map_put(&models->by_key, gv_slice_text(entry->key), entry) == GV_OK) {
        gv_list_add(&models->ages, &entry->by_age);
    } else {
        gv_mem_free(GV_MEM_REGISTRY, entry);
    }
}

void gv_departed_models_add(struct gv_departed_models *models, enum gv_pool pool,
                            struct gv_slice model)
{
    gv_mutex_lock(&models->lock);
    add(models, pool, model, false);
    gv_mutex_unlock(&models->lock);
}

void gv_departed_models_apply_record(struct gv_departed_models *models, enum gv_pool pool,
                                     struct gv_slice model, bool has_departed)
{
    gv_mutex_lock(&models->lock);
    struct entry *entry = find(&models->by_key, pool, model);
    if (entry != NULL && !entry->is_remote) {
        entry->is_new &= !has_departed; /* another node has published it already */
    } else if (has_departed) {
        add(models, pool, model, true);
    } else {
        forget(models, entry);
    }
    gv_mutex_unlock(&models->lock);
}

void gv_departed_models_declare(struct gv_departed_models *models, enum gv_pool pool,
                                struct gv_slice model)
{
    gv_mutex_lock(&models->lock);
    struct entry *entry = find(&models->declared, pool, model);
    if (entry == NULL && model.len > 0 && model.len < GV_WORKER_MODEL_MAX) {
        entry = gv_mem_new(GV_MEM_REGISTRY, sizeof *entry);
        if (entry != NULL &&
            (gv_key_compose(pool, model, entry->key) != GV_OK ||
             gv_map_put(&models->declared, gv_slice_text(entry->key), entry) != GV_OK)) {
            gv_mem_free(GV_MEM_REGISTRY, entry);
            entry = NULL;
        }
    }
    if (entry != NULL) {
        entry->is_new = true;
    }
    gv_mutex_unlock(&models->lock);
}

void gv_departed_models_end_declarations(struct gv_departed_models *models)
{
    struct entry *entry;
    gv_mutex_lock(&models->lock);
    for (size_t at = 0; (entry = gv_map_next_value(&models->declared, &at)) != NULL;) {
        if (entry->is_new) {
            entry->is_new = false;
        } else {
            gv_mem_free(GV_MEM_REGISTRY, gv_map_take(&models->declared, gv_slice_text(entry->key)));
        }
    }
    gv_mutex_unlock(&models->lock);
}

static void copy_entry(const struct entry *entry, enum gv_pool *pool,
                       char model[GV_WORKER_MODEL_MAX])
{
    struct gv_slice name;
    enum gv_err err = gv_key_split(gv_slice_text(entry->key), pool, &name);
    GV_ASSERT(err == GV_OK); /* the key comes from gv_key_compose() */
    (void)gv_slice_copy_text(name, model, GV_WORKER_MODEL_MAX);
}

bool gv_departed_models_take_new(struct gv_departed_models *models, enum gv_pool *pool,
                                 char model[GV_WORKER_MODEL_MAX])
{
    gv_mutex_lock(&models->lock);
    struct gv_list *at = models->ages.prev;
    while (at != &models->ages && !entry_at(at)->is_new) {
        at = at->prev;
    }
    bool has_new = at != &models->ages;
    if (has_new) {
        entry_at(at)->is_new = false;
        copy_entry(entry_at(at), pool, model);
    }
    gv_mutex_unlock(&models->lock);
    return has_new;
}

uint64_t gv_departed_models_keep_ms(struct gv_departed_models *models)
{
    gv_mutex_lock(&models->lock);
    uint64_t keep_ms = models->keep_ms;
    gv_mutex_unlock(&models->lock);
    return keep_ms;
}

void gv_departed_models_remove(struct gv_departed_models *models, enum gv_pool pool,
                               struct gv_slice model)
{
    gv_mutex_lock(&models->lock);
    forget(models, find(&models->by_key, pool, model));
    gv_mutex_unlock(&models->lock);
}

bool gv_departed_models_has(struct gv_departed_models *models, struct gv_slice model)
{
    bool has = false;
    gv_mutex_lock(&models->lock);
    for (enum gv_pool pool = 0; pool < GV_POOL_COUNT && !has; pool++) {
        has = find(&models->by_key, pool, model) != NULL ||
              find(&models->declared, pool, model) != NULL;
    }
    gv_mutex_unlock(&models->lock);
    return has;
}

bool gv_departed_models_has_in(struct gv_departed_models *models, enum gv_pool pool,
                               struct gv_slice model)
{
    gv_mutex_lock(&models->lock);
    bool has =
        find(&models->by_key, pool, model) != NULL || find(&models->declared, pool, model) != NULL;
    gv_mutex_unlock(&models->lock);
    return has;
}

bool gv_departed_models_is_declared(struct gv_departed_models *models, enum gv_pool pool,
                                    struct gv_slice model)
{
    gv_mutex_lock(&models->lock);
    bool is_declared = find(&models->declared, pool, model) != NULL;
    gv_mutex_unlock(&models->lock);
    return is_declared;
}

bool gv_departed_models_next(struct gv_departed_models *models, size_t *cursor, enum gv_pool *pool,
                             char model[GV_WORKER_MODEL_MAX])
{
    struct gv_slice key;
    void *entry;
    gv_mutex_lock(&models->lock);
    bool has_next = *cursor < CURSOR_DECLARED && gv_map_next(&models->by_key, cursor, &key, &entry);
    if (!has_next) {
        size_t at = *cursor < CURSOR_DECLARED ? 0 : *cursor - CURSOR_DECLARED;
        has_next = gv_map_next(&models->declared, &at, &key, &entry);
        *cursor = CURSOR_DECLARED + at;
    }
    if (has_next) {
        copy_entry(entry, pool, model);
    }
    gv_mutex_unlock(&models->lock);
    return has_next;
}
