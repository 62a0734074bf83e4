/*
 * format.c - converts the field of an option in struct gv_config to text, as a user would write it.
 */
#include "config/config_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void append(struct gv_buf *out, enum gv_err *err, struct gv_slice text)
{
    *err = *err == GV_OK ? gv_buf_append(out, text) : *err;
}

/* Control characters cannot occur, so that only quotes and backslashes need escapes. */
void gv_config_quote(struct gv_buf *out, const char *text)
{
    enum gv_err err = GV_OK;
    append(out, &err, gv_slice_text("\""));
    for (; *text != '\0'; text++) {
        if (*text == '"' || *text == '\\') {
            append(out, &err, gv_slice_text("\\"));
        }
        append(out, &err, gv_slice_of(text, 1));
    }
    append(out, &err, gv_slice_text("\""));
}

static void print_number(struct gv_buf *out, double number)
{
    char text[48];
    for (int digits = 6; digits <= 17; digits++) {
        (void)snprintf(text, sizeof text, "%.*g", digits, number);
        if (strtod(text, NULL) == number && strchr(text, 'e') == NULL) {
            break;
        }
    }
    enum gv_err err = GV_OK;
    append(out, &err, gv_slice_text(text));
}

void gv_config_format(const struct gv_config *config, const struct gv_option *option,
                      struct gv_buf *out)
{
    static const char *const levels[GV_LOG_LEVEL_COUNT] = {"debug", "info", "warn", "error"};
    const void *field = (const char *)config + option->offset;
    enum gv_err err = GV_OK;
    switch (option->type) {
    case GV_OPTION_SWITCH:
        append(out, &err, gv_slice_text(*(const uint32_t *)field != 0 ? "true" : "false"));
        return;
    case GV_OPTION_TEXT:
        gv_config_quote(out, *(char *const *)field == NULL ? "" : *(char *const *)field);
        return;
    case GV_OPTION_PORT:
        print_number(out, (double)*(const uint16_t *)field);
        return;
    case GV_OPTION_LIMIT: {
        uint32_t most = *(const uint32_t *)field;
        print_number(out, most == 0 ? -1 : (double)most);
        return;
    }
    case GV_OPTION_COUNT:
    case GV_OPTION_SIZE32:
        print_number(out, (double)*(const uint32_t *)field);
        return;
    case GV_OPTION_SIZE:
    case GV_OPTION_MILLIS:
        print_number(out, (double)*(const uint64_t *)field);
        return;
    case GV_OPTION_SECONDS:
        print_number(out, (double)*(const uint64_t *)field / 1000);
        return;
    case GV_OPTION_REAL:
        print_number(out, *(const double *)field);
        return;
    case GV_OPTION_LEVEL:
        append(out, &err, gv_slice_text(levels[*(const enum gv_log_level *)field]));
        return;
    case GV_OPTION_LIST:
    case GV_OPTION_KEYS:
    case GV_OPTION_PREFILLS:
    case GV_OPTION_KEY_FILE:
        return;
    }
}
