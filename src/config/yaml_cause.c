/* yaml_cause.c - see yaml_cause.h. */
#include "config/yaml_cause.h"

#include "grapevine/base/text.h"

#include <string.h>

/* libyaml cannot name these, because a reader does not see them either. */
static const struct {
    const char *text;
    const char *cause;
    bool is_blank; /* it looks like a space or like nothing, but YAML takes it for text */
} causes[] = {
    {"\t", "the line has a tab, and YAML requires spaces", false},
    {"\xc2\xa0", "the line has a no-break space, and YAML requires a plain one", true},
    {"\xe2\x80\xaf", "the line has a narrow no-break space, and YAML requires a plain one", true},
    {"\xe3\x80\x80", "the line has an ideographic space, and YAML requires a plain one", true},
    {"\xef\xbc\x9a", "the line has a full-width colon, and YAML requires ': '", false},
    {"\xe2\x80\x8b", "the line has an invisible character (U+200B); remove it", true},
    {"\xef\xbb\xbf", "the line has an invisible character (U+FEFF); remove it", true},
    {"```", "remove the lines with ``` around the configuration", false}};

/* The file from `mark` to the end of that line. libyaml counts columns in characters. */
static struct gv_slice text_at(struct gv_slice rest, yaml_mark_t mark)
{
    for (size_t i = 0; i < mark.line && rest.len > 0; i++) {
        (void)gv_text_take_line(&rest);
    }
    struct gv_slice line = gv_text_take_line(&rest);
    for (size_t i = 0; i < mark.column && line.len > 0; i++) {
        size_t len = gv_text_character(line.data, line.len);
        line = gv_slice_of(line.data + len, line.len - len);
    }
    return line;
}

const char *gv_yaml_cause_at(struct gv_slice file, yaml_mark_t mark)
{
    struct gv_slice line = text_at(file, (yaml_mark_t){.line = mark.line});
    for (size_t i = 0; i < sizeof causes / sizeof causes[0]; i++) {
        if (gv_slice_find(line, gv_slice_text(causes[i].text)) != NULL) {
            return causes[i].cause;
        }
    }
    struct gv_slice value = text_at(file, mark);
    return value.len > 0 && strchr("*&!@%`", value.data[0]) != NULL
               ? "YAML requires quotes around a value that begins with *, &, !, @, % or `"
               : NULL;
}

/* libyaml often notices a problem only in the next line. Its context is where the cause begins. */
const char *gv_yaml_cause_of_problem(struct gv_slice file, const yaml_parser_t *parser,
                                     yaml_mark_t *mark)
{
    const char *cause =
        parser->context != NULL ? gv_yaml_cause_at(file, parser->context_mark) : NULL;
    *mark = cause != NULL ? parser->context_mark : parser->problem_mark;
    return cause != NULL ? cause : gv_yaml_cause_at(file, *mark);
}

const char *gv_yaml_cause_in_scalar(struct gv_slice text)
{
    for (size_t i = 0; i < sizeof causes / sizeof causes[0]; i++) {
        size_t len = strlen(causes[i].text);
        if (causes[i].is_blank && text.len >= len &&
            (memcmp(text.data, causes[i].text, len) == 0 ||
             memcmp(text.data + text.len - len, causes[i].text, len) == 0)) {
            return causes[i].cause;
        }
    }
    return NULL;
}
