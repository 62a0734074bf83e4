/*
 * key_file.c - see key_file.h.
 */
#include "grapevine/config/key_file.h"

#include "config/config_internal.h"
#include "grapevine/base/text.h"

#include <stdio.h>
#include <string.h>

bool gv_key_file_open(const char *path, struct gv_key_file *file, char why[GV_KEY_WHY_BYTES])
{
    *file = (struct gv_key_file){.line = 0};
    if (!gv_config_read_text(path, GV_KEY_FILE_BYTES_MAX, &file->text, why)) {
        return false;
    }
    file->rest = (char *)file->text.data;
    return true;
}

const char *gv_key_file_next(struct gv_key_file *file)
{
    while (*file->rest != '\0') {
        char *line = file->rest;
        size_t len = 0;
        /* Not strcspn(): under AddressSanitizer it reads the whole rest of the file each time. */
        while (line[len] != '\0' && line[len] != '\n') {
            len += 1;
        }
        file->rest = line + len + (line[len] == '\n' ? 1 : 0);
        while (*line == ' ' || *line == '\t') {
            line += 1;
            len -= 1;
        }
        file->line += 1;
        while (len > 0 && (line[len - 1] == ' ' || line[len - 1] == '\t')) {
            len -= 1;
        }
        if (len > 0 && line[0] != '#') {
            line[len] = '\0';
            return line;
        }
    }
    return NULL;
}

void gv_key_file_close(struct gv_key_file *file)
{
    gv_config_wipe_text(&file->text);
    file->rest = NULL;
}

/* ---- mistakes in keys ---- */

bool gv_key_is_quoted(struct gv_slice key)
{
    static const char *const pairs[][2] = {
        {"\"", "\""},   {"'", "'"},   {"`", "`"},    {"“", "”"},  {"‘", "’"},
        {"„", "“"},     {"«", "»"},   {"\"", "\","}, {"'", "',"}, {"\\\"", "\\\""},
        {"[\"", "\"]"}, {"['", "']"}, {"{\"", "\"}"}};
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        size_t last = strlen(pairs[i][1]);
        if (key.len >= strlen(pairs[i][0]) + last && gv_slice_starts_with(key, pairs[i][0]) &&
            memcmp(key.data + key.len - last, pairs[i][1], last) == 0) {
            return true;
        }
    }
    return false;
}

bool gv_key_is_unfilled(struct gv_slice key)
{
    static const char *const words[] = {"null",      "nil",        "<nil>", "none",
                                        "undefined", "<no value>", "[]",    "{}"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (gv_slice_equal_nocase(key, gv_slice_text(words[i]))) {
            return true;
        }
    }
    /* Kubernetes leaves $(NAME) as it is if there is no such variable. */
    return gv_slice_starts_with(key, "${") || gv_slice_starts_with(key, "{{") ||
           (gv_slice_starts_with(key, "$(") && key.data[key.len - 1] == ')');
}

/* Describe the first character that cannot be part of a header. Only that character is shown. */
static void describe_character(struct gv_slice rest, size_t at, char why[GV_KEY_WHY_BYTES])
{
    size_t len = gv_text_character(rest.data, rest.len);
    if (len == 0) {
        (void)snprintf(why, GV_KEY_WHY_BYTES,
                       "byte %zu of the key is 0x%02x, which is not UTF-8; save the file as UTF-8, "
                       "and use only ASCII in keys",
                       at + 1, (unsigned)rest.data[0]);
    } else if (gv_text_is_control(rest.data, len)) {
        (void)snprintf(why, GV_KEY_WHY_BYTES, "byte %zu of the key is a control character", at + 1);
    } else if (gv_slice_starts_with(rest, "\xc2\xa0")) {
        (void)snprintf(why, GV_KEY_WHY_BYTES, "byte %zu of the key is a no-break space; remove it",
                       at + 1);
    } else {
        (void)snprintf(why, GV_KEY_WHY_BYTES,
                       "byte %zu of the key is '%.*s', and a header can only carry ASCII; was the "
                       "key pasted from a formatted text?",
                       at + 1, (int)len, (const char *)rest.data);
    }
}

static bool has_comment(struct gv_slice key)
{
    for (size_t i = 1; i < key.len; i++) {
        if (key.data[i] == '#' && (key.data[i - 1] == ' ' || key.data[i - 1] == '\t')) {
            return true;
        }
    }
    return false;
}

bool gv_key_is_usable(struct gv_slice key, char why[GV_KEY_WHY_BYTES])
{
    const char *mistake = NULL;
    if (key.len == 0) {
        mistake = "the key is empty";
    } else if (gv_key_is_quoted(key)) {
        mistake = "the key is in quotes; write it without them";
    } else if (gv_key_is_unfilled(key)) {
        mistake = "the key is what an empty or unfilled template leaves; put the key there";
    } else if (key.data[key.len - 1] == ',' || key.data[key.len - 1] == ';') {
        mistake = "a comma or semicolon ends the key; write each key alone, several on lines of "
                  "their own";
    } else if (gv_slice_starts_with(key, "Bearer ")) {
        mistake = "write the key without the word Bearer";
    } else if (memchr(key.data, '\n', key.len) != NULL) {
        mistake = "the key has a line break; join its lines, or give several keys in a key file";
    } else if (has_comment(key)) {
        mistake = "a comment follows the key; write it on a line of its own";
    } else if (key.data[0] == ' ') {
        mistake = "a space stands in front of the key; remove it";
    } else if (memchr(key.data, ' ', key.len) != NULL) {
        mistake = "the key has a space; a key is one word, and several stand on lines of their own";
    }
    if (mistake != NULL) {
        (void)snprintf(why, GV_KEY_WHY_BYTES, "%s", mistake);
        return false;
    }
    for (size_t i = 0; i < key.len; i++) {
        if (key.data[i] <= 0x20 || key.data[i] >= 0x7f) {
            describe_character(gv_slice_of(key.data + i, key.len - i), i, why);
            return false;
        }
    }
    return true;
}
