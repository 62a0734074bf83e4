/* variable.c - see variable.h. */
#include "grapevine/config/variable.h"

#include "config/config_internal.h"
#include <string.h>

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

struct gv_slice gv_variable_trim(struct gv_slice text)
{
    while (text.len > 0 && is_blank(text.data[0])) {
        text = gv_slice_of(text.data + 1, text.len - 1);
    }
    while (text.len > 0 && is_blank(text.data[text.len - 1])) {
        text.len -= 1;
    }
    return text;
}

struct gv_slice gv_variable_unquote(struct gv_slice text)
{
    text = gv_variable_trim(text);
    bool is_quoted = text.len >= 2 && (text.data[0] == '"' || text.data[0] == '\'') &&
                     memchr(text.data + 1, text.data[0], text.len - 1) == text.data + text.len - 1;
    return is_quoted ? gv_variable_trim(gv_slice_of(text.data + 1, text.len - 2)) : text;
}

const char *gv_config_variable(char **environment, const char *name)
{
    size_t len = strlen(name);
    for (char **at = environment; at != NULL && *at != NULL; at++) {
        if (strncmp(*at, name, len) == 0 && (*at)[len] == '=') {
            return *at + len + 1;
        }
    }
    return NULL;
}
