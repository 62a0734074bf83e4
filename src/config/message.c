/*
 * message.c - collects the errors and notices of loading a configuration.
 */
#include "config/config_internal.h"
#include "grapevine/base/encoding.h"
#include <stdarg.h>
#include <string.h>

#define LINE_BYTES 2048

GV_PRINTF(3, 0)
static void append_message(struct gv_buf *out, const char *kind, const char *format, va_list args)
{
    char line[LINE_BYTES];
    (void)vsnprintf(line, sizeof line, format, args);
    enum gv_err err = gv_buf_append_format(out, "grapevine: %s", kind);
    if (err == GV_OK) { /* a line may quote what a user wrote */
        err = gv_encoding_append_visible(out, gv_slice_text(line), GV_ENCODING_LINE);
    }
    err = err == GV_OK ? gv_buf_append_text(out, "\n") : err;
    (void)err; /* when memory is short, the exit code still reports the error */
}

void gv_config_error(struct gv_loading *loading, const char *format, ...)
{
    loading->is_bad = true;
    loading->error_count += 1;
    if (loading->error_count == GV_CONFIG_ERRORS_MAX + 1) {
        gv_config_notice(loading, "further errors are left out");
    }
    if (loading->error_count > GV_CONFIG_ERRORS_MAX) {
        return;
    }
    va_list args;
    va_start(args, format);
    append_message(loading->err, "error: ", format, args);
    va_end(args);
}

/* A renewal revokes the keys that it has not read, so errors in other lines must not end it. */
bool gv_config_is_past_limit(const struct gv_loading *loading)
{
    return loading->has_full_list ||
           (loading->error_count > GV_CONFIG_ERRORS_MAX && loading->renewed == NULL);
}

void gv_config_notice(struct gv_loading *loading, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    append_message(loading->err, "note: ", format, args);
    va_end(args);
}

bool gv_config_reject_blank(struct gv_loading *loading, const struct gv_option *option,
                            const char *value, const char *named)
{
    if (!gv_option_needs_value(option) || value[strspn(value, " \t\r\n")] != '\0') {
        return false;
    }
    gv_config_error(loading,
                    "%s: has no value, and would protect nothing; give one, or leave %s out", named,
                    option->name);
    return true;
}
