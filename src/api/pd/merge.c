/* merge.c - see merge.h. */
#include "grapevine/api/merge.h"

#include "grapevine/base/assert.h"
#include "grapevine/http/splice.h"

void gv_merge_init(struct gv_merge *merge)
{
    *merge = (struct gv_merge){.items = NULL};
    gv_buf_init(&merge->prefill, GV_MEM_BUFFER, GV_MERGE_BYTES_MAX);
    gv_sse_init(&merge->decode, GV_MERGE_BYTES_MAX);
}

void gv_merge_deinit(struct gv_merge *merge)
{
    gv_mem_free(GV_MEM_BUFFER, merge->items);
    gv_buf_deinit(&merge->prefill);
    gv_sse_deinit(&merge->decode);
}

/* ---- the items of a response ---- */

typedef void (*item_fn)(void *owner, struct gv_slice item, uint64_t index);

static bool is_list(struct gv_slice value)
{
    return value.len >= 2 && value.data[0] == '[';
}

/* Call `on_item` for each answer in `json`: a single one, an array, or an object with "choices". */
static void visit_items(struct gv_slice json, item_fn on_item, void *owner)
{
    struct gv_slice list = gv_splice_trim(json);
    struct gv_slice item;
    if (!is_list(list) && !gv_splice_find(json, "choices", &list)) {
        on_item(owner, json, gv_splice_number(json, "index", 0));
        return;
    }
    bool has_items = is_list(list);
    for (uint64_t i = 0; has_items && gv_splice_next(&list, &item); i++) {
        on_item(owner, item, gv_splice_number(item, "index", i));
    }
}

/* Set `*part` to the member `name` of `item`. Succeeds if its `list_name` is an array or null. */
static bool find_part(struct gv_slice item, const char *name, const char *list_name,
                      struct gv_slice *part)
{
    struct gv_slice list;
    return gv_splice_find(item, name, part) && gv_splice_find(*part, list_name, &list) &&
           (is_list(list) || gv_slice_is(list, "null"));
}

/* ---- the response of prefill ---- */

void gv_merge_prefill(struct gv_merge *merge, struct gv_slice bytes)
{
    if (merge->err == GV_OK) {
        merge->err = gv_buf_append(&merge->prefill, bytes);
    }
}

/* Return item `index`, growing the array if necessary. NULL: out of memory. */
static struct gv_merge_item *find_item(struct gv_merge *merge, uint32_t index)
{
    if (index >= merge->item_count) {
        uint32_t count = index + 1;
        struct gv_merge_item *grown =
            gv_mem_resize(GV_MEM_BUFFER, merge->items, count * sizeof *grown);
        if (grown == NULL) {
            merge->err = GV_ENOMEM;
            return NULL;
        }
        memset(grown + merge->item_count, 0, (count - merge->item_count) * sizeof *grown);
        merge->items = grown;
        merge->item_count = count;
    }
    return &merge->items[index];
}

/* Each event of a stream repeats "meta_info", but only the first one echoes the prompt. */
static void store_item(void *owner, struct gv_slice item, uint64_t index)
{
    struct gv_merge *merge = owner;
    struct gv_slice meta;
    struct gv_slice echoed;
    bool has_meta = find_part(item, "meta_info", "input_token_logprobs", &meta);
    bool has_echo = merge->echoes && find_part(item, "logprobs", "tokens", &echoed);
    struct gv_merge_item *stored = index < GV_MERGE_ITEMS_MAX && (has_meta || has_echo)
                                       ? find_item(merge, (uint32_t)index)
                                       : NULL;
    if (stored != NULL && has_meta) {
        stored->meta = meta;
    }
    if (stored != NULL && has_echo && stored->echoed.len == 0) {
        stored->echoed = echoed;
    }
}

void gv_merge_prefill_end(struct gv_merge *merge)
{
    struct gv_slice text = gv_splice_trim(gv_buf_slice(&merge->prefill));
    struct gv_slice event;
    if (text.len > 0 && (text.data[0] == '{' || text.data[0] == '[')) {
        visit_items(text, store_item, merge);
        return;
    }
    while (gv_sse_next(&text, &event)) {
        visit_items(gv_sse_data(event), store_item, merge);
    }
    visit_items(gv_sse_data(text), store_item, merge); /* an event without its blank line */
}

/* ---- joining ---- */

#define NAME_BYTES_MAX 256 /* longer names and tokens are compared as they are spelt */

/* The state of copying decode's JSON to `out`, front to back, while parts of it are replaced. */
struct copy {
    struct gv_merge *merge;
    struct gv_slice rest; /* not copied yet */
    struct gv_buf *out;
    enum gv_err err;
};

/* Copy everything before `part`, then write `pieces` in its place. */
static void replace(struct copy *copy, struct gv_slice part, const struct gv_slice *pieces,
                    size_t count)
{
    size_t before = (size_t)(part.data - copy->rest.data);
    GV_ASSERT(part.data >= copy->rest.data && before + part.len <= copy->rest.len);
    if (copy->err == GV_OK) {
        copy->err = gv_buf_append(copy->out, gv_slice_of(copy->rest.data, before));
    }
    if (copy->err == GV_OK) {
        copy->err = gv_splice_append(pieces, count, copy->out);
    }
    copy->rest = gv_slice_of(part.data + part.len, copy->rest.len - before - part.len);
}

/* The elements of a list, without the brackets and the spaces around them; none for null. */
static struct gv_slice elements_of(struct gv_slice list)
{
    return is_list(list) ? gv_splice_trim(gv_slice_of(list.data + 1, list.len - 2))
                         : gv_slice_of(NULL, 0);
}

static void put_in_front(struct copy *copy, struct gv_slice first, struct gv_slice own)
{
    struct gv_slice second = elements_of(own);
    const struct gv_slice pieces[] = {GV_SLICE("["), first,
                                      gv_slice_text(first.len > 0 && second.len > 0 ? "," : ""),
                                      second, GV_SLICE("]")};
    replace(copy, own, pieces, sizeof pieces / sizeof pieces[0]);
}

/* Do two names or tokens differ at most in their escapes? */
static bool is_same(struct gv_slice a, struct gv_slice b)
{
    uint8_t first[NAME_BYTES_MAX];
    uint8_t second[NAME_BYTES_MAX];
    size_t len = gv_escape_normalise(a, first, sizeof first);
    return len > sizeof first ? gv_slice_equal(a, b)
                              : gv_escape_normalise(b, second, sizeof second) == len &&
                                    memcmp(first, second, len) == 0;
}

static bool find_member(struct gv_slice object, struct gv_slice wanted, struct gv_slice *value)
{
    struct gv_slice name;
    while (gv_splice_next_member(&object, &name, value)) {
        if (is_same(name, wanted)) {
            return true;
        }
    }
    return false;
}

static bool is_of_prompt(struct gv_slice name)
{
    return gv_escape_starts_with(name, "input_token_logprobs") ||
           gv_escape_starts_with(name, "input_token_ids_logprobs") ||
           gv_escape_starts_with(name, "input_top_logprobs");
}

/* Merge prefill's "meta_info" into decode's, which is `own`. Lists named "..._logprobs" are
 * concatenated. Members such as "input_top_logprobs_shape" describe a flat array, and are taken
 * from prefill. */
static void join_meta(struct copy *copy, struct gv_slice prefill, struct gv_slice own)
{
    struct gv_slice name;
    struct gv_slice value;
    struct gv_slice other;
    for (struct gv_slice rest = own; gv_splice_next_member(&rest, &name, &value);) {
        if (!is_of_prompt(name) || !find_member(prefill, name, &other) ||
            gv_slice_is(other, "null")) {
            continue;
        }
        bool has_rows = gv_escape_find(gv_slice_of(name.data, name.len + 1), "_logprobs\"") != NULL;
        if (has_rows && is_list(other)) {
            put_in_front(copy, elements_of(other), value);
        } else {
            replace(copy, value, &other, 1);
        }
    }
    while (gv_splice_next_member(&prefill, &name, &value)) {
        if (is_of_prompt(name) && !find_member(own, name, &other)) {
            const struct gv_slice pieces[] = {GV_SLICE(",\""), name, GV_SLICE("\":"), value};
            replace(copy, gv_slice_of(own.data + own.len - 1, 0), pieces, 4);
        }
    }
}

/* Set `*last` to the last element of `list`, and return those before it. Both may be empty. */
static struct gv_slice split_last(struct gv_slice list, struct gv_slice *last)
{
    struct gv_slice front = gv_slice_of(elements_of(list).data, 0);
    struct gv_slice element;
    *last = gv_slice_of(NULL, 0);
    while (front.data != NULL && gv_splice_next(&list, &element)) {
        front.len = last->len > 0 ? (size_t)(last->data + last->len - front.data) : 0;
        *last = element;
    }
    return front;
}

/* Is decode's first token the same as prefill's last? With a limit of 0 tokens, decode has none. */
static bool do_overlap(struct gv_slice prefill, struct gv_slice own)
{
    struct gv_slice tokens;
    struct gv_slice last;
    struct gv_slice first;
    if (!gv_splice_find(prefill, "tokens", &tokens)) {
        return false;
    }
    (void)split_last(tokens, &last);
    return gv_splice_find(own, "tokens", &tokens) && is_list(tokens) &&
           gv_splice_next(&tokens, &first) && is_same(first, last);
}

static void join_echo(struct copy *copy, struct gv_slice prefill, struct gv_slice own)
{
    bool overlaps = do_overlap(prefill, own);
    struct gv_slice name;
    struct gv_slice value;
    struct gv_slice other;
    struct gv_slice last;
    while (gv_splice_next_member(&own, &name, &value)) {
        if (is_list(value) && find_member(prefill, name, &other)) {
            put_in_front(copy, overlaps ? split_last(other, &last) : elements_of(other), value);
        }
    }
}

/* Merge one item of decode. No engine has both echoed "logprobs" and "meta_info" in one item. */
static void join_item(void *owner, struct gv_slice item, uint64_t index)
{
    struct copy *copy = owner;
    struct gv_slice own;
    if (index >= copy->merge->item_count) {
        return;
    }
    struct gv_merge_item *prefill = &copy->merge->items[index];
    if (prefill->echoed.len > 0 && find_part(item, "logprobs", "tokens", &own)) {
        join_echo(copy, prefill->echoed, own);
        prefill->echoed.len = 0;
    } else if (prefill->meta.len > 0 &&
               find_part(item, "meta_info", "input_token_logprobs", &own)) {
        join_meta(copy, prefill->meta, own);
    }
}

/* Append `text`, an event or a body, and merge the items in `json`, which is a slice of it. */
static enum gv_err append_joined(struct gv_merge *merge, struct gv_slice text, struct gv_slice json,
                                 struct gv_buf *out)
{
    struct copy copy = {.merge = merge, .rest = text, .out = out};
    if (merge->item_count > 0) {
        visit_items(json, join_item, &copy);
    }
    return copy.err == GV_OK ? gv_buf_append(out, copy.rest) : copy.err;
}

/* ---- the response of decode ---- */

struct passage {
    struct gv_merge *merge;
    struct gv_buf *out;
};

static enum gv_err append_event(void *owner, struct gv_slice event)
{
    const struct passage *passage = owner;
    return append_joined(passage->merge, event, gv_sse_data(event), passage->out);
}

/* Pass on unchanged what is pending, and all that follows. */
static enum gv_err pass(struct gv_merge *merge, struct gv_slice bytes, struct gv_buf *out)
{
    merge->is_passing = true;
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
    if (merge->err != GV_OK) {
        return merge->err;
    }
    enum gv_err err = merge->is_passing ? GV_ETOOBIG : gv_merge_hold(merge, bytes);
    if (err != GV_OK) {
        return merge->item_count == 0 ? pass(merge, bytes, out) : err;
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
        err = append_joined(merge, rest, merge->stream ? gv_sse_data(rest) : rest, out);
    }
    gv_sse_deinit(&merge->decode);
    return err;
}
