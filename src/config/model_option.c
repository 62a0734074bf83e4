/*
 * model_option.c - see model_option.h.
 */
#include "grapevine/config/model_option.h"

#include "config/lenient.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/text.h"

#include <string.h>

static bool is_name(struct gv_slice name)
{
    return name.len > 0 && name.len < GV_WORKER_MODEL_MAX && gv_text_is_clean(name);
}

bool gv_model_option_take_weight(struct gv_model_option *option)
{
    struct gv_slice text = option->target;
    size_t start = text.len;
    while (start > 0 && text.data[start - 1] >= '0' && text.data[start - 1] <= '9') {
        start -= 1;
    }
    if (start == 0 || start == text.len || text.data[start - 1] != ':') {
        return false;
    }
    option->target.len = start - 1;
    option->weight = 0;
    for (size_t i = start; i < text.len && option->weight <= GV_NAMES_WEIGHT_MAX; i++) {
        option->weight = option->weight * 10 + (uint32_t)(text.data[i] - '0');
    }
    return option->weight <= GV_NAMES_WEIGHT_MAX;
}

bool gv_model_option_parse(struct gv_slice value, bool has_weight, struct gv_model_option *option)
{
    const uint8_t *mark = value.len > 0 ? memchr(value.data, '=', value.len) : NULL;
    if (mark == NULL) {
        return false;
    }
    size_t len = (size_t)(mark - value.data);
    *option = (struct gv_model_option){.name = gv_slice_of(value.data, len),
                                       .target = gv_slice_of(mark + 1, value.len - len - 1),
                                       .weight = 1};
    return (!has_weight || gv_model_option_take_weight(option)) && is_name(option->name) &&
           is_name(option->target);
}

enum kind {
    ALIAS,
    SPLIT,
    FALLBACK,
    KIND_COUNT
};

static const char *const flags[KIND_COUNT] = {"--model-alias", "--model-split", "--model-fallback"};

struct draft {
    struct gv_name_rule rules[GV_NAMES_RULES_MAX];
    bool is_alias[GV_NAMES_RULES_MAX];
    uint32_t count;
    char *texts; /* behind the draft; the names that the rules borrow */
    size_t used;
};

static const char *keep(struct draft *draft, struct gv_slice text)
{
    char *copy = draft->texts + draft->used;
    (void)gv_slice_copy_text(text, copy, text.len + 1);
    draft->used += text.len + 1;
    return copy;
}

/* Returns what is wrong, or NULL. */
static const char *add(struct draft *draft, enum kind kind, const struct gv_model_option *option)
{
    uint32_t at = 0;
    while (at < draft->count && !gv_slice_is(option->name, draft->rules[at].name)) {
        at += 1;
    }
    if (at == GV_NAMES_RULES_MAX) {
        return "is one name too many; 1024 may have rules";
    }
    struct gv_name_rule *rule = &draft->rules[at];
    if (at == draft->count) {
        draft->count += 1;
        rule->name = keep(draft, option->name);
    }
    if (kind == FALLBACK) {
        if (rule->fallback_count == GV_NAMES_FALLBACKS_MAX) {
            return "is one fallback too many; a name may have 4";
        }
        rule->fallbacks[rule->fallback_count++] = keep(draft, option->target);
        return NULL;
    }
    if (draft->is_alias[at]) {
        bool is_repeated = kind == ALIAS && gv_slice_is(option->target, rule->targets[0].name);
        return is_repeated ? NULL : "has a name that is an alias of another model already";
    }
    if (rule->target_count == GV_NAMES_TARGETS_MAX) {
        return "is one side too many; a split may have 8";
    }
    draft->is_alias[at] = kind == ALIAS;
    rule->targets[rule->target_count++] =
        (struct gv_name_target){keep(draft, option->target), option->weight};
    return NULL;
}

static bool add_list(struct draft *draft, enum kind kind, const struct gv_config_list *list,
                     char why[GV_NAMES_WHY_BYTES])
{
    const char *form = kind == SPLIT ? "is not NAME=TARGET:WEIGHT with names of 1 to 255 bytes and "
                                       "a whole weight of 0 to 1000000; give one for each side"
                                     : "is not NAME=TARGET with names of 1 to 255 bytes";
    for (size_t i = 0; i < list->count; i++) {
        struct gv_model_option option;
        const char *wrong =
            gv_model_option_parse(gv_slice_text(list->items[i]), kind == SPLIT, &option)
                ? add(draft, kind, &option)
                : form;
        if (wrong != NULL) {
            (void)snprintf(why, GV_NAMES_WHY_BYTES, "%s: '%.300s' %s", flags[kind], list->items[i],
                           wrong);
            return false;
        }
    }
    return true;
}

bool gv_model_option_table(const struct gv_config *config, struct gv_names **names,
                           char why[GV_NAMES_WHY_BYTES])
{
    const struct gv_config_list *lists[KIND_COUNT] = {&config->model_aliases, &config->model_splits,
                                                      &config->model_fallbacks};
    size_t bytes = 0;
    for (unsigned kind = 0; kind < KIND_COUNT; kind++) {
        for (size_t i = 0; i < lists[kind]->count; i++) {
            bytes += strlen(lists[kind]->items[i]) + 1;
        }
    }
    *names = NULL;
    if (bytes == 0) {
        return true;
    }
    (void)snprintf(why, GV_NAMES_WHY_BYTES, "out of memory");
    struct draft *draft = gv_mem_new(GV_MEM_GENERAL, sizeof *draft + bytes);
    if (draft == NULL) {
        return false;
    }
    draft->texts = (char *)(draft + 1);
    bool is_good = true;
    for (unsigned kind = 0; is_good && kind < KIND_COUNT; kind++) {
        is_good = add_list(draft, (enum kind)kind, lists[kind], why);
    }
    for (uint32_t i = 0; is_good && i < draft->count; i++) {
        struct gv_name_rule *rule = &draft->rules[i];
        rule->fallback_wait_ms = rule->fallback_count > 0 ? (uint32_t)config->fallback_wait_ms : 0;
        is_good = gv_name_rule_check(rule, why);
    }
    is_good = is_good && gv_names_new(draft->rules, draft->count, names) == GV_OK;
    gv_mem_free(GV_MEM_GENERAL, draft);
    return is_good;
}

static void check_table(struct gv_loading *loading, void *unused)
{
    (void)unused;
    struct gv_names *names;
    char why[GV_NAMES_WHY_BYTES];
    bool is_good = gv_model_option_table(loading->config, &names, why);
    for (uint32_t i = 0; is_good && i < gv_names_count(names); i++) {
        is_good = gv_names_check(names, gv_names_get(names, i)->name, why);
    }
    if (!is_good) {
        gv_config_error(loading, "model names: %s", why);
    }
    gv_names_free(names);
}

/* One warning is enough where many rules come from one template. */
static void review_targets(struct gv_loading *loading, enum kind kind,
                           const struct gv_config_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        struct gv_model_option option;
        if (gv_model_option_parse(gv_slice_text(list->items[i]), kind == SPLIT, &option) &&
            gv_lenient_warn_of_model(loading, flags[kind], option.target)) {
            return;
        }
    }
}

void gv_config_check_model_options(struct gv_loading *loading)
{
    struct gv_config *config = loading->config;
    const struct gv_lenient_list lists[GV_LENIENT_LISTS_MAX] = {
        {&config->model_aliases, "=", GV_COMMAS_MAKE_ITEMS},
        {&config->model_splits, "=:", GV_COMMAS_MAKE_ITEMS},
        {&config->model_fallbacks, "=", GV_COMMAS_MAKE_ITEMS}};
    gv_lenient_check(loading, lists, check_table, NULL);
    for (unsigned kind = 0; kind < KIND_COUNT; kind++) {
        review_targets(loading, (enum kind)kind, lists[kind].list);
    }
}
