/*
 * file.c - reads a configuration file: one flat YAML mapping.
 *
 * The events of libyaml are processed directly, so that the features of YAML that are errors here
 * can be detected: aliases, tags, duplicate keys, several documents, and "no" for false. Every
 * error has file, line and column; nothing is ignored silently.
 */
#include "config/config_internal.h"
#include "config/yaml_cause.h"
#include "grapevine/base/text.h"
#include "grapevine/config/key_file.h"
#include "grapevine/config/variable.h"
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <yaml.h>

#define NEXT_LINE   "\xc2\x85" /* U+0085, which YAML takes as a line end */
#define PLACE_BYTES 600
#define NAMED_BYTES (PLACE_BYTES + GV_OPTION_NAME_BYTES + 8)

struct reading {
    struct gv_loading *loading; /* borrowed */
    const char *path;           /* borrowed */
    struct gv_slice text;       /* borrowed; the whole file, with a NUL behind it */
    yaml_parser_t parser;
    yaml_event_t event;
    bool has_event;
    bool has_odd_blank; /* there was a warning of one */
    bool seen[GV_OPTION_MAX];
};

static void place(const struct reading *reading, yaml_mark_t mark, char text[PLACE_BYTES])
{
    (void)snprintf(text, PLACE_BYTES, "%.500s:%zu:%zu", reading->path, mark.line + 1,
                   mark.column + 1);
}

static void report_error(struct reading *reading, yaml_mark_t mark, const char *what)
{
    char where[PLACE_BYTES];
    place(reading, mark, where);
    gv_config_error(reading->loading, "%s: %s", where, what);
}

static void report_cause(struct reading *reading, yaml_mark_t mark, const char *what,
                         const char *cause)
{
    char text[300];
    (void)snprintf(text, sizeof text, "%.180s%s%s", what, cause != NULL ? "; " : "",
                   cause != NULL ? cause : "");
    report_error(reading, mark, text);
}

/* Report that the file is no YAML, or not of the form that is wanted. */
static void report_form(struct reading *reading, yaml_mark_t mark, const char *what)
{
    report_cause(reading, mark, what, gv_yaml_cause_at(reading->text, mark));
}

static void report_problem(struct reading *reading)
{
    const yaml_parser_t *parser = &reading->parser;
    yaml_mark_t mark;
    const char *cause = gv_yaml_cause_of_problem(reading->text, parser, &mark);
    report_cause(reading, mark, parser->problem != NULL ? parser->problem : "cannot be read",
                 cause);
}

/* Such a blank becomes part of the key or value, and a message that quotes it looks right. One
 * warning is enough for a file that was pasted from a web page. */
static void warn_of_odd_blank(struct reading *reading, struct gv_slice text)
{
    const char *cause = gv_yaml_cause_in_scalar(text);
    if (cause != NULL && !reading->has_odd_blank) {
        char where[PLACE_BYTES];
        place(reading, reading->event.start_mark, where);
        gv_config_notice(reading->loading, "WARNING: %s: %s", where, cause);
        reading->has_odd_blank = true;
    }
}

/* Read the next event. false: the YAML is invalid or uses a feature that is not allowed, or a limit
 * was passed. */
static bool next(struct reading *reading)
{
    if (gv_config_is_past_limit(reading->loading)) {
        return false;
    }
    if (reading->has_event) {
        yaml_event_delete(&reading->event);
        reading->has_event = false;
    }
    if (!yaml_parser_parse(&reading->parser, &reading->event)) {
        report_problem(reading);
        return false;
    }
    reading->has_event = true;
    const yaml_event_t *event = &reading->event;
    const char *refused = NULL;
    if (event->type == YAML_ALIAS_EVENT) {
        refused = "aliases (*name) are not allowed";
    } else if (event->type == YAML_SCALAR_EVENT &&
               (event->data.scalar.anchor != NULL || event->data.scalar.tag != NULL)) {
        refused = "anchors (&name) and tags (!name) are not allowed";
    } else if (event->type == YAML_SEQUENCE_START_EVENT &&
               (event->data.sequence_start.anchor != NULL ||
                event->data.sequence_start.tag != NULL)) {
        refused = "anchors (&name) and tags (!name) are not allowed";
    } else if (event->type == YAML_MAPPING_START_EVENT &&
               (event->data.mapping_start.anchor != NULL ||
                event->data.mapping_start.tag != NULL)) {
        refused = "anchors (&name) and tags (!name) are not allowed";
    } else if (event->type == YAML_SCALAR_EVENT &&
               memchr(event->data.scalar.value, '\0', event->data.scalar.length) != NULL) {
        refused = "a NUL byte";
    }
    if (refused != NULL) {
        report_form(reading, event->start_mark, refused);
        return false;
    }
    if (event->type == YAML_SCALAR_EVENT) {
        warn_of_odd_blank(reading,
                          gv_slice_of(event->data.scalar.value, event->data.scalar.length));
    }
    return true;
}

static const char *scalar(const struct reading *reading)
{
    return (const char *)reading->event.data.scalar.value;
}

/* Cut blanks off the scalar, such as the line end that a block ("- |") leaves. */
static const char *trim_scalar(struct reading *reading)
{
    yaml_char_t *text = reading->event.data.scalar.value;
    struct gv_slice trimmed = gv_variable_trim(gv_slice_text(scalar(reading)));
    size_t start = (size_t)(trimmed.data - text);
    text[start + trimmed.len] = '\0';
    return (const char *)text + start;
}

/* Is the scalar null, as in "key:" without a value? */
static bool is_null(const struct reading *reading)
{
    const char *text = scalar(reading);
    return reading->event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           (text[0] == '\0' || strcmp(text, "~") == 0 || strcasecmp(text, "null") == 0);
}

static bool is_list(const struct gv_option *option)
{
    return option->type == GV_OPTION_LIST || option->type == GV_OPTION_KEYS ||
           option->type == GV_OPTION_PREFILLS;
}

static void name_value(const struct reading *reading, const struct gv_option *option,
                       char named[NAMED_BYTES])
{
    char where[PLACE_BYTES];
    char key[GV_OPTION_NAME_BYTES];
    place(reading, reading->event.start_mark, where);
    gv_option_key(option, key);
    (void)snprintf(named, NAMED_BYTES, "%s: %s", where, key);
}

static bool read_items(struct reading *reading, const struct gv_option *option)
{
    if (!is_list(option)) {
        report_error(reading, reading->event.start_mark, "one value is expected here, not a list");
        return false;
    }
    char named[NAMED_BYTES];
    name_value(reading, option, named);
    gv_config_begin_list(reading->loading, option, GV_ORIGIN_FILE);
    for (size_t count = 0;; count++) {
        if (!next(reading)) {
            return false;
        }
        if (reading->event.type == YAML_SEQUENCE_END_EVENT) {
            if (count == 0 && option->is_secret) { /* for client CAs "[]" is allowed */
                (void)gv_config_reject_blank(reading->loading, option, "", named);
            }
            return true;
        }
        bool is_scalar = reading->event.type == YAML_SCALAR_EVENT;
        bool is_blank = is_scalar && is_null(reading) && gv_option_needs_value(option);
        if (!is_scalar || (is_null(reading) && !is_blank)) {
            bool is_mapping = reading->event.type == YAML_MAPPING_START_EVENT;
            report_cause(reading, reading->event.start_mark,
                         "a list of plain values is expected here",
                         is_mapping ? "': ' makes a mapping, so write NAME=VALUE, and no space "
                                      "behind a colon"
                                    : NULL);
            return false;
        }
        name_value(reading, option, named);
        if (is_blank) {
            (void)gv_config_reject_blank(reading->loading, option, "", named);
            continue;
        }
        gv_config_add_item(reading->loading, option, trim_scalar(reading), GV_ORIGIN_FILE, named);
    }
}

static bool read_value(struct reading *reading, const struct gv_option *option)
{
    if (!next(reading)) {
        return false;
    }
    if (reading->event.type == YAML_SEQUENCE_START_EVENT) {
        return read_items(reading, option);
    }
    if (reading->event.type != YAML_SCALAR_EVENT) {
        report_error(
            reading, reading->event.start_mark,
            option->type == GV_OPTION_LIST ? "a list is expected here, not a mapping; write items "
                                             "with names as [NAME=VALUE, NAME=VALUE]"
            : is_list(option)
                ? "a list is expected here, not a mapping; write its items as on the command line"
                : "a plain value is expected here, not a mapping");
        return false;
    }
    char named[NAMED_BYTES];
    name_value(reading, option, named);
    if (is_null(reading)) {
        if (gv_config_reject_blank(reading->loading, option, "", named)) {
            return true;
        }
        if (is_list(option)) {
            gv_config_begin_list(reading->loading, option, GV_ORIGIN_FILE);
        } else {
            gv_config_error(reading->loading, "%s: has no value", named);
        }
        return true;
    }
    gv_config_set(reading->loading, option, scalar(reading), GV_ORIGIN_FILE, named);
    return true;
}

/* Skip the value of an unknown key, so that errors in the rest of the file are found too. false: it
 * is deeper or longer than the value of any option, and the file is given up. */
static bool skip_value(struct reading *reading)
{
    size_t depth = 0;
    size_t count = 0;
    do {
        if (!next(reading)) {
            return false;
        }
        yaml_event_type_t type = reading->event.type;
        if (type == YAML_SEQUENCE_START_EVENT || type == YAML_MAPPING_START_EVENT) {
            depth += 1;
        } else if (type == YAML_SEQUENCE_END_EVENT || type == YAML_MAPPING_END_EVENT) {
            depth -= 1;
        }
    } while (depth > 0 && depth < 16 && count++ <= GV_API_KEYS_MAX);
    return depth == 0;
}

static bool read_removed(struct reading *reading, const struct gv_compat *compat)
{
    char key[GV_OPTION_NAME_BYTES];
    (void)snprintf(key, sizeof key, "%s", scalar(reading));
    if (!skip_value(reading)) {
        return false;
    }
    bool is_scalar = reading->event.type == YAML_SCALAR_EVENT;
    gv_compat_take(reading->loading, compat, key, gv_slice_text(is_scalar ? scalar(reading) : ""));
    return true;
}

static bool read_pair(struct reading *reading)
{
    if (reading->event.type != YAML_SCALAR_EVENT) {
        report_error(reading, reading->event.start_mark, "a key is expected here");
        return false;
    }
    struct gv_slice name = gv_slice_text(scalar(reading));
    const struct gv_option *option = gv_option_find(name);
    const struct gv_compat *compat = gv_compat_find(name);
    char what[256];
    if (compat != NULL && compat->variable != NULL) {
        return read_removed(reading, compat);
    }
    if (option == NULL) {
        const char *nearest = gv_option_nearest(name);
        const struct gv_option *near_option =
            nearest == NULL ? NULL : gv_option_find(gv_slice_text(nearest));
        char key[GV_OPTION_NAME_BYTES] = "";
        if (near_option != NULL) {
            gv_option_key(near_option, key);
        }
        (void)snprintf(what, sizeof what, "unknown key '%.64s'%s%s%s", scalar(reading),
                       near_option == NULL ? "" : "; did you mean ", key,
                       near_option == NULL ? "" : "?");
        report_error(reading, reading->event.start_mark, what);
        return skip_value(reading);
    }
    size_t count;
    size_t index = (size_t)(option - gv_option_table(&count));
    if (reading->seen[index]) {
        (void)snprintf(what, sizeof what, "key '%.64s' is here twice", scalar(reading));
        report_error(reading, reading->event.start_mark, what);
        return skip_value(reading);
    }
    reading->seen[index] = true;
    return read_value(reading, option);
}

static void read_document(struct reading *reading)
{
    if (!next(reading)) { /* stream start */
        return;
    }
    if (!next(reading) || reading->event.type == YAML_STREAM_END_EVENT) {
        return; /* an empty file is valid */
    }
    if (!next(reading)) { /* behind document start */
        return;
    }
    bool is_empty = reading->event.type == YAML_SCALAR_EVENT && is_null(reading);
    if (!is_empty && reading->event.type != YAML_MAPPING_START_EVENT) {
        report_form(reading, reading->event.start_mark, "lines of 'key: value' are wanted");
        return;
    }
    while (!is_empty) {
        if (!next(reading)) {
            return;
        }
        if (reading->event.type == YAML_MAPPING_END_EVENT) {
            break;
        }
        if (!read_pair(reading)) {
            return;
        }
    }
    if (!next(reading) || !next(reading)) { /* document end and stream end */
        return;
    }
    if (reading->event.type != YAML_STREAM_END_EVENT) {
        report_error(reading, reading->event.start_mark, "more than one document");
    }
}

/* libyaml rejects such bytes, too, but does not say where they are. */
static bool report_encoding(struct reading *reading, struct gv_slice text)
{
    yaml_mark_t mark = {.line = 0};
    for (size_t at = 0, len; at < text.len; at += len) {
        len = gv_text_character(text.data + at, text.len - at);
        if (len == 0) {
            char what[96];
            (void)snprintf(what, sizeof what,
                           "the byte 0x%02x is not UTF-8; save the file as UTF-8",
                           (unsigned)text.data[at]);
            report_error(reading, mark, what);
            return true;
        }
        if (gv_text_is_control(text.data + at, len) && strchr("\t\n", text.data[at]) == NULL &&
            !gv_slice_starts_with(gv_slice_of(text.data + at, len), NEXT_LINE)) {
            report_error(reading, mark, "a control character, which YAML forbids; remove it");
            return true;
        }
        mark.column += 1;
        if (text.data[at] == '\n') {
            mark.line += 1;
            mark.column = 0;
        }
    }
    return false;
}

/* Older versions printed a comment instead of a key, and a node that is started from such a file
 * may be open to everybody. The key may still come from the environment or a flag. */
static void warn_of_printed_keys(struct gv_loading *loading, const char *path, const char *text)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        char key[GV_OPTION_NAME_BYTES];
        char comment[GV_OPTION_NAME_BYTES + sizeof GV_CONFIG_PLACEHOLDER + 8];
        gv_option_key(&table[i], key);
        (void)snprintf(comment, sizeof comment, "# %s: %s", key, GV_CONFIG_PLACEHOLDER);
        if (table[i].is_secret && strstr(text, comment) != NULL) {
            if (gv_option_guards_inference(&table[i])) {
                loading->lost_keys = "a comment in the place of a key";
            }
            gv_config_notice(loading,
                             "WARNING: %s: the comment '%s' was printed instead of a key, which is "
                             "not in this file; give the key, or remove the comment",
                             path, comment);
        }
    }
}

bool gv_config_read_file(struct gv_loading *loading, const char *path)
{
    struct gv_buf text;
    char why[GV_CONFIG_WHY_BYTES];
    if (!gv_config_read_text(path, GV_CONFIG_FILE_BYTES_MAX, &text, why)) {
        gv_config_error(loading, "%s: %s", path, why);
        return false;
    }
    struct gv_slice bytes = gv_buf_slice(&text);
    struct reading reading = {.loading = loading, .path = path, .text = bytes};
    if (report_encoding(&reading, bytes)) {
        gv_config_wipe_text(&text);
        return false;
    }
    bool is_blank = gv_variable_trim(bytes).len == 0;
    warn_of_printed_keys(loading, path, (const char *)bytes.data);
    if (yaml_parser_initialize(&reading.parser)) {
        yaml_parser_set_encoding(&reading.parser, YAML_UTF8_ENCODING);
        yaml_parser_set_input_string(&reading.parser, bytes.data, bytes.len);
        read_document(&reading);
        if (reading.has_event) {
            yaml_event_delete(&reading.event);
        }
        yaml_parser_delete(&reading.parser);
    } else {
        gv_config_error(loading, "out of memory");
    }
    gv_config_wipe_text(&text);
    return is_blank;
}
