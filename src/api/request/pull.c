/* pull.c - see pull.h. */
#include "grapevine/api/pull.h"

#include "grapevine/http/splice.h"
#include <inttypes.h>
#include <stdio.h>

#define SOURCE_BYTES 384 /* for a host of 255 bytes */

static const char *const params_name = "kv_transfer_params";

bool gv_kv_pull_is_allowed(struct gv_slice body)
{
    struct gv_slice params;
    struct gv_slice name;
    struct gv_slice value;
    if (!gv_splice_find_set(body, params_name, &params)) {
        /* The token API also takes them here, and ours would replace them. */
        return !gv_splice_find(body, "sampling_params", &value) ||
               !gv_splice_find(value, "extra_args", &params) || !gv_kv_pull_has_params(params);
    }
    bool is_allowed = params.data[0] == '{';
    while (is_allowed && gv_splice_next_member(&params, &name, &value)) {
        is_allowed = gv_escape_equals(name, "prompt_token_ids");
    }
    return is_allowed;
}

bool gv_kv_pull_has_params(struct gv_slice body)
{
    struct gv_slice params;
    return gv_splice_find(body, params_name, &params);
}

enum gv_err gv_kv_pull_add(struct gv_buf *object, struct gv_kv_pull_source source)
{
    char text[SOURCE_BYTES];
    (void)snprintf(text, sizeof text,
                   "{\"kv_request_id\":\"gv-%016" PRIx64
                   "\",\"remote_host\":\"%s\",\"remote_port\":%u}",
                   source.id, source.host, (unsigned)source.port);
    const struct gv_splice_field field = {"remote_kv_source", gv_slice_text(text)};
    struct gv_slice old = gv_slice_text("{}");
    struct gv_buf taken;
    struct gv_buf params;
    gv_buf_init(&taken, object->kind, SIZE_MAX / 2);
    gv_buf_init(&params, object->kind, SIZE_MAX / 2);
    enum gv_err err = gv_splice_take(object, &params_name, 1, &taken);
    if (err == GV_OK) {
        (void)gv_splice_find_set(gv_buf_slice(&taken), params_name, &old);
        err = gv_splice(old, &field, 1, &params);
    }
    err = err == GV_OK ? gv_splice_add_last(object, params_name, gv_buf_slice(&params)) : err;
    gv_buf_deinit(&taken);
    gv_buf_deinit(&params);
    return err;
}
