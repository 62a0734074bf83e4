/* merge.c - see merge.h. */
#include "grapevine/api/merge.h"

#include "grapevine/base/assert.h"
#include "grapevine/http/splice.h"

void gv_merge_init(struct gv_merge *merge)
{
    *merge = (struct gv_merge){.logprobs = NULL};
    gv_buf_init(&merge->prefill, GV_MEM_BUFFER, GV_MERGE_BYTES_MAX);
    gv_sse_init(&merge->decode, GV_MERGE_BYTES_MAX);
}

void gv_merge_deinit(struct gv_merge *merge)
{
    gv_mem_free(GV_MEM_BUFFER, merge->logprobs);
    gv_buf_deinit(&merge->prefill);
    gv_sse_deinit(&merge->decode);
}

/* ---- the response of prefill ---- */

void gv_merge_prefill(struct gv_merge *merge, struct gv_slice bytes)
{
    if (!merge->is_disabled && gv_buf_append(&merge->prefill, bytes) != GV_OK) {
        merge->is_disabled = true;
    }
}

static struct gv_slice behind(struct gv_slice text, size_t bytes)
{
    return gv_slice_of(text.data + bytes, text.len - bytes);
}

static bool find_logprobs(struct gv_slice object, struct gv_slice *logprobs)
{
    struct gv_slice meta;
    return gv_splice_find(object, "meta_info", &meta) &&
           gv_splice_find(meta, "input_token_logprobs", logprobs);
}

/* Remember the log-probabilities in `object`, which is at `place` in prefill's response. */
static void store_logprobs(struct gv_merge *merge, struct gv_slice object, uint64_t place)
{
    uint64_t index = gv_splice_number(object, "index", place);
    struct gv_slice found;
    if (index >= GV_MERGE_ITEMS_MAX || !find_logprobs(object, &found) || found.data[0] != '[') {
        return;
    }
    if (index >= merge->item_count) {
        uint32_t count = (uint32_t)index + 1;
        struct gv_slice *grown =
            gv_mem_resize(GV_MEM_BUFFER, merge->logprobs, count * sizeof *grown);
        if (grown == NULL) {
            merge->is_disabled = true;
            return;
        }
        memset(grown + merge->item_count, 0, (count - merge->item_count) * sizeof *grown);
        merge->logprobs = grown;
        merge->item_count = count;
    }
    merge->logprobs[index] = found;
}

void gv_merge_prefill_end(struct gv_merge *merge)
{
    struct gv_slice text = gv_slice_trim(gv_buf_slice(&merge->prefill));
    struct gv_slice element;
    if (text.len > 0 && text.data[0] == '{') {
        store_logprobs(merge, text, 0);
    } else if (text.len > 0 && text.data[0] == '[') {
        for (uint64_t i = 0; gv_splice_next(&text, &element); i++) {
            store_logprobs(merge, element, i);
        }
    }
    while (gv_sse_next(&text, &element)) {
        store_logprobs(merge, gv_sse_data(element), 0);
    }
    store_logprobs(merge, gv_sse_data(text), 0); /* an event without its blank line */
}

/* ---- the response of decode ---- */

/* The items of an array: its text without the brackets and the spaces around it. */
static struct gv_slice items_of(struct gv_slice array)
{
    GV_ASSERT(array.len >= 2);
    return gv_slice_trim(gv_slice_of(array.data + 1, array.len - 2));
}

/* Append `text`. In `object`, which is a part of it, the log-probabilities of prefill are put
 * before those of decode. */
static enum gv_err append_merged(const struct gv_merge *merge, struct gv_slice text,
                                 struct gv_slice object, uint64_t place, struct gv_buf *out)
{
    uint64_t index = gv_splice_number(object, "index", place);
    struct gv_slice own;
    bool known = index < merge->item_count && merge->logprobs[index].len > 0;
    if (!known || !find_logprobs(object, &own) ||
        (own.data[0] != '[' && !gv_slice_is(own, "null"))) {
        return gv_buf_append(out, text);
    }
    size_t before = (size_t)(own.data - text.data);
    struct gv_slice first = items_of(merge->logprobs[index]);
    struct gv_slice second = own.data[0] == '[' ? items_of(own) : gv_slice_of(NULL, 0);
    const struct gv_slice pieces[] = {
        gv_slice_of(text.data, before),
        GV_SLICE("["),
        first,
        gv_slice_text(first.len > 0 && second.len > 0 ? "," : ""),
        second,
        GV_SLICE("]"),
        behind(text, before + own.len),
    };
    return gv_splice_append(pieces, sizeof pieces / sizeof pieces[0], out);
}

/* Append a complete response: an object, or an array of objects. */
static enum gv_err append_whole(const struct gv_merge *merge, struct gv_slice text,
                                struct gv_buf *out)
{
    struct gv_slice rest = gv_slice_trim(text);
    if (rest.len == 0 || rest.data[0] != '[') {
        return append_merged(merge, text, rest, 0, out);
    }
    struct gv_slice element;
    enum gv_err err = GV_OK;
    for (uint64_t i = 0; err == GV_OK && gv_splice_next(&rest, &element); i++) {
        /* from the end of the previous element to the end of this one */
        struct gv_slice part = gv_slice_of(text.data, (size_t)(rest.data - text.data));
        err = append_merged(merge, part, element, i, out);
        text = behind(text, part.len);
    }
    return err == GV_OK ? gv_buf_append(out, text) : err;
}

struct passage {
    const struct gv_merge *merge;
    struct gv_buf *out;
};

static enum gv_err append_event(void *owner, struct gv_slice event)
{
    const struct passage *passage = owner;
    return append_merged(passage->merge, event, gv_sse_data(event), 0, passage->out);
}

/* There is no memory, or the response is too large: pass on unchanged what is pending, and all that
 * follows. */
static enum gv_err disable(struct gv_merge *merge, struct gv_slice bytes, struct gv_buf *out)
{
    merge->is_disabled = true;
    enum gv_err err = gv_buf_append(out, gv_buf_slice(&merge->decode.pending));
    gv_sse_deinit(&merge->decode);
    return err == GV_OK ? gv_buf_append(out, bytes) : err;
}

enum gv_err gv_merge_hold(struct gv_merge *merge, struct gv_slice bytes)
{
    return gv_buf_append(&merge->decode.pending, bytes);
}

enum gv_err gv_merge_feed(struct gv_merge *merge, struct gv_slice bytes, struct gv_buf *out)
{
    if (merge->is_disabled || gv_merge_hold(merge, bytes) != GV_OK) {
        return disable(merge, bytes, out);
    }
    struct passage passage = {merge, out};
    return merge->stream ? gv_sse_feed(&merge->decode, gv_slice_of(NULL, 0), append_event, &passage)
                         : GV_OK;
}

enum gv_err gv_merge_end(struct gv_merge *merge, struct gv_buf *out)
{
    struct gv_slice rest = gv_buf_slice(&merge->decode.pending);
    enum gv_err err = GV_OK;
    if (rest.len > 0) {
        err = merge->stream ? append_event(&(struct passage){merge, out}, rest)
                            : append_whole(merge, rest, out);
    }
    gv_sse_deinit(&merge->decode);
    return err;
}
