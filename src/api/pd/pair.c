/* pair.c - see pair.h. */
#include "grapevine/api/pair.h"

#include "grapevine/base/assert.h"
#include "grapevine/http/splice.h"
#include <stdio.h>

#define TRANSFER_ID_BYTES 64

bool gv_pair_is_sequential(const char *protocol)
{
    return protocol != NULL && strncmp(protocol, "vllm", 4) == 0; /* vllm-store, too */
}

enum field {
    FIELD_HOST = 0,
    FIELD_PORT,
    FIELD_ROOM,
    FIELD_COUNT
};

static enum gv_err append_item(const struct gv_pair_bootstrap *bootstrap, enum field field,
                               uint32_t i, struct gv_buf *out)
{
    if (field == FIELD_HOST) {
        return gv_buf_append_format(out, "\"%s\"", bootstrap->host);
    }
    if (field == FIELD_ROOM) {
        return gv_buf_append_u64(out, bootstrap->rooms[i] & GV_PAIR_ROOM_MASK);
    }
    return bootstrap->port < 0 ? gv_buf_append_text(out, "null")
                               : gv_buf_append_u64(out, (uint64_t)bootstrap->port);
}

/* Append one value, or for a batch an array with one value per item. */
static enum gv_err append_value(const struct gv_pair_bootstrap *bootstrap, enum field field,
                                struct gv_buf *out)
{
    if (bootstrap->batch_size == 0) {
        return append_item(bootstrap, field, 0, out);
    }
    enum gv_err err = GV_OK;
    for (uint32_t i = 0; i < bootstrap->batch_size && err == GV_OK; i++) {
        err = gv_buf_append_text(out, i == 0 ? "[" : ",");
        err = err == GV_OK ? append_item(bootstrap, field, i, out) : err;
    }
    return err == GV_OK ? gv_buf_append_text(out, "]") : err;
}

enum gv_err gv_pair_body(struct gv_slice body, const struct gv_pair_bootstrap *bootstrap,
                         struct gv_buf *out)
{
    GV_ASSERT(bootstrap->batch_size <= GV_PAIR_BATCH_MAX);
    GV_ASSERT(bootstrap->addition_count <= GV_PAIR_ADDITIONS_MAX);
    static const char *const names[FIELD_COUNT] = {"bootstrap_host", "bootstrap_port",
                                                   "bootstrap_room"};
    struct gv_buf values[FIELD_COUNT];
    struct gv_splice_field fields[FIELD_COUNT + GV_PAIR_ADDITIONS_MAX];
    enum gv_err err = GV_OK;
    for (int i = 0; i < FIELD_COUNT; i++) {
        gv_buf_init(&values[i], GV_MEM_REQUEST, (size_t)(GV_PAIR_BATCH_MAX + 1) * 264);
    }
    for (int i = 0; i < FIELD_COUNT && err == GV_OK; i++) {
        err = append_value(bootstrap, (enum field)i, &values[i]);
        fields[i] = (struct gv_splice_field){names[i], gv_buf_slice(&values[i])};
    }
    for (size_t i = 0; i < bootstrap->addition_count; i++) {
        fields[FIELD_COUNT + i] = bootstrap->additions[i];
    }
    if (err == GV_OK) {
        err = gv_splice(body, fields, FIELD_COUNT + bootstrap->addition_count, out);
    }
    for (int i = 0; i < FIELD_COUNT; i++) {
        gv_buf_deinit(&values[i]);
    }
    return err;
}

#define OF(api)  (1u << (api))
#define EVERY    (~0u)
#define IF_THERE 0u

/* The members that are changed in the body for prefill. Those with IF_THERE would otherwise
 * contradict the request for one token that is neither streamed nor stored. */
static const struct {
    const char *name;
    const char *value; /* NULL: given by the caller */
    unsigned apis;     /* the APIs in which it is added; in others it is only overwritten */
} changes[] = {
    {"kv_transfer_params", NULL, EVERY},
    {"max_tokens", "1", ~(OF(GV_API_RESPONSES) | OF(GV_API_TOKENS))},
    {"max_output_tokens", "1", OF(GV_API_RESPONSES)},
    {"stream", "false", EVERY},
    {"store", "false", OF(GV_API_RESPONSES)},
    {"background", "false", IF_THERE},
    {"stream_options", "null", IF_THERE},
    {"max_completion_tokens", "1", IF_THERE},
    {"min_tokens", "0", IF_THERE},
    {"n", "1", IF_THERE},
};

enum gv_err gv_pair_split(struct gv_buf *body, struct gv_buf *members)
{
    const char *names[1 + sizeof changes / sizeof changes[0]] = {"sampling_params"};
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        names[1 + i] = changes[i].name;
    }
    return gv_splice_take(body, names, sizeof names / sizeof names[0], members);
}

/* Append "sampling_params", where vLLM's token API has its limits, changed to one token. A value
 * that is not an object is left for the engine to refuse. */
static enum gv_err limit_sampling(struct gv_slice body, struct gv_buf *out)
{
    static const struct gv_splice_field limits[] = {
        {"max_tokens", GV_SLICE("1")}, {"min_tokens", GV_SLICE("0")}, {"n", GV_SLICE("1")}};
    struct gv_slice sampling;
    return gv_splice_find(body, "sampling_params", &sampling) && sampling.data[0] == '{'
               ? gv_splice(sampling, limits, sizeof limits / sizeof limits[0], out)
               : GV_OK;
}

enum gv_err gv_pair_prefill_params(const char *transfer_id, struct gv_buf *out)
{
    enum gv_err err =
        gv_buf_append_text(out, "{\"do_remote_decode\":true,\"do_remote_prefill\":false");
    if (err == GV_OK && transfer_id != NULL) {
        err = gv_buf_append_format(out, ",\"transfer_id\":\"gv-%s\"", transfer_id);
    }
    return err == GV_OK ? gv_buf_append_text(out, "}") : err;
}

enum gv_err gv_pair_prefill_body(enum gv_api api, struct gv_slice body, struct gv_slice params,
                                 struct gv_buf *out)
{
    struct gv_splice_field fields[1 + sizeof changes / sizeof changes[0]];
    size_t count = 0;
    struct gv_buf sampling;
    gv_buf_init(&sampling, out->kind, out->max_bytes);
    enum gv_err err = api == GV_API_TOKENS ? limit_sampling(body, &sampling) : GV_OK;
    if (sampling.len > 0) {
        fields[count++] = (struct gv_splice_field){"sampling_params", gv_buf_slice(&sampling)};
    }
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        struct gv_slice found;
        if ((changes[i].apis & OF(api)) != 0 || gv_splice_find(body, changes[i].name, &found)) {
            fields[count++] = (struct gv_splice_field){
                changes[i].name,
                changes[i].value == NULL ? params : gv_slice_text(changes[i].value)};
        }
    }
    err = err == GV_OK ? gv_splice(body, fields, count, out) : err;
    gv_buf_deinit(&sampling);
    return err;
}

bool gv_pair_hands_over(struct gv_slice answer)
{
    struct gv_slice params;
    return gv_splice_find_set(answer, "kv_transfer_params", &params);
}

bool gv_pair_is_unfinished(struct gv_slice answer)
{
    struct gv_slice choices;
    struct gv_slice choice;
    struct gv_slice reason;
    if (gv_splice_find(answer, "stop_reason", &reason)) { /* the Messages API */
        return gv_escape_equals(reason, "\"max_tokens\"");
    }
    if (gv_splice_find(answer, "status", &reason)) { /* the Responses API */
        return gv_escape_equals(reason, "\"incomplete\"");
    }
    return gv_splice_find(answer, "choices", &choices) && gv_splice_next(&choices, &choice) &&
           gv_splice_find(choice, "finish_reason", &reason) &&
           gv_escape_equals(reason, "\"length\"");
}

enum gv_err gv_pair_decode_body(struct gv_slice body, struct gv_slice answer,
                                const char *transfer_id, struct gv_buf *out)
{
    struct gv_splice_field field = {"kv_transfer_params", gv_slice_text("null")};
    struct gv_slice own_id;
    if (!gv_splice_find_set(answer, field.name, &field.value) || transfer_id == NULL ||
        field.value.data[0] != '{' || gv_splice_find_set(field.value, "transfer_id", &own_id)) {
        return gv_splice(body, &field, 1, out);
    }
    char id[TRANSFER_ID_BYTES];
    (void)snprintf(id, sizeof id, "\"gv-%s\"", transfer_id);
    struct gv_buf params;
    gv_buf_init(&params, out->kind, out->max_bytes);
    enum gv_err err = gv_splice(
        field.value, &(struct gv_splice_field){"transfer_id", gv_slice_text(id)}, 1, &params);
    field.value = gv_buf_slice(&params);
    err = err == GV_OK ? gv_splice(body, &field, 1, out) : err;
    gv_buf_deinit(&params);
    return err;
}

void gv_pair_mooncake_address(const char *host, int32_t port,
                              char address[GV_MOONCAKE_ADDRESS_BYTES])
{
    (void)snprintf(address, GV_MOONCAKE_ADDRESS_BYTES,
                   strchr(host, ':') != NULL ? "http://[%s]:%u" : "http://%s:%u", host,
                   port > 0 ? (unsigned)port : GV_MOONCAKE_PORT);
}

/* The service numbers the ranks as requests do, so each address has its own rank 0. */
static enum gv_err find_engine(struct gv_slice engines, int32_t rank, struct gv_slice *engine)
{
    char name[16];
    struct gv_slice other;
    if (rank < 0 && gv_splice_find(engines, "1", &other)) {
        return GV_ENOTFOUND;
    }
    (void)snprintf(name, sizeof name, "%d", rank < 0 ? 0 : (int)rank);
    return gv_splice_find(engines, name, engine) ? GV_OK : GV_EINVAL;
}

enum gv_err gv_pair_mooncake_answer(const char *transfer_id, const char *address,
                                    struct gv_slice engines, int32_t rank, struct gv_buf *out)
{
    struct gv_slice engine;
    struct gv_slice id;
    enum gv_err err = find_engine(engines, rank, &engine);
    if (err != GV_OK) {
        return err;
    }
    if (!gv_splice_find(engine, "engine_id", &id) || id.len <= 2 || id.data[0] != '"') {
        return GV_EINVAL;
    }
    return gv_buf_append_format(out,
                                "{\"kv_transfer_params\":{\"do_remote_decode\":false,"
                                "\"do_remote_prefill\":true,\"transfer_id\":\"gv-%s\","
                                "\"remote_bootstrap_addr\":\"%s\",\"remote_engine_id\":%.*s}}",
                                transfer_id, address, (int)id.len, (const char *)id.data);
}
