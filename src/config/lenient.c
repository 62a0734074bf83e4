/* lenient.c - see lenient.h. */
#include "config/lenient.h"

#include "config/words.h"
#include "grapevine/base/mem.h"
#include "grapevine/config/variable.h"
#include "grapevine/routing/workers/providers.h"
#include <string.h>

#define MESSAGES_BYTES_MAX (64 * 1024)
#define BLANKS             " \t"

static void narrow_commas(char *text)
{
    char *to = text;
    for (const char *from = text; *from != '\0'; to++) {
        bool is_wide = gv_words_is_wide_comma(from);
        *to = *(is_wide ? "," : from);
        from += is_wide ? GV_WIDE_COMMA_BYTES : 1;
    }
    *to = '\0';
}

static void drop_blanks_beside(char *text, const char *marks)
{
    char *to = text;
    for (const char *from = text; *from != '\0';) {
        size_t blanks = strspn(from, BLANKS);
        bool is_before = from[blanks] == '\0' || strchr(marks, from[blanks]) != NULL;
        if (blanks > 0 && (to == text || is_before || strchr(marks, to[-1]) != NULL)) {
            from += blanks;
        } else {
            *to++ = *from++;
        }
    }
    *to = '\0';
}

/* The length of the first NAME=VALUE. A value may have commas and blanks too, so only those end it
 * that another NAME= follows. */
static size_t first_item_len(const char *text)
{
    size_t len = strcspn(text, "=");
    while (text[len] != '\0') {
        len += strcspn(text + len, "," BLANKS);
        size_t next = len + strspn(text + len, "," BLANKS);
        if (text[next + strcspn(text + next, "=," BLANKS)] == '=') {
            break;
        }
        len = next;
    }
    return len;
}

/* A bracket at the end alone belongs to a name, as in "sonnet[1m]". */
static struct gv_slice without_brackets(struct gv_slice value)
{
    bool has_them = value.len >= 2 && value.data[0] == '[' && value.data[value.len - 1] == ']';
    return has_them ? gv_slice_of(value.data + 1, value.len - 2) : value;
}

/* Add the NAME=A,B of `len` bytes at `item`. It is rewritten in place, since it only gets
 * shorter. */
static void add_values(struct gv_loading *loading, const struct gv_lenient_list *meant, char *item,
                       size_t len)
{
    size_t name_len = strcspn(item, "=") + 1;
    struct gv_slice rest =
        without_brackets(gv_variable_unquote(gv_slice_of(item + name_len, len - name_len)));
    size_t used = name_len;
    bool is_last = false;
    while (!is_last && !gv_config_is_past_limit(loading)) {
        const uint8_t *comma = memchr(rest.data, ',', rest.len);
        size_t taken = comma != NULL ? (size_t)(comma - rest.data) + 1 : rest.len;
        struct gv_slice value =
            gv_variable_unquote(gv_slice_of(rest.data, taken - (comma != NULL)));
        rest = gv_slice_of(rest.data + taken, rest.len - taken);
        is_last = rest.len == 0;
        memmove(item + used, value.data, value.len);
        used += value.len;
        if (is_last || meant->commas == GV_COMMAS_MAKE_ITEMS) {
            gv_config_add_text(loading, meant->list, gv_slice_of(item, used), "a list of models");
            used = name_len;
        } else {
            item[used++] = ',';
        }
    }
}

static void add_items(struct gv_loading *loading, const char *written,
                      const struct gv_lenient_list *meant)
{
    char *copy = gv_mem_copy_text(GV_MEM_GENERAL, written);
    if (copy == NULL) {
        gv_config_error(loading, "out of memory");
        return;
    }
    if (meant->commas != GV_COMMAS_ARE_TEXT) {
        narrow_commas(copy);
    }
    drop_blanks_beside(copy, meant->marks);
    char *text = copy;
    do {
        size_t len = first_item_len(text);
        if (meant->commas != GV_COMMAS_ARE_TEXT && memchr(text, '=', len) != NULL) {
            add_values(loading, meant, text, len);
        } else {
            gv_config_add_text(loading, meant->list, gv_slice_of(text, len), written);
        }
        text += len + strspn(text + len, "," BLANKS);
    } while (*text != '\0' && !gv_config_is_past_limit(loading));
    gv_mem_free(GV_MEM_GENERAL, copy);
}

static void free_items(struct gv_config_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        gv_mem_free(GV_MEM_GENERAL, list->items[i]);
    }
    gv_mem_free(GV_MEM_GENERAL, list->items);
}

static void warn_of_first_error(struct gv_loading *loading, struct gv_slice messages)
{
    static const struct gv_slice prefix = GV_SLICE("grapevine: error: ");
    const uint8_t *line = gv_slice_find(messages, prefix);
    const uint8_t *start = line != NULL ? line + prefix.len : NULL;
    const uint8_t *end =
        start != NULL ? memchr(start, '\n', messages.len - (size_t)(start - messages.data)) : NULL;
    if (end != NULL) {
        gv_config_notice(loading,
                         "WARNING: %.*s. Until that is corrected, related settings are read to the "
                         "letter: blanks, commas and '*' are part of names, and a file ends at a "
                         "second '---'",
                         (int)(end - start), (const char *)start);
    }
}

void gv_lenient_check(struct gv_loading *loading,
                      const struct gv_lenient_list lists[GV_LENIENT_LISTS_MAX],
                      gv_lenient_check_fn check, void *owner)
{
    struct gv_buf messages;
    gv_buf_init(&messages, GV_MEM_GENERAL, MESSAGES_BYTES_MAX);
    struct gv_loading trial = {.config = loading->config, .err = &messages, .is_lenient = true};
    struct gv_config_list written[GV_LENIENT_LISTS_MAX];
    size_t count = 0;
    for (; count < GV_LENIENT_LISTS_MAX && lists[count].list != NULL; count++) {
        written[count] = *lists[count].list;
        *lists[count].list = (struct gv_config_list){.count = 0};
        for (size_t i = 0; i < written[count].count; i++) {
            add_items(&trial, written[count].items[i], &lists[count]);
        }
    }
    check(&trial, owner);
    for (size_t i = 0; i < count; i++) {
        free_items(trial.is_bad ? lists[i].list : &written[i]);
        *lists[i].list = trial.is_bad ? written[i] : *lists[i].list;
    }
    if (trial.is_bad) {
        check(loading, owner);
    } else if (gv_buf_append(loading->err, gv_buf_slice(&messages)) != GV_OK) {
        gv_config_notice(loading, "WARNING: further warnings are left out");
    }
    if (trial.is_bad && !loading->is_bad) {
        warn_of_first_error(loading, gv_buf_slice(&messages));
    }
    gv_buf_deinit(&messages);
}

/* The name of a provider's model that equals `model` if letter case is ignored, or NULL. An exact
 * match comes first. */
static const char *find_provided(const struct gv_providers *providers, struct gv_slice model)
{
    const char *found = NULL;
    for (uint32_t i = 0; providers != NULL && i < providers->model_count; i++) {
        const char *name = providers->models[i]->name;
        if (gv_slice_is(model, name)) {
            return name;
        }
        found = gv_slice_equal_nocase(model, gv_slice_text(name)) ? name : found;
    }
    return found;
}

const char *gv_lenient_find_oddity(struct gv_slice model)
{
    static const char *const oddities[][2] = {{" ", "space"},
                                              {";", "semicolon"},
                                              {"|", "bar"},
                                              {"\"", "quote"},
                                              {"'", "quote"},
                                              {"“", "quote"},
                                              {"；", "full-width semicolon"},
                                              {"\xc2\xa0", "no-break space"},
                                              {"\xe3\x80\x80", "ideographic space"},
                                              {"\xe2\x80\x8b", "invisible character (U+200B)"}};
    for (size_t i = 0; i < sizeof oddities / sizeof oddities[0]; i++) {
        if (gv_slice_find(model, gv_slice_text(oddities[i][0])) != NULL) {
            return oddities[i][1];
        }
    }
    return model.len > 0 && strchr("[{(", model.data[0]) != NULL ? "bracket" : NULL;
}

bool gv_lenient_warn_of_model(struct gv_loading *loading, const char *flag, struct gv_slice model)
{
    const char *provided = find_provided(loading->config->providers, model);
    if (provided != NULL && !gv_slice_is(model, provided)) {
        gv_config_notice(loading,
                         "WARNING: %s: '%.*s' is not the provider's model '%s', since letter case "
                         "matters",
                         flag, (int)model.len, (const char *)model.data, provided);
        return true;
    }
    const char *oddity = provided == NULL ? gv_lenient_find_oddity(model) : NULL;
    if (oddity != NULL) {
        gv_config_notice(loading,
                         "WARNING: %s: '%.*s' is taken as one model, with its %s; if that is not "
                         "its name, write the names alone, separated by commas",
                         flag, (int)model.len, (const char *)model.data, oddity);
    }
    return oddity != NULL;
}

void gv_lenient_warn_of_joined_items(struct gv_loading *loading)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (const struct gv_option *option = table; option < table + count; option++) {
        if (option->suspect_separators == NULL) {
            continue;
        }
        const struct gv_config_list *list = (void *)((char *)loading->config + option->offset);
        for (size_t i = 0; i < list->count; i++) {
            if (strpbrk(list->items[i], option->suspect_separators) != NULL) {
                gv_config_notice(loading,
                                 "WARNING: --%s: '%s' is one value, with its commas and blanks; "
                                 "give each value an item of its own",
                                 option->name, list->items[i]);
                break;
            }
        }
    }
}
