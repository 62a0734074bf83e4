/*
 * rerank.c - the scores of documents for a query.
 *
 * SGLang answers with a bare array of scores, but clients expect an object. It gets the items of
 * the engine unchanged and in their order, and honours "top_k" and "return_documents". An answer
 * that is an object already stays as it is.
 *
 * A request with "texts" is in the format of Text Embeddings Inference, which llama.cpp takes too.
 * Its clients expect the array.
 */
#include "api/formats/openai.h"

#include <inttypes.h>

#define UNKNOWN "\"unknown\""

static const struct gv_api_path paths[] = {
    {"/rerank", POST, PROMPT(sglang)},       {"/v1/rerank", POST, PROMPT(sglang)},
    {"/v2/rerank", POST, PROMPT(sglang)},    {"/reranking", POST, PROMPT(sglang)},
    {"/v1/reranking", POST, PROMPT(sglang)}, {0},
};

static const struct gv_api_field fields[] = {{GV_SLICE("query"), GV_FIELD_PROMPT},
                                             {GV_SLICE("documents"), GV_FIELD_PAIRED},
                                             {GV_SLICE("texts"), GV_FIELD_PAIRED},
                                             {.field = GV_FIELD_NONE}};

struct options {
    uint64_t max_results;
    bool omits_documents;
    struct gv_slice model; /* raw JSON */
};

static struct options read_options(struct gv_slice request)
{
    struct options options = {.model = gv_slice_text(UNKNOWN)};
    struct gv_slice value;
    if (gv_splice_find(request, "model", &value) && value.len > 2 && value.data[0] == '"') {
        options.model = value;
    }
    options.max_results = gv_splice_number(request, "top_k", UINT64_MAX);
    options.omits_documents =
        gv_splice_find(request, "return_documents", &value) && gv_slice_is(value, "false");
    return options;
}

static enum gv_err append_item(struct gv_slice item, const struct options *options, bool first,
                               struct gv_buf *out)
{
    enum gv_err err = first ? GV_OK : gv_buf_append_text(out, ",");
    if (err == GV_OK && options->omits_documents) {
        struct gv_splice_field none = {"document", gv_slice_text("null")};
        err = gv_splice(item, &none, 1, out);
    } else if (err == GV_OK) {
        err = gv_buf_append(out, item);
    }
    return err;
}

/* Append the first max_results items. Errors: GV_EINVAL an item is not an object, or the array is
 * not closed. */
static enum gv_err append_items(struct gv_slice array, const struct options *options,
                                struct gv_buf *out)
{
    struct gv_slice item;
    enum gv_err err = GV_OK;
    uint64_t count = 0;
    for (; err == GV_OK && gv_splice_next(&array, &item); count++) {
        if (item.data[0] != '{') {
            return GV_EINVAL;
        }
        if (count < options->max_results) {
            err = append_item(item, options, count == 0, out);
        }
    }
    struct gv_slice rest = gv_splice_trim(array);
    if (count == 0 && rest.len > 0) { /* an empty array */
        rest = gv_splice_trim(gv_slice_of(rest.data + 1, rest.len - 1));
    }
    return err == GV_OK && !gv_slice_is(rest, "]") ? GV_EINVAL : err;
}

static enum gv_err build(const struct options *options, struct gv_slice array, const char *id,
                         uint64_t created_s, struct gv_buf *out)
{
    enum gv_err err = gv_buf_append_text(out, "{\"results\":[");
    if (err == GV_OK) {
        err = append_items(array, options, out);
    }
    return err != GV_OK
               ? err
               : gv_buf_append_format(
                     out,
                     "],\"model\":%.*s,\"usage\":null,\"object\":\"rerank\",\"id\":\"%s\","
                     "\"created\":%" PRIu64 "}",
                     (int)options->model.len, (const char *)options->model.data, id, created_s);
}

/* Can `id` be a JSON string without escapes? A client's request id may contain tabs, and bytes that
 * are not UTF-8. */
static bool is_plain(const char *id)
{
    for (; *id != '\0'; id++) {
        if (*id < ' ' || *id > '~' || *id == '"' || *id == '\\') {
            return false;
        }
    }
    return true;
}

static enum gv_err rewrite(struct gv_slice request, struct gv_slice answer, const char *id,
                           uint64_t created_s, struct gv_buf *out)
{
    struct gv_slice text = gv_splice_trim(answer);
    if (text.len == 0 || (text.data[0] != '[' && text.data[0] != '{')) {
        return GV_EINVAL;
    }
    if (text.data[0] == '{') {
        return gv_buf_append(out, answer);
    }
    struct options options = read_options(request);
    return build(&options, text, is_plain(id) ? id : "", created_s, out);
}

const struct gv_api_spec gv_api_rerank = {
    .name = "rerank",
    .id_prefix = "req-",
    .paths = paths,
    .fields = fields,
    .pair_use = GV_PAIR_USE_BOTH,
    .takes_rid = true,
    .alternate_engine = "sglang",
    .alternate_path = "/v1/rerank",
    .rewrite = rewrite,
    .verbatim_member = "texts",
};
