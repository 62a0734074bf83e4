/* lenient.c - see lenient.h. */
#include "config/lenient.h"

#include "grapevine/base/mem.h"
#include <string.h>

#define MESSAGES_BYTES_MAX (64 * 1024)
#define BLANKS             " \t"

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

static void add_items(struct gv_loading *loading, const char *written, const char *marks,
                      struct gv_config_list *meant)
{
    char *copy = gv_mem_copy_text(GV_MEM_GENERAL, written);
    if (copy == NULL) {
        gv_config_error(loading, "out of memory");
        return;
    }
    drop_blanks_beside(copy, marks);
    const char *text = copy;
    do {
        size_t len = first_item_len(text);
        gv_config_add_text(loading, meant, gv_slice_of(text, len), written);
        text += len + strspn(text + len, "," BLANKS);
    } while (*text != '\0');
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
            add_items(&trial, written[count].items[i], lists[count].marks, lists[count].list);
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
