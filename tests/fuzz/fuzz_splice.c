/*
 * fuzz_splice.c - gv_splice() with arbitrary bodies. The output is a JSON object that has each
 * field exactly once, with the new value, and all other members of the body unchanged. The filters
 * that are built on its scanner take the same bodies, and leave valid JSON.
 */
#include "api/request/cache_marker.h"
#include "driver.h"
#include "grapevine/api/billing_line.h"
#include "grapevine/api/description.h"
#include "grapevine/api/steering.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/splice.h"
#include <jansson.h>
#include <stdlib.h>

#define OUT_BYTES_MAX    ((size_t)4 << 20)
#define SPLICE_DEPTH_MAX 1024

static json_t *load(struct gv_slice text, size_t flags)
{
    return json_loadb((const char *)text.data, text.len, flags | JSON_ALLOW_NUL, NULL);
}

/* A body without this member may also have it put in front, which gives the same object. */
static void check_front(struct gv_slice body, const json_t *wanted)
{
    struct gv_buf joined;
    struct gv_slice rest;
    gv_buf_init(&joined, GV_MEM_GENERAL, OUT_BYTES_MAX);
    GV_ASSERT(gv_buf_append_text(&joined, "{\"room\":7}") == GV_OK);
    GV_ASSERT(gv_splice_front(body, &joined, &rest) == GV_OK);
    GV_ASSERT(gv_buf_append(&joined, rest) == GV_OK);
    json_t *tree = load(gv_buf_slice(&joined), 0);
    GV_ASSERT(tree != NULL && json_equal(tree, wanted));
    json_decref(tree);
    gv_buf_deinit(&joined);
}

/* Names in the body may be repeated. Ours must occur once, and no other member may be lost. */
static void check_out(struct gv_slice body, struct gv_slice out)
{
    json_t *before = load(body, 0);
    json_t *after = load(out, 0);
    if (before !=
        NULL) { /* jansson rejects more: numbers that are too large, and single surrogates */
        GV_ASSERT(after != NULL);
        GV_ASSERT(json_integer_value(json_object_get(after, "room")) == 7);
        if (json_object_get(before, "room") == NULL) {
            check_front(body, after);
        }
        (void)json_object_del(before, "room");
        (void)json_object_del(after, "room");
        GV_ASSERT(json_equal(before, after));
    }
    json_decref(before);
    json_decref(after);
}

static void check_filters(struct gv_slice body, bool is_object)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_GENERAL, 4 * OUT_BYTES_MAX);
    enum gv_err err = gv_description_filter(body, &out);
    GV_ASSERT(err == GV_OK ? gv_splice_error(gv_buf_slice(&out)) == SIZE_MAX : !is_object);
    gv_buf_clear(&out);
    GV_ASSERT(gv_buf_append(&out, body) == GV_OK);
    gv_billing_line_remove(&out);
    GV_ASSERT(!is_object || gv_splice_error(gv_buf_slice(&out)) == SIZE_MAX);
    out.len = gv_cache_marker_normalise(body, out.data, out.len);
    GV_ASSERT(out.len <= body.len);
    GV_ASSERT(!is_object || gv_splice_error(gv_buf_slice(&out)) == SIZE_MAX);
    gv_buf_clear(&out);
    GV_ASSERT(gv_buf_append(&out, body) == GV_OK);
    GV_ASSERT(gv_steering_remove(GV_STEERING_TENANT, &out) == is_object);
    if (is_object) {
        struct gv_slice found;
        GV_ASSERT(gv_steering_may_be_object(body));
        GV_ASSERT(gv_splice_error(gv_buf_slice(&out)) == SIZE_MAX);
        GV_ASSERT(!gv_splice_find(gv_buf_slice(&out), "rid", &found));
    }
    gv_buf_deinit(&out);
}

/* An upper bound of the nesting depth. */
static size_t count_open(struct gv_slice body)
{
    size_t count = 0;
    for (size_t i = 0; i < body.len; i++) {
        count += body.data[i] == '[' || body.data[i] == '{' ? 1 : 0;
    }
    return count;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct gv_splice_field field = {"room", gv_slice_of("7", 1)};
    const struct gv_splice_field other = {"room", gv_slice_of("8", 1)};
    struct gv_slice body = gv_slice_of(data, size);
    struct gv_buf once;
    struct gv_buf twice;
    gv_buf_init(&once, GV_MEM_GENERAL, OUT_BYTES_MAX);
    gv_buf_init(&twice, GV_MEM_GENERAL, OUT_BYTES_MAX);
    enum gv_err err = gv_splice(body, &field, 1, &once);
    GV_ASSERT(err == GV_OK || err == GV_EINVAL);
    check_filters(body, err == GV_OK);
    if (err == GV_OK) {
        check_out(body, gv_buf_slice(&once));
        /* there is exactly one, so replacing it and restoring it changes nothing */
        GV_ASSERT(gv_splice(gv_buf_slice(&once), &other, 1, &twice) == GV_OK);
        GV_ASSERT(twice.len == once.len);
        gv_buf_clear(&twice);
        GV_ASSERT(gv_splice(gv_buf_slice(&once), &field, 1, &twice) == GV_OK);
        GV_ASSERT(gv_slice_equal(gv_buf_slice(&twice), gv_buf_slice(&once)));
    } else if (size == 0 ||
               memchr(data, 0, size) == NULL) { /* jansson accepts a NUL behind a number */
        json_t *tree = load(body, 0);           /* it allows twice the depth */
        GV_ASSERT(tree == NULL || !json_is_object(tree) || count_open(body) > SPLICE_DEPTH_MAX);
        json_decref(tree);
    }
    gv_buf_deinit(&once);
    gv_buf_deinit(&twice);
    return 0;
}
