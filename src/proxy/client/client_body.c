/*
 * client_body.c - stores the body of the request that arrives.
 *
 * Large bodies are common, so they are copied as seldom as possible: into memory of the final size,
 * or not at all when one read brings the whole body. All requests of the node share one budget.
 */
#include "grapevine/base/mem.h"
#include "grapevine/base/mem_limit.h"
#include "grapevine/engines/engine.h"
#include "grapevine/http/form.h"
#include "proxy/names/hidden_model.h"
#include "proxy/place/queue/shedding.h"
#include "proxy/read/upload.h"

/* Limit of requests: A fully buffered body may take the memory of the machine or container divided
 * by this number, since reading it takes as much again. Beyond: 413, also below
 * `--max-payload-size`. */
#define BODY_MEMORY_PARTS 3u

static enum gv_err reserve_bytes(struct gv_client *client, size_t bytes)
{
    if (client->route == GV_ROUTE_WORKER &&
        gv_buf_fit(&client->body, bytes + GV_PROMPT_SPARE_BYTES) == GV_OK) {
        return GV_OK;
    }
    return gv_buf_fit(&client->body, bytes);
}

/* Allocate memory for the whole body at once, so that it is not copied as it grows. A
 * Content-Length alone reserves nothing: a part of the body must have arrived. `arrived` are the
 * first bytes. */
static enum gv_err reserve_body(struct gv_client *client, size_t arrived)
{
    uint64_t announced = client->head.has_content_length ? client->head.content_length : 0;
    bool has_enough = announced > arrived && announced / GV_CLIENT_BODY_GROWTH <= arrived;
    return reserve_bytes(client, has_enough ? (size_t)announced : arrived);
}

/* If the buffer must grow when little of the body is missing, grow it to the announced length. The
 * usual growth step would allocate memory beyond the end of the body. */
static enum gv_err reserve_rest(struct gv_client *client, size_t arrived)
{
    struct gv_buf *body = &client->body;
    uint64_t announced = client->head.has_content_length ? client->head.content_length : 0;
    bool is_last_step = body->len + arrived > body->room && announced > body->len &&
                        announced - body->len <= body->len / 4;
    return is_last_step ? reserve_bytes(client, (size_t)announced - body->len) : GV_OK;
}

/* Do `bytes` hold the whole body, and does the read end with them? Then their memory can be taken
 * over instead of copied. */
static bool is_whole_body(const struct gv_client *client, struct gv_slice bytes)
{
    return client->body.len == 0 && client->head.has_content_length &&
           client->head.content_length == bytes.len && client->data_end == bytes.data + bytes.len;
}

/* Free `bytes` by shedding waiting requests of lower classes. false: they do not hold that much. */
static bool make_room(const struct gv_client *client, uint64_t bytes)
{
    return bytes == 0 || gv_shedding_make_room(client, (struct gv_footprint){.bytes = bytes});
}

/* Have other requests used up --max-buffer-memory, even after shedding? The client's own body is
 * not counted, so that a single body may be larger than the budget. */
static bool is_budget_spent(const struct gv_client *client)
{
    size_t used = gv_mem_used(GV_MEM_BUFFER);
    uint64_t others = used > client->body.room ? used - client->body.room : 0;
    uint64_t budget = client->proxy->buffer_budget_bytes;
    return others >= budget && !make_room(client, others - budget + 1);
}

/* Would the body take more than 1/BODY_MEMORY_PARTS of the memory? A body with a prompt is held
 * whole, so its announced length counts. Other bodies may be forwarded while they arrive, so only
 * their buffered bytes count. */
static bool exceeds_its_share(const struct gv_client *client, size_t arrived)
{
    bool is_held_whole = !gv_api_get(client->api)->is_opaque && client->head.has_content_length;
    uint64_t bytes = is_held_whole ? client->head.content_length : client->body.len + arrived;
    return bytes > gv_mem_limit() / BODY_MEMORY_PARTS;
}

/* Is there memory for `arrived` more bytes of the body? If not, set client->request_problem. */
static bool has_memory(struct gv_client *client, size_t arrived)
{
    if (client->route == GV_ROUTE_WORKER && exceeds_its_share(client, arrived)) {
        client->request_problem = GV_PROBLEM_BODY_TOO_BIG;
        client->problem_detail = "a body may take a third of the router's memory";
    } else if (is_budget_spent(client)) {
        client->request_problem = GV_PROBLEM_OVERLOADED;
        client->problem_detail = "the requests in flight use all of --max-buffer-memory";
    } else if (!make_room(client, gv_mem_limit_shortfall(arrived))) {
        client->request_problem = GV_PROBLEM_OVERLOADED;
        client->problem_detail = "the memory of its machine or container is nearly used up";
    } else {
        return true;
    }
    return false;
}

static bool has_form(const struct gv_client *client)
{
    static const struct gv_slice form = GV_SLICE("multipart/");
    struct gv_slice type = gv_head_find(&client->head, "content-type");
    return type.len >= form.len && gv_slice_equal_nocase(gv_slice_of(type.data, form.len), form);
}

/* A form may name its model behind its file. Even where the workers have only one, it must not
 * reach an engine that would respond to another name. */
static bool needs_model(const struct gv_client *client)
{
    const struct gv_registry_view *view = gv_proxy_view(client->proxy);
    return gv_plan_needs_model(client->proxy->shared, view) ||
           (has_form(client) && gv_engines_may_ignore_names(view));
}

bool gv_client_can_start(const struct gv_client *client)
{
    struct gv_slice body = gv_buf_slice(&client->body);
    struct gv_slice model;
    bool is_beginning = body.len >= GV_UPLOAD_FIRST_BYTES && body.len < 4 * GV_UPLOAD_FIRST_BYTES;
    return is_beginning && client->route == GV_ROUTE_WORKER && gv_api_get(client->api)->is_opaque &&
           client->coding == GV_CODING_IDENTITY && client->request_problem == GV_PROBLEM_NONE &&
           !gv_steering_may_be_object(body) && !gv_hidden_model_is_possible(client) &&
           (!needs_model(client) ||
            gv_form_find(gv_head_find(&client->head, "content-type"), body, "model", &model));
}

bool gv_client_has_guarded_form(const struct gv_client *client)
{
    return client->steering != GV_STEERING_NONE && gv_api_get(client->api)->is_opaque &&
           has_form(client);
}

enum gv_err gv_client_store_body(struct gv_client *client, struct gv_slice bytes)
{
    if (client->route != GV_ROUTE_WORKER && client->body.len + bytes.len > GV_LOCAL_BODY_MAX) {
        client->request_problem = GV_PROBLEM_BODY_TOO_BIG;
        return GV_EREFUSED;
    }
    if (!has_memory(client, bytes.len)) {
        return GV_EREFUSED;
    }
    if (gv_client_has_guarded_form(client) &&
        gv_steering_is_in_form(bytes, &client->form_matched)) {
        client->request_problem = GV_PROBLEM_BAD_VALUE;
        client->problem_detail =
            GV_STEERING_FORM_FIELD " can steer an engine; leave it out of the form";
        return GV_EREFUSED;
    }
    if (client->state == GV_CLIENT_BUSY) { /* the request is under way already */
        return client->request != NULL ? gv_upload_add(client->request, bytes) : GV_OK;
    }
    if (is_whole_body(client, bytes) && gv_stream_keep(client->stream, bytes, &client->body)) {
        return GV_OK;
    }
    enum gv_err err =
        client->body.len == 0 ? reserve_body(client, bytes.len) : reserve_rest(client, bytes.len);
    if (err == GV_OK) {
        err = gv_buf_append(&client->body, bytes);
    }
    if (err != GV_OK) {
        client->request_problem =
            err == GV_ETOOBIG ? GV_PROBLEM_BODY_TOO_BIG : GV_PROBLEM_OVERLOADED;
    }
    return err;
}
