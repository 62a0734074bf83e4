/* exposition.c - see exposition.h. */
#include "exposition.h"

#include <string.h>

/* The lines of each metric by its name, in the order of their first lines. A new reference. */
static json_t *group_by_name(struct gv_slice samples)
{
    json_t *families = json_object();
    for (size_t at = 0; at < samples.len;) {
        const char *line = (const char *)samples.data + at;
        const char *end = memchr(line, '\n', samples.len - at);
        GV_ASSERT(end != NULL);
        size_t name_len = 0;
        while (strchr("{ \n", line[name_len]) == NULL) {
            name_len += 1;
        }
        if (json_object_getn(families, line, name_len) == NULL) {
            json_object_setn_new(families, line, name_len, json_array());
        }
        size_t len = (size_t)(end - line) + 1;
        json_array_append_new(json_object_getn(families, line, name_len), json_stringn(line, len));
        at += len;
    }
    return families;
}

static enum gv_err write_family(struct gv_buf *out, const char *name, const json_t *lines)
{
    const char *suffix = strrchr(name, '_');
    bool is_counter = suffix != NULL && strcmp(suffix, "_total") == 0;
    enum gv_err err = gv_buf_append_format(out, "# HELP %s Simulated.\n# TYPE %s %s\n", name, name,
                                           is_counter ? "counter" : "gauge");
    for (size_t i = 0; i < json_array_size(lines) && err == GV_OK; i++) {
        err = gv_buf_append_text(out, json_string_value(json_array_get(lines, i)));
    }
    return err;
}

void exposition_reply(struct conn *conn, const char *content_type, struct gv_slice samples)
{
    json_t *families = group_by_name(samples);
    const char *name = NULL;
    const json_t *lines = NULL;
    enum gv_err err = GV_OK;
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, SIZE_MAX / 2);
    json_object_foreach(families, name, lines)
    {
        err = err == GV_OK ? write_family(&out, name, lines) : err;
    }
    if (err == GV_OK) {
        conn_reply(conn, 200, content_type, gv_buf_slice(&out));
    } else {
        conn_error(conn, 500, "out of memory");
    }
    gv_buf_deinit(&out);
    json_decref(families);
}
