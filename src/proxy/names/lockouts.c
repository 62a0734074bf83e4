/* lockouts.c - see lockouts.h. */
#include "grapevine/proxy/access/lockouts.h"

#include "grapevine/base/lock.h"
#include "grapevine/routing/workers/providers.h"

#include <stdio.h>
#include <string.h>

/* A name that callers may ask for, under one table of rules. */
struct asked {
    const struct gv_registry_view *view;
    const struct gv_names *names;
    const struct gv_name_rule *rule; /* NULL: none applies */
    const char *name;
};

static struct asked ask(const struct gv_registry_view *view, const struct gv_names *names,
                        const char *name)
{
    const struct gv_name_rule *rule = gv_names_find(names, gv_slice_text(name));
    rule = rule != NULL ? rule : gv_names_find_pattern(names, gv_slice_text(name));
    return (struct asked){.view = view, .names = names, .rule = rule, .name = name};
}

/* The models that a caller with `list` gets; NULL stands for a caller who may use all. */
static struct gv_name_choices choices_of(struct asked asked, const struct gv_allowlist *list)
{
    struct gv_name_choices choices = {};
    struct gv_slice name = gv_slice_text(asked.name);
    if (asked.rule != NULL) {
        const struct gv_ruled_name ruled = {list, asked.view, asked.rule, name};
        gv_names_select(asked.names, asked.rule,
                        list != NULL ? gv_model_access_query(&ruled) : (struct gv_names_query){},
                        &choices);
    } else if ((gv_model_access_is_served(asked.view, name) ||
                gv_registry_find_provider_model(asked.view, name) != NULL) &&
               (list == NULL || gv_model_access_allows(list, asked.view, name))) {
        choices.list[choices.count++].model = asked.name;
    }
    return choices;
}

bool gv_lockout_holds(const struct gv_allowlist *list, const struct gv_registry_view *view,
                      const char *name)
{
    struct asked asked = ask(view, view->names, name);
    return asked.rule != NULL && choices_of(asked, list).count == 0;
}

/* ---- a change of the rules ---- */

/* The first model that is a fallback, or that is none; NULL: there is no such model. */
static const char *find_first(const struct gv_name_choices *choices, bool is_fallback)
{
    for (uint32_t i = 0; i < choices->count; i++) {
        if (choices->list[i].is_fallback == is_fallback) {
            return choices->list[i].model;
        }
    }
    return nullptr;
}

/* A full list may have left out the models that differ. */
static bool are_equal(const struct gv_name_choices *a, const struct gv_name_choices *b)
{
    bool is_equal = a->count == b->count && a->count < GV_NAMES_CHOICES_MAX;
    for (uint32_t i = 0; is_equal && i < a->count; i++) {
        is_equal = strcmp(a->list[i].model, b->list[i].model) == 0 &&
                   a->list[i].is_fallback == b->list[i].is_fallback;
    }
    return is_equal;
}

/* A change of the rules, as it affects one name. */
struct change {
    struct asked before, after;
    struct gv_name_choices offered; /* afterwards, to a caller who may use all models */
};

/* The model that `list` needs in order to lose no target, or no fallback; NULL: it loses none. */
static const char *find_needed(const struct change *change, const struct gv_allowlist *list,
                               bool is_fallback)
{
    struct gv_name_choices after = choices_of(change->after, list);
    if (find_first(&after, is_fallback) != NULL) {
        return nullptr;
    }
    struct gv_name_choices before = choices_of(change->before, list);
    return find_first(&before, is_fallback) != NULL ? find_first(&change->offered, is_fallback)
                                                    : nullptr;
}

static bool find_loss(const struct gv_config *config, const struct change *change, bool is_fallback,
                      char why[GV_NAMES_WHY_BYTES])
{
    struct gv_slice first = {};
    const char *needed = nullptr;
    size_t count = 0;
    for (size_t i = 0; i < config->allowlist_count; i++) {
        struct gv_slice tenant = gv_allowlist_tenant(config, i);
        struct gv_allowlist list = gv_allowlist_of(config, tenant);
        const char *model = find_needed(change, &list, is_fallback);
        if (model != NULL && count++ == 0) {
            first = tenant;
            needed = model;
        }
    }
    if (count > 0) {
        char others[48] = "";
        if (count > 1) {
            (void)snprintf(others, sizeof others, " and %zu more", count - 1);
        }
        (void)snprintf(why, GV_NAMES_WHY_BYTES,
                       "tenant %.*s%s would lose %s'%.80s'; first add '%.80s' to %s in "
                       "--tenant-models and reload",
                       (int)first.len, (const char *)first.data, others,
                       is_fallback ? "the fallback of " : "", change->after.name, needed,
                       count > 1 ? "their lists" : "its list");
    }
    return count > 0;
}

static bool takes_name(const struct gv_config *config, const struct gv_registry_view *view,
                       const struct gv_names *next, const char *name, char why[GV_NAMES_WHY_BYTES])
{
    struct change change = {.before = ask(view, view->names, name), .after = ask(view, next, name)};
    if (change.before.rule == NULL && change.after.rule == NULL) {
        return false;
    }
    struct gv_name_choices former = choices_of(change.before, nullptr);
    change.offered = choices_of(change.after, nullptr);
    return !are_equal(&former, &change.offered) &&
           (find_loss(config, &change, false, why) || find_loss(config, &change, true, why));
}

/* Rules nest, and patterns take the names of models too, so every name is looked at. */
bool gv_lockout_would_follow(const struct gv_config *config, const struct gv_registry_view *view,
                             const struct gv_names *next, char why[GV_NAMES_WHY_BYTES])
{
    const struct gv_names *tables[] = {next, view->names};
    bool takes = false;
    if (config->allowlist_count == 0) {
        return false;
    }
    for (size_t t = 0; t < sizeof tables / sizeof tables[0]; t++) {
        for (uint32_t i = 0; !takes && i < gv_names_count(tables[t]); i++) {
            takes = takes_name(config, view, next, gv_names_get(tables[t], i)->name, why);
        }
    }
    for (uint32_t w = 0; w < view->count; w++) {
        const struct gv_worker *worker = &view->workers[w];
        for (uint32_t i = 0; !takes && i < worker->model_count; i++) {
            bool was_seen =
                w > 0 && view->workers[w - 1].model_count > 0 &&
                gv_worker_serves(&view->workers[w - 1], gv_slice_text(worker->models[i]));
            takes = !was_seen && takes_name(config, view, next, worker->models[i], why);
        }
    }
    for (uint32_t i = 0; !takes && i < gv_providers_model_count(view->providers); i++) {
        takes = takes_name(config, view, next, view->providers->models[i]->name, why);
    }
    return takes;
}

/* ---- refusals ---- */

static struct gv_mutex lock = {PTHREAD_MUTEX_INITIALIZER};
static struct gv_lockout refusals[GV_LOCKOUTS_MAX]; /* an unused one has no tenant */

void gv_lockouts_add(struct gv_slice tenant, const struct gv_name_rule *rule, uint64_t now_ms)
{
    if (tenant.len == 0) {
        return;
    }
    gv_mutex_lock(&lock);
    struct gv_lockout *place = refusals;
    for (struct gv_lockout *at = refusals; at < refusals + GV_LOCKOUTS_MAX; at++) {
        if (gv_slice_is(tenant, at->tenant) && strcmp(at->name, rule->name) == 0) {
            place = at;
            break;
        }
        place = at->at_ms < place->at_ms ? at : place;
    }
    (void)gv_slice_copy_text(tenant, place->tenant, sizeof place->tenant);
    (void)gv_slice_copy_text(gv_slice_text(rule->name), place->name, sizeof place->name);
    place->at_ms = now_ms;
    gv_mutex_unlock(&lock);
}

uint32_t gv_lockouts_recent(uint64_t now_ms, struct gv_lockout recent[GV_LOCKOUTS_MAX])
{
    uint32_t count = 0;
    gv_mutex_lock(&lock);
    for (const struct gv_lockout *at = refusals; at < refusals + GV_LOCKOUTS_MAX; at++) {
        if (at->tenant[0] != '\0' && now_ms <= at->at_ms + GV_LOCKOUT_MEMORY_MS) {
            recent[count++] = *at;
        }
    }
    gv_mutex_unlock(&lock);
    return count;
}
