/*
 * option.c - find an option by name, and describe it.
 */
#include "grapevine/config/option.h"

#include "config/config_internal.h"

#include <ctype.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

bool gv_option_is_name(struct gv_slice a, const char *b, size_t b_len)
{
    if (a.len != b_len) {
        return false;
    }
    for (size_t i = 0; i < b_len; i++) {
        char c = a.data[i] == '_' ? '-' : (char)a.data[i];
        if (c != b[i]) {
            return false;
        }
    }
    return true;
}

bool gv_option_next_word(const char **at, struct gv_slice *word)
{
    while (**at == ' ') {
        *at += 1;
    }
    size_t len = strcspn(*at, " ");
    *word = gv_slice_of(*at, len);
    *at += len;
    return len > 0;
}

const struct gv_option *gv_option_find(struct gv_slice name)
{
    size_t count = 0;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        /* Comparing nodes looks up each of their options, so most rows must be rejected quickly. */
        if (name.len > 0 && (char)name.data[0] == table[i].name[0] &&
            gv_option_is_name(name, table[i].name, strlen(table[i].name))) {
            return &table[i];
        }
        const char *at = table[i].aliases;
        struct gv_slice alias;
        while (at != NULL && gv_option_next_word(&at, &alias)) {
            if (gv_option_is_name(name, (const char *)alias.data, alias.len)) {
                return &table[i];
            }
        }
    }
    return gv_compat_option(name);
}

bool gv_option_needs_value(const struct gv_option *option)
{
    return option->is_secret || option->is_guard;
}

size_t gv_option_distance(struct gv_slice a, const char *b)
{
    size_t rows[3][GV_OPTION_NAME_BYTES];
    size_t b_len = strlen(b);
    if (a.len >= GV_OPTION_NAME_BYTES || b_len >= GV_OPTION_NAME_BYTES) {
        return GV_OPTION_NAME_BYTES;
    }
    for (size_t j = 0; j <= b_len; j++) {
        rows[0][j] = j;
    }
    for (size_t i = 1; i <= a.len; i++) {
        size_t *row = rows[i % 3];
        const size_t *above = rows[(i - 1) % 3];
        row[0] = i;
        for (size_t j = 1; j <= b_len; j++) {
            size_t change = above[j - 1] + (a.data[i - 1] == (uint8_t)b[j - 1] ? 0 : 1);
            size_t least = above[j] + 1 < row[j - 1] + 1 ? above[j] + 1 : row[j - 1] + 1;
            row[j] = change < least ? change : least;
            if (i > 1 && j > 1 && a.data[i - 1] == (uint8_t)b[j - 2] &&
                a.data[i - 2] == (uint8_t)b[j - 1] && rows[(i - 2) % 3][j - 2] + 1 < row[j]) {
                row[j] = rows[(i - 2) % 3][j - 2] + 1;
            }
        }
    }
    return rows[a.len % 3][b_len];
}

const char *gv_option_nearest(struct gv_slice name)
{
    char plain[GV_OPTION_NAME_BYTES];
    if (name.len == 0 || !gv_slice_copy_text(name, plain, sizeof plain)) {
        return NULL;
    }
    for (char *at = plain; *at != '\0'; at++) {
        *at = *at == '_' ? '-' : (char)tolower((unsigned char)*at);
    }
    const char *nearest = NULL;
    size_t least = 1 + (strlen(plain) < 6 ? 2 : strlen(plain) / 3);
    size_t count = 0;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        size_t letters = gv_option_distance(gv_slice_text(plain), table[i].name);
        if (letters < least) {
            least = letters;
            nearest = table[i].name;
        }
    }
    for (size_t i = 0; nearest == NULL && name.len >= 4 && i < count; i++) {
        if (strstr(table[i].name, plain) != NULL) {
            nearest = table[i].name;
        }
    }
    return nearest;
}

void gv_option_variable(const struct gv_option *option, char text[GV_OPTION_NAME_BYTES])
{
    (void)snprintf(text, GV_OPTION_NAME_BYTES, "GRAPEVINE_%s", option->name);
    for (char *at = text; *at != '\0'; at++) {
        *at = *at == '-' ? '_' : (char)toupper((unsigned char)*at);
    }
}

void gv_option_key(const struct gv_option *option, char text[GV_OPTION_NAME_BYTES])
{
    (void)snprintf(text, GV_OPTION_NAME_BYTES, "%s", option->name);
    for (char *at = text; *at != '\0'; at++) {
        *at = *at == '-' ? '_' : *at;
    }
}

static void write_size(double bytes, char text[24])
{
    static const char *const units[] = {"", "KiB", "MiB", "GiB"};
    size_t unit = 0;
    while (unit < 3 && bytes >= 1024 && (double)(uint64_t)(bytes / 1024) * 1024 >= bytes) {
        bytes /= 1024;
        unit += 1;
    }
    (void)snprintf(text, 24, "%.0f%s", bytes, units[unit]);
}

void gv_option_range(const struct gv_option *option, char text[GV_OPTION_NAME_BYTES])
{
    char least[24];
    char most[24];
    text[0] = '\0';
    switch (option->type) {
    case GV_OPTION_SWITCH:
    case GV_OPTION_LIST:
    case GV_OPTION_KEYS:
    case GV_OPTION_PREFILLS:
    case GV_OPTION_KEY_FILE:
        return;
    case GV_OPTION_LEVEL:
        (void)snprintf(text, GV_OPTION_NAME_BYTES, "debug, info, warn, error");
        return;
    case GV_OPTION_TEXT:
        (void)snprintf(text, GV_OPTION_NAME_BYTES, "%.0f..%.0f bytes", option->least, option->most);
        return;
    case GV_OPTION_SIZE:
    case GV_OPTION_SIZE32:
        write_size(option->least, least);
        write_size(option->most, most);
        (void)snprintf(text, GV_OPTION_NAME_BYTES, "%s..%s", least, most);
        return;
    case GV_OPTION_PORT:
    case GV_OPTION_COUNT:
    case GV_OPTION_LIMIT:
    case GV_OPTION_SECONDS:
    case GV_OPTION_MILLIS:
    case GV_OPTION_REAL:
        (void)snprintf(text, GV_OPTION_NAME_BYTES, "%.10g..%.10g", option->least, option->most);
        return;
    }
}
