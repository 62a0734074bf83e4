/* names.c - see names.h. */
#include "grapevine/routing/names/names.h"

#include "grapevine/base/array.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define LINKS_MAX  (GV_NAMES_TARGETS_MAX + GV_NAMES_FALLBACKS_MAX)
#define VISITS_MAX 128u /* the most names that one resolution visits, to bound its time */

struct gv_names {
    uint32_t references;
    uint32_t count;
    bool has_pattern;
    struct gv_name_rule rules[]; /* sorted by name; their strings follow in the same allocation */
};

/* Write the names of a rule's targets and then of its fallbacks to `links`. Returns their
 * number. */
static uint32_t links_of(const struct gv_name_rule *rule, const char *links[LINKS_MAX])
{
    for (uint32_t i = 0; i < rule->target_count; i++) {
        links[i] = rule->targets[i].name;
    }
    for (uint32_t i = 0; i < rule->fallback_count; i++) {
        links[rule->target_count + i] = rule->fallbacks[i];
    }
    return rule->target_count + rule->fallback_count;
}

/* ---- one rule ---- */

static bool check_name(const char *name, char why[GV_NAMES_WHY_BYTES])
{
    size_t len = 0;
    while ((uint8_t)name[len] >= 0x20 && name[len] != 0x7f) {
        len += 1;
    }
    if (len == 0 || len >= GV_WORKER_MODEL_MAX || name[len] != '\0') {
        snprintf(why, GV_NAMES_WHY_BYTES,
                 "a model name must have 1 to %d bytes and no control character",
                 GV_WORKER_MODEL_MAX - 1);
        return false;
    }
    return true;
}

static bool check_numbers(const struct gv_name_rule *rule, char why[GV_NAMES_WHY_BYTES])
{
    if (rule->target_count > GV_NAMES_TARGETS_MAX ||
        rule->fallback_count > GV_NAMES_FALLBACKS_MAX ||
        rule->target_count + rule->fallback_count == 0) {
        snprintf(why, GV_NAMES_WHY_BYTES,
                 "'%s' needs a target or a fallback, and may have %u targets and %u fallbacks",
                 rule->name, GV_NAMES_TARGETS_MAX, GV_NAMES_FALLBACKS_MAX);
        return false;
    }
    uint32_t largest = 0;
    for (uint32_t i = 0; i < rule->target_count; i++) {
        largest = rule->targets[i].weight > largest ? rule->targets[i].weight : largest;
    }
    if (rule->target_count > 0 && (largest == 0 || largest > GV_NAMES_WEIGHT_MAX)) {
        snprintf(why, GV_NAMES_WHY_BYTES,
                 "the weights of '%s' must be at most %u, and one must be above 0", rule->name,
                 GV_NAMES_WEIGHT_MAX);
        return false;
    }
    if (rule->fallback_wait_ms > GV_NAMES_WAIT_MAX_MS) {
        snprintf(why, GV_NAMES_WHY_BYTES, "the wait for a fallback of '%s' must be at most %u s",
                 rule->name, GV_NAMES_WAIT_MAX_MS / 1000);
        return false;
    }
    return true;
}

bool gv_name_rule_check(const struct gv_name_rule *rule, char why[GV_NAMES_WHY_BYTES])
{
    if (!check_name(rule->name, why) || !check_numbers(rule, why)) {
        return false;
    }
    const char *links[LINKS_MAX];
    uint32_t count = links_of(rule, links);
    for (uint32_t i = 0; i < count; i++) {
        if (!check_name(links[i], why)) {
            return false;
        }
        /* Targets and fallbacks are checked for repeats separately, because a target may also be
         * the fallback of the other targets. */
        for (uint32_t k = i < rule->target_count ? 0 : rule->target_count; k < i; k++) {
            if (strcmp(links[k], links[i]) == 0) {
                snprintf(why, GV_NAMES_WHY_BYTES, "'%.200s' names '%.200s' twice", rule->name,
                         links[i]);
                return false;
            }
        }
    }
    return true;
}

/* ---- the table ---- */

static size_t text_bytes(const struct gv_name_rule *rule)
{
    const char *links[LINKS_MAX];
    size_t bytes = strlen(rule->name) + 1;
    for (uint32_t i = links_of(rule, links); i-- > 0;) {
        bytes += strlen(links[i]) + 1;
    }
    return bytes;
}

static void keep_text(const char **text, char **room)
{
    size_t bytes = strlen(*text) + 1;
    *text = memcpy(*room, *text, bytes);
    *room += bytes;
}

static int compare_rules(const void *a, const void *b)
{
    return strcmp(((const struct gv_name_rule *)a)->name, ((const struct gv_name_rule *)b)->name);
}

enum gv_err gv_names_new(const struct gv_name_rule *rules, uint32_t count, struct gv_names **names)
{
    if (count > GV_NAMES_RULES_MAX) {
        return GV_ETOOBIG;
    }
    char why[GV_NAMES_WHY_BYTES];
    size_t bytes = sizeof(struct gv_names) + count * sizeof *rules;
    for (uint32_t i = 0; i < count; i++) {
        if (!gv_name_rule_check(&rules[i], why)) {
            return GV_EINVAL;
        }
        bytes += text_bytes(&rules[i]);
    }
    struct gv_names *made = gv_mem_new(GV_MEM_REGISTRY, bytes);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->references = 1;
    made->count = count;
    char *room = (char *)(made->rules + count);
    for (uint32_t i = 0; i < count; i++) {
        struct gv_name_rule *rule = &made->rules[i];
        *rule = rules[i];
        made->has_pattern |= gv_name_is_pattern(rule->name);
        keep_text(&rule->name, &room);
        for (uint32_t k = 0; k < rule->target_count; k++) {
            keep_text(&rule->targets[k].name, &room);
        }
        for (uint32_t k = 0; k < rule->fallback_count; k++) {
            keep_text(&rule->fallbacks[k], &room);
        }
    }
    qsort(made->rules, count, sizeof *rules, compare_rules);
    for (uint32_t i = 1; i < count; i++) {
        if (compare_rules(&made->rules[i - 1], &made->rules[i]) == 0) {
            gv_names_free(made);
            return GV_EINVAL;
        }
    }
    *names = made;
    return GV_OK;
}

struct gv_names *gv_names_take(struct gv_names *names)
{
    if (names != NULL) {
        names->references += 1;
    }
    return names;
}

void gv_names_free(struct gv_names *names)
{
    if (names != NULL && --names->references == 0) {
        gv_mem_free(GV_MEM_REGISTRY, names);
    }
}

uint32_t gv_names_count(const struct gv_names *names)
{
    return names != NULL ? names->count : 0;
}

const struct gv_name_rule *gv_names_get(const struct gv_names *names, uint32_t index)
{
    GV_ASSERT(index < gv_names_count(names));
    return &names->rules[index];
}

/* This does not use strcmp(), because a name from a client may contain NUL. */
static int compare_name(const void *item, const void *key)
{
    struct gv_slice there = gv_slice_text(((const struct gv_name_rule *)item)->name);
    const struct gv_slice *name = key;
    int order = memcmp(there.data, name->data, there.len < name->len ? there.len : name->len);
    return order != 0 ? order : (there.len > name->len) - (there.len < name->len);
}

const struct gv_name_rule *gv_names_find(const struct gv_names *names, struct gv_slice name)
{
    if (names == NULL || name.len == 0) {
        return NULL;
    }
    bool found;
    uint32_t at = gv_array_search(names->rules, names->count, sizeof names->rules[0], compare_name,
                                  &name, &found);
    return found ? &names->rules[at] : NULL;
}

bool gv_name_is_pattern(const char *name)
{
    return name[0] != '\0' && name[strlen(name) - 1] == '*';
}

const struct gv_name_rule *gv_names_find_pattern(const struct gv_names *names, struct gv_slice name)
{
    char pattern[GV_WORKER_MODEL_MAX];
    if (names == NULL || !names->has_pattern || name.len == 0 ||
        !gv_slice_copy_text(name, pattern, sizeof pattern) || strlen(pattern) != name.len) {
        return NULL;
    }
    const struct gv_name_rule *rule = NULL;
    for (size_t len = name.len + 1; len > 0 && rule == NULL; len--) {
        pattern[len - 1] = '*';
        rule = gv_names_find(names, gv_slice_of(pattern, len));
    }
    return rule;
}

bool gv_names_mention(const struct gv_names *names, struct gv_slice model)
{
    for (uint32_t i = 0; i < gv_names_count(names); i++) {
        const char *links[LINKS_MAX];
        for (uint32_t k = links_of(&names->rules[i], links); k-- > 0;) {
            if (gv_slice_is(model, links[k])) {
                return true;
            }
        }
    }
    return gv_names_find(names, model) != NULL;
}

/* ---- paths through the rules ---- */

/* The rules that have been followed from a name so far, to detect cycles and limit the depth. */
struct path {
    const struct gv_names *names;
    const struct gv_name_rule *rules[GV_NAMES_DEPTH_MAX];
    uint32_t depth;
};

static bool is_on_path(const struct path *path, const struct gv_name_rule *rule)
{
    for (uint32_t i = 0; i < path->depth; i++) {
        if (path->rules[i] == rule) {
            return true;
        }
    }
    return false;
}

static void describe(const struct path *path, const struct gv_name_rule *last, char *why)
{
    int len = is_on_path(path, last)
                  ? snprintf(why, GV_NAMES_WHY_BYTES, "a circle: ")
                  : snprintf(why, GV_NAMES_WHY_BYTES,
                             "more than %u rules in a row: ", GV_NAMES_DEPTH_MAX);
    for (uint32_t i = 0; i < path->depth; i++) {
        len += snprintf(why + len, GV_NAMES_WHY_BYTES - (size_t)len, "%.88s -> ",
                        path->rules[i]->name);
    }
    snprintf(why + len, GV_NAMES_WHY_BYTES - (size_t)len, "%.88s", last->name);
}

/* NOLINTNEXTLINE(misc-no-recursion): at most GV_NAMES_DEPTH_MAX deep */
static bool check_from(struct path *path, const char *name, char *why)
{
    const struct gv_name_rule *rule = gv_names_find(path->names, gv_slice_text(name));
    if (rule == NULL) {
        return true;
    }
    if (path->depth == GV_NAMES_DEPTH_MAX || is_on_path(path, rule)) {
        describe(path, rule, why);
        return false;
    }
    const char *links[LINKS_MAX];
    uint32_t count = links_of(rule, links);
    bool is_good = true;
    path->rules[path->depth++] = rule;
    for (uint32_t i = 0; i < count && is_good; i++) {
        /* In a rule with targets, the rule's own name means the model of that name, and is no
         * cycle. */
        bool is_model = rule->target_count > 0 && strcmp(links[i], name) == 0;
        is_good = is_model || check_from(path, links[i], why);
    }
    path->depth -= 1;
    return is_good;
}

bool gv_names_check(const struct gv_names *names, const char *name, char why[GV_NAMES_WHY_BYTES])
{
    struct path path = {.names = names};
    return check_from(&path, name, why);
}

/* ---- resolving ---- */

struct resolution {
    struct path path;
    struct gv_names_query query;
    uint32_t visit_count;
    struct gv_name_choices *choices;
};

/* All nodes of a cluster must choose the same target for a conversation, so a new version must not
 * change this hash. It is FNV-1a with the finaliser of SplitMix64. */
static uint64_t hash_text(uint64_t hash, const char *text)
{
    for (; *text != '\0'; text++) {
        hash = (hash ^ (uint8_t)*text) * UINT64_C(0x100000001b3);
    }
    hash = (hash ^ (hash >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    hash = (hash ^ (hash >> 27)) * UINT64_C(0x94d049bb133111eb);
    return hash ^ (hash >> 31);
}

/* Write the targets with a weight above 0 to `order`, by weighted rendezvous hashing, and return
 * their number. Each target draws an exponentially distributed time with its weight as the rate,
 * and the earliest comes first. The rule's name is in the seed, so nested splits are
 * independent. */
static uint32_t order_targets(const struct gv_name_rule *rule, uint64_t conversation,
                              const char *order[GV_NAMES_TARGETS_MAX])
{
    double times[GV_NAMES_TARGETS_MAX];
    uint64_t seed = hash_text(conversation, rule->name);
    uint32_t count = 0;
    for (uint32_t i = 0; i < rule->target_count; i++) {
        const struct gv_name_target *target = &rule->targets[i];
        if (target->weight == 0) {
            continue;
        }
        double uniform = ((double)(hash_text(seed, target->name) >> 12) + 0.5) * 0x1p-52;
        double drawn = -log(uniform) / target->weight;
        uint32_t at = count++;
        for (; at > 0 && times[at - 1] > drawn; at--) {
            times[at] = times[at - 1];
            order[at] = order[at - 1];
        }
        times[at] = drawn;
        order[at] = target->name;
    }
    return count;
}

bool gv_names_lead_to(const struct gv_names *names, const char *name, const char *model)
{
    const char *open[VISITS_MAX] = {name};
    uint32_t count = 1;
    for (uint32_t at = 0; at < count; at++) {
        if (strcmp(open[at], model) == 0) {
            return true;
        }
        const struct gv_name_rule *rule = gv_names_find(names, gv_slice_text(open[at]));
        for (uint32_t i = 0; rule != NULL && i < rule->target_count && count < VISITS_MAX; i++) {
            if (rule->targets[i].weight > 0 && strcmp(rule->targets[i].name, rule->name) != 0) {
                open[count++] = rule->targets[i].name;
            }
        }
    }
    return false;
}

/* Move the first target of `rule` that leads to the kept model to the front. A target with the
 * rule's own name is a model. */
static void prefer_kept(const struct resolution *resolution, const struct gv_name_rule *rule,
                        const char **order, uint32_t count)
{
    const char *kept = resolution->query.kept;
    for (uint32_t i = 0; kept != NULL && i < count; i++) {
        const char *target = order[i];
        if (strcmp(target, rule->name) == 0
                ? strcmp(target, kept) == 0
                : gv_names_lead_to(resolution->path.names, target, kept)) {
            memmove(order + 1, order, i * sizeof *order);
            order[0] = target;
            return;
        }
    }
}

static void add_choice(struct gv_name_choices *choices, struct gv_name_choice choice)
{
    for (uint32_t i = 0; i < choices->count; i++) {
        /* A model that is listed already is added again only as a fallback after a wait. */
        if (choice.wait_ms == 0 && !choices->list[i].is_idle &&
            strcmp(choices->list[i].model, choice.model) == 0) {
            return;
        }
    }
    if (choices->count < GV_NAMES_CHOICES_MAX) {
        choices->list[choices->count++] = choice;
    }
}

/* Add the models behind `choice`. Returns whether the query allows one of its targets. */
/* NOLINTNEXTLINE(misc-no-recursion): at most GV_NAMES_DEPTH_MAX deep */
static bool expand(struct resolution *resolution, struct gv_name_choice choice, bool is_fallback)
{
    const struct gv_names_query *query = &resolution->query;
    struct path *path = &resolution->path;
    if (resolution->visit_count++ >= VISITS_MAX) {
        return false;
    }
    const struct gv_name_rule *rule = gv_names_find(path->names, gv_slice_text(choice.model));
    if (rule == NULL || path->depth == GV_NAMES_DEPTH_MAX || is_on_path(path, rule)) {
        bool is_allowed = query->allows == NULL || query->allows(query->owner, choice.model);
        if (is_allowed) {
            add_choice(resolution->choices, choice);
        }
        return is_allowed;
    }
    struct gv_name_choice fallback = {.is_idle = choice.is_idle,
                                      .is_fallback = true,
                                      .relieves_from = resolution->choices->count,
                                      .wait_ms = rule->fallback_wait_ms};
    const char *order[GV_NAMES_TARGETS_MAX] = {rule->name};
    uint32_t count = rule->target_count > 0 ? order_targets(rule, query->conversation, order) : 1;
    bool has_target = false;
    prefer_kept(resolution, rule, order, count);
    path->rules[path->depth++] = rule;
    for (uint32_t i = 0; i < count; i++) {
        choice.model = order[i];
        has_target |= expand(resolution, choice, is_fallback);
    }
    for (uint32_t i = 0; i < rule->target_count && query->has_idle; i++) {
        if (rule->targets[i].weight == 0) {
            struct gv_name_choice idle = {.model = rule->targets[i].name, .is_idle = true};
            has_target |= expand(resolution, idle, is_fallback);
        }
    }
    for (uint32_t i = 0; i < rule->fallback_count && (has_target || is_fallback); i++) {
        fallback.model = rule->fallbacks[i];
        (void)expand(resolution, fallback, true);
    }
    path->depth -= 1;
    return has_target;
}

void gv_names_select(const struct gv_names *names, const struct gv_name_rule *rule,
                     struct gv_names_query query, struct gv_name_choices *choices)
{
    struct resolution resolution = {.path = {.names = names}, .query = query, .choices = choices};
    choices->count = 0;
    (void)expand(&resolution, (struct gv_name_choice){.model = rule->name}, false);
}

void gv_names_resolve(const struct gv_names *names, const struct gv_name_rule *rule,
                      uint64_t conversation, struct gv_name_choices *choices)
{
    gv_names_select(names, rule, (struct gv_names_query){.conversation = conversation}, choices);
    GV_ASSERT(choices->count > 0);
}

void gv_names_reach(const struct gv_names *names, const struct gv_name_rule *rule,
                    struct gv_name_choices *choices)
{
    gv_names_select(names, rule, (struct gv_names_query){.has_idle = true}, choices);
}
