/*
 * steering.c - see steering.h.
 *
 * The names are taken from the engines' request types, and are grouped by engine.
 */
#include "grapevine/api/steering.h"

#include "grapevine/http/escape.h"
#include "grapevine/http/splice.h"

#define NAME_BYTES_MAX 32 /* no name below is longer */
#define ESCAPE_BYTES   6  /* the longest escape of one letter, \uXXXX */
#define NESTING_MAX    3  /* parameters.sampling_params.custom_params; no engine looks deeper */

/* ---- headers ---- */

/* A header is removed if its name starts with one of these. */
static const struct gv_slice headers[] = {
    GV_SLICE("x-data-parallel-"),
    /* with these two, an engine would decode a different body than the router has checked */
    GV_SLICE("content-encoding"),
    GV_SLICE("x-body-compressed"),
    /* SGLang */
    GV_SLICE("x-override-"),
    GV_SLICE("x-sgl-supernode-peer"),
    /* the proxy that llm-d puts in front of vLLM */
    GV_SLICE("x-prefiller-"),
    GV_SLICE("x-encoder-hosts-ports"),
    GV_SLICE("x-kv-cache-source-"),
    GV_SLICE("x-llm-d-"),
};

bool gv_steering_has_header(enum gv_steering steering, struct gv_slice name)
{
    size_t count = steering == GV_STEERING_NONE ? 0 : sizeof headers / sizeof headers[0];
    for (size_t i = 0; i < count; i++) {
        if (name.len >= headers[i].len &&
            gv_slice_equal_nocase(gv_slice_of(name.data, headers[i].len), headers[i])) {
            return true;
        }
    }
    return false;
}

/* ---- fields ---- */

struct field {
    struct gv_slice name;
    /* The lowest level that removes the field. NONE marks an object that is kept and searched. */
    enum gv_steering from;
};

static const struct field fields[] = {
    /* vLLM */
    {GV_SLICE("kv_transfer_params"), GV_STEERING_PAIRS},
    {GV_SLICE("ec_transfer_params"), GV_STEERING_PAIRS},
    {GV_SLICE("kv_cache_report_mode"), GV_STEERING_PAIRS},
    {GV_SLICE("request_id"), GV_STEERING_TENANT}, /* a response would be stored under it */
    {GV_SLICE("vllm_xargs"), GV_STEERING_NONE},
    {GV_SLICE("extra_args"), GV_STEERING_NONE},
    {GV_SLICE("sampling_params"), GV_STEERING_NONE},
    /* SGLang */
    {GV_SLICE("bootstrap_host"), GV_STEERING_PAIRS},
    {GV_SLICE("bootstrap_port"), GV_STEERING_PAIRS},
    {GV_SLICE("bootstrap_room"), GV_STEERING_PAIRS},
    {GV_SLICE("bootstrap_pair_key"), GV_STEERING_PAIRS},
    {GV_SLICE("decode_tp_size"), GV_STEERING_PAIRS},
    {GV_SLICE("data_parallel_rank"), GV_STEERING_PAIRS},
    {GV_SLICE("routed_dp_rank"), GV_STEERING_PAIRS},
    {GV_SLICE("disagg_prefill_dp_rank"), GV_STEERING_PAIRS},
    {GV_SLICE("kv_hints"), GV_STEERING_PAIRS},
    {GV_SLICE("supernode_peer"), GV_STEERING_PAIRS},
    {GV_SLICE("http_worker_ipc"), GV_STEERING_PAIRS},
    {GV_SLICE("encoder_urls"), GV_STEERING_PAIRS},
    {GV_SLICE("encoder_handoff"), GV_STEERING_PAIRS},
    {GV_SLICE("need_wait_for_mm_inputs"), GV_STEERING_PAIRS},
    {GV_SLICE("num_items_assigned"), GV_STEERING_PAIRS},
    {GV_SLICE("rid"), GV_STEERING_TENANT},       /* an abort matches request ids by prefix */
    {GV_SLICE("lora_id"), GV_STEERING_TENANT},   /* selects an adapter without its name */
    {GV_SLICE("mm_hashes"), GV_STEERING_TENANT}, /* this and the next find cached media */
    {GV_SLICE("mm_content_hashes"), GV_STEERING_TENANT},
    {GV_SLICE("custom_params"), GV_STEERING_NONE},
    {GV_SLICE("parameters"), GV_STEERING_NONE}, /* of /vertex_generate */
    /* TensorRT-LLM */
    {GV_SLICE("disaggregated_params"), GV_STEERING_PAIRS},
    /* llama.cpp: could select the slot that holds another client's prompt */
    {GV_SLICE("id_slot"), GV_STEERING_TENANT},
    /* Ollama: could unload the model */
    {GV_SLICE("keep_alive"), GV_STEERING_TENANT},
};

/* Write `name` in lower case, as Go compares names: the Kelvin sign is a 'k', the long s an 's'.
 * Returns the length; 0: it is longer than any name of a field. */
static size_t fold(struct gv_slice name, uint8_t folded[NAME_BYTES_MAX])
{
    size_t len = 0;
    for (size_t at = 0; at < name.len; at++) {
        struct gv_slice rest = gv_slice_of(name.data + at, name.len - at);
        uint8_t c = name.data[at];
        if (len == NAME_BYTES_MAX) {
            return 0;
        }
        if (c == 0xe2 && gv_slice_starts_with(rest, "\xe2\x84\xaa")) {
            c = 'k';
            at += 2;
        } else if (c == 0xc5 && gv_slice_starts_with(rest, "\xc5\xbf")) {
            c = 's';
            at += 1;
        }
        folded[len++] = c >= 'A' && c <= 'Z' ? c | 0x20 : c;
    }
    return len;
}

static const struct field *find_field(struct gv_slice name)
{
    uint8_t folded[NAME_BYTES_MAX];
    size_t len = fold(name, folded);
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        if (fields[i].name.len == len && memcmp(fields[i].name.data, folded, len) == 0) {
            return &fields[i];
        }
    }
    return NULL;
}

bool gv_steering_concerns(struct gv_slice name)
{
    return find_field(name) != NULL;
}

struct removal {
    enum gv_steering steering;
    uint8_t *body; /* borrowed; all slices point into it */
    uint32_t nesting;
};

static bool is_removed(void *owner, struct gv_slice name, struct gv_slice value);

/* Remove the steering fields inside `value`: a valid object, or for a batch an array of them. */
static void remove_inside(struct removal outer, struct gv_slice value)
{
    struct removal inner = {outer.steering, outer.body, outer.nesting + 1};
    struct gv_slice item = value;
    bool is_array = value.data[0] == '[';
    for (bool more = !is_array || gv_splice_next(&value, &item); more;
         more = is_array && gv_splice_next(&value, &item)) {
        (void)gv_splice_blank(inner.body + (item.data - inner.body), item.len, is_removed, &inner);
    }
}

static bool is_removed(void *owner, struct gv_slice name, struct gv_slice value)
{
    const struct removal *removal = owner;
    uint8_t decoded[NAME_BYTES_MAX * ESCAPE_BYTES];
    const struct field *field =
        name.len <= sizeof decoded
            ? find_field(gv_slice_of(decoded, gv_escape_decode(name, decoded)))
            : NULL;
    if (field == NULL) {
        return false;
    }
    if (field->from == GV_STEERING_NONE && removal->nesting < NESTING_MAX) {
        remove_inside(*removal, value);
    }
    return field->from != GV_STEERING_NONE && removal->steering >= field->from;
}

bool gv_steering_remove(enum gv_steering steering, struct gv_buf *body)
{
    if (body->len == 0) {
        return false;
    }
    struct removal removal = {.steering = steering, .body = body->data + body->start};
    return gv_splice_blank(removal.body, body->len, is_removed, &removal);
}

/* ---- other bodies ---- */

bool gv_steering_may_be_object(struct gv_slice beginning)
{
    static const char skipped[] = " \t\r\n\xef\xbb\xbf\xfe\xff"; /* blanks and byte-order marks */
    size_t nul_count = 0; /* consecutive NUL bytes; UTF-32 has three per ASCII letter */
    for (size_t at = 0; at < beginning.len; at++) {
        uint8_t c = beginning.data[at];
        nul_count = c == 0 ? nul_count + 1 : 0;
        if (nul_count > 3 || (c != 0 && strchr(skipped, c) == NULL)) {
            return c == '{';
        }
    }
    return beginning.len > 0;
}

/* The name's first letter occurs only once in it, so a mismatch needs no backtracking. */
bool gv_steering_is_in_form(struct gv_slice bytes, uint8_t *matched)
{
    static const uint8_t name[] = GV_STEERING_FORM_FIELD;
    for (size_t at = 0; at < bytes.len && name[*matched] != '\0'; at++) {
        if (*matched == 0) {
            const uint8_t *first = memchr(bytes.data + at, name[0], bytes.len - at);
            if (first == NULL) {
                break;
            }
            at = (size_t)(first - bytes.data);
        }
        uint8_t c = bytes.data[at];
        *matched = c == name[*matched] ? (uint8_t)(*matched + 1) : c == name[0];
    }
    return name[*matched] == '\0';
}
