/* selector.c - see selector.h. */
#include "admin/api/selector.h"

#include "grapevine/base/assert.h"

#include <string.h>

#define BLANKS    " \t\r\n"
#define KEY_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./-"

struct reader {
    const char *at;
    const char *expected; /* the first error; `at` stays where it was found */
};

static bool fail(struct reader *reader, const char *expected)
{
    reader->expected = reader->expected != NULL ? reader->expected : expected;
    return false;
}

/* Skip blanks, and then `word` if it follows. */
static bool take(struct reader *reader, const char *word)
{
    if (reader->expected != NULL) {
        return false;
    }
    reader->at += strspn(reader->at, BLANKS);
    bool follows = strncmp(reader->at, word, strlen(word)) == 0;
    reader->at += follows ? strlen(word) : 0;
    return follows;
}

/* Read the rest of a value in quotes, and return whether it is `actual`, which may be NULL. */
static bool is_quoted(struct reader *reader, const char *actual)
{
    for (; *reader->at != '"'; reader->at++) {
        if (*reader->at == '\\' && reader->at[1] != '"' && reader->at[1] != '\\') {
            return fail(reader, "a quote or a backslash after the backslash");
        }
        if (*reader->at == '\0') {
            return fail(reader, "the closing quote");
        }
        reader->at += *reader->at == '\\' ? 1 : 0;
        actual = actual != NULL && *actual == *reader->at ? actual + 1 : NULL;
    }
    reader->at += 1;
    return actual != NULL && *actual == '\0';
}

/* Read a value, and return whether it is `actual`. */
static bool is_value(struct reader *reader, const char *actual)
{
    if (take(reader, "\"")) {
        return is_quoted(reader, actual);
    }
    const char *value = reader->at;
    size_t len = strcspn(value, BLANKS ",()\"");
    if (len == 0 || reader->expected != NULL) {
        return fail(reader, "a value");
    }
    reader->at += len;
    return actual != NULL && strlen(actual) == len && memcmp(actual, value, len) == 0;
}

static bool is_in_list(struct reader *reader, const char *actual)
{
    bool is_found = false;
    if (!take(reader, "(")) {
        return fail(reader, "'('");
    }
    do {
        is_found = is_value(reader, actual) || is_found;
    } while (take(reader, ","));
    return take(reader, ")") ? is_found : fail(reader, "',' or ')'");
}

static bool holds(struct reader *reader, const json_t *labels)
{
    char key[GV_SELECTOR_BYTES];
    reader->at += strspn(reader->at, BLANKS);
    size_t len = strspn(reader->at, KEY_BYTES);
    if (len == 0) {
        return fail(reader, "a key");
    }
    memcpy(key, reader->at, len);
    key[len] = '\0';
    reader->at += len;
    const char *actual = json_string_value(json_object_get(labels, key));
    if (take(reader, "!=")) {
        return !is_value(reader, actual);
    }
    if (take(reader, "=")) {
        return *reader->at == '=' ? fail(reader, "a value") : is_value(reader, actual);
    }
    if (take(reader, "notin")) {
        return !is_in_list(reader, actual);
    }
    return take(reader, "in") ? is_in_list(reader, actual) : fail(reader, "=, !=, in or notin");
}

struct gv_selector_result gv_selector_match(const char *selector, const json_t *labels)
{
    GV_ASSERT(strlen(selector) < GV_SELECTOR_BYTES);
    struct reader reader = {selector, NULL};
    bool matches = true;
    do {
        matches = holds(&reader, labels) && matches;
    } while (take(&reader, ","));
    if (*reader.at != '\0') {
        (void)fail(&reader, "',' or the end");
    }
    return (struct gv_selector_result){.matches = matches && reader.expected == NULL,
                                       .expected = reader.expected,
                                       .offset = (size_t)(reader.at - selector)};
}
