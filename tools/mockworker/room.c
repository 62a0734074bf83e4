/*
 * room.c - both sides of bootstrap rooms: the list of the prefill engine, and the HTTP request of
 * the decode engine. See room.h.
 */
#include "room.h"
#include "job.h"
#include <stdio.h>
#include <stdlib.h>

#define ROOM_ANSWER_BYTES_MAX 4096

static bool set_error(struct job *job, const char *reason)
{
    (void)snprintf(job->error, sizeof job->error, "%s", reason);
    return false;
}

/* The value for `item`: the field itself, or its element when it is an array of the right length.
 */
static const json_t *field_of(const struct job *job, const char *name, uint32_t item)
{
    const json_t *field = json_object_get(job->body, name);
    if (!json_is_array(field)) {
        return field;
    }
    return json_array_size(field) == job->item_count ? json_array_get(field, item) : NULL;
}

static bool read_one(struct job *job, uint32_t item)
{
    struct room *room = &job->rooms[item];
    const json_t *host = field_of(job, "bootstrap_host", item);
    const json_t *port = field_of(job, "bootstrap_port", item);
    const json_t *number = field_of(job, "bootstrap_room", item);
    if (!json_is_string(host) || json_string_length(host) > ROOM_HOST_MAX) {
        return set_error(job, "bootstrap_host is missing, no text, or not one per item");
    }
    if (!json_is_integer(port) || json_integer_value(port) < 1 ||
        json_integer_value(port) > UINT16_MAX) {
        return set_error(job, "bootstrap_port is missing, no port, or not one per item");
    }
    if (!json_is_integer(number) || json_integer_value(number) < 0) {
        return set_error(job, "bootstrap_room is missing, no number, or not one per item");
    }
    room->job = job;
    room->number = (uint64_t)json_integer_value(number);
    room->port = (uint16_t)json_integer_value(port);
    bool v6 = strchr(json_string_value(host), ':') != NULL;
    (void)snprintf(room->authority, sizeof room->authority, "%s%s%s:%u", v6 ? "[" : "",
                   json_string_value(host), v6 ? "]" : "", room->port);
    for (uint32_t i = 0; i < item; i++) {
        if (job->rooms[i].number == room->number) {
            return set_error(job, "two items of a batch have the same bootstrap_room");
        }
    }
    return true;
}

bool room_read_all(struct job *job)
{
    if (job->item_count > MOCK_ROOMS_MAX) {
        return set_error(job, "too many items");
    }
    if (job->item_count > 1 && !json_is_array(json_object_get(job->body, "bootstrap_room"))) {
        return set_error(job, "a batch needs arrays of bootstrap_host, bootstrap_port and "
                              "bootstrap_room");
    }
    job->rooms = gv_mem_new(GV_MEM_GENERAL, job->item_count * sizeof *job->rooms);
    if (job->rooms == NULL) {
        return set_error(job, "out of memory");
    }
    for (uint32_t i = 0; i < job->item_count; i++) {
        gv_list_init(&job->rooms[i].link);
        if (!read_one(job, i)) {
            return false;
        }
        job->room_count = i + 1;
    }
    return true;
}

bool room_find_rank(const struct job *job, uint32_t *rank)
{
    const struct mock_options *options = &job->worker->mock->options;
    const json_t *number = field_of(job, "bootstrap_room", 0);
    if (options->role != MOCK_PREFILL || options->vllm || !json_is_integer(number)) {
        return false;
    }
    *rank = (uint32_t)((uint64_t)json_integer_value(number) % options->dp_size);
    return true;
}

bool room_has_conflict(struct job *job)
{
    uint32_t implied;
    if (json_is_integer(json_object_get(job->body, "disagg_prefill_dp_rank")) ||
        !room_find_rank(job, &implied) || implied == job->rank) {
        return false;
    }
    (void)snprintf(job->error, sizeof job->error,
                   "follow_bootstrap_room conflict: dispatched to dp_rank %u but bootstrap_room "
                   "implies dp_rank %u",
                   (unsigned)job->rank, (unsigned)implied);
    return true;
}

static struct room *find(struct mock_worker *worker, uint64_t number)
{
    GV_LIST_EACH(&worker->rooms, at, following)
    {
        struct room *room = GV_CONTAINER(at, struct room, link);
        if (room->number == number) {
            return room;
        }
    }
    return NULL;
}

bool room_announce_all(struct job *job)
{
    for (uint32_t i = 0; i < job->room_count; i++) {
        struct room *room = &job->rooms[i];
        if (room->port != job->worker->bootstrap_port) {
            (void)snprintf(job->error, sizeof job->error,
                           "bootstrap_port %u is not mine, which is %u", room->port,
                           job->worker->bootstrap_port);
            return false;
        }
        if (find(job->worker, room->number) != NULL) {
            (void)snprintf(job->error, sizeof job->error,
                           "bootstrap room %llu is in use by another request",
                           (unsigned long long)room->number);
            return false;
        }
        gv_list_add(&job->worker->rooms, &room->link);
    }
    return true;
}

/* --- the prefill engine's side --- */

void room_handle(struct conn *conn)
{
    uint64_t number = 0;
    struct gv_slice target = gv_slice_text(conn->target);
    const char prefix[] = "/room/";
    if (!gv_slice_starts_with(target, prefix) ||
        !gv_slice_to_u64(
            gv_slice_of(target.data + sizeof prefix - 1, target.len - sizeof prefix + 1),
            &number)) {
        conn_error(conn, 404, "the bootstrap port knows GET /room/<number> only");
        return;
    }
    conn->waiting = true;
    conn->waiting_room = number;
    conn->resume_at_us = gv_clock_us() + conn->worker->mock->options.pd_timeout_ms * 1000;
    worker_wake(conn->worker);
}

static void deliver(struct conn *conn, struct room *room)
{
    struct job *job = room->job;
    conn->waiting = false;
    room->done = true;
    gv_list_remove(&room->link);
    job->rooms_open -= 1;
    if (job->rooms_open == 0) {
        job->deadline_us = ENGINE_NEVER;
    }
    conn_reply_json(conn, 200,
                    json_pack("{s:I,s:I}", "room", (json_int_t)room->number, "cached_tokens",
                              (json_int_t)job->work.request.cached_tokens));
    worker_wake(job->worker);
}

uint64_t room_run_due(struct mock_worker *worker, uint64_t now_us)
{
    uint64_t due_at_us = ENGINE_NEVER;
    GV_LIST_EACH(&worker->conns, at, following)
    {
        struct conn *conn = GV_CONTAINER(at, struct conn, link);
        if (!conn->waiting || conn->state == CONN_CLOSING) {
            continue;
        }
        struct room *room = find(worker, conn->waiting_room);
        if (room != NULL && room->ready) {
            deliver(conn, room);
            conn_resume(conn);
            due_at_us = now_us; /* the prefill job can answer now */
        } else if (conn->resume_at_us <= now_us) {
            conn->waiting = false;
            conn_error(conn, 404, "no prefill request with this room has come");
            conn_resume(conn);
        } else if (conn->resume_at_us < due_at_us) {
            due_at_us = conn->resume_at_us;
        }
    }
    return due_at_us;
}

/* --- the decode engine's side --- */

static void fail_fetch(struct room *room, const char *reason)
{
    (void)snprintf(room->job->error, sizeof room->job->error, "bootstrap room %llu at %s: %s",
                   (unsigned long long)room->number, room->authority, reason);
    job_on_room(room->job, room, false, 0);
}

static void on_fetched(void *owner, const struct gv_http_call_response *response)
{
    struct room *room = owner;
    if (response->cause != GV_CAUSE_NONE) {
        fail_fetch(room,
                   gv_err_text(response->loss.err == GV_OK ? GV_ECLOSED : response->loss.err));
        return;
    }
    json_t *json = json_loadb((const char *)response->body.data, response->body.len, 0, NULL);
    const json_t *cached = json_object_get(json, "cached_tokens");
    if (response->status == 200 && json_is_integer(cached)) {
        job_on_room(room->job, room, true, (uint64_t)json_integer_value(cached));
    } else {
        fail_fetch(room, "no prefill request with this room has come");
    }
    json_decref(json);
}

/* The endpoint of the room's bootstrap port, which is made at its first use. */
static enum gv_err find_prefill(struct mock *mock, const struct room *room,
                                struct gv_endpoint **endpoint)
{
    char url[sizeof "http://" + sizeof room->authority];
    struct gv_destination destination = {.tls_name = NULL};
    (void)snprintf(url, sizeof url, "http://%s", room->authority);
    enum gv_err err = gv_uri_parse(gv_slice_text(url), &destination.uri);
    for (uint32_t i = 0; err == GV_OK && i < mock->prefill_count; i++) {
        *endpoint = mock->prefills[i];
        if ((*endpoint)->uri.port == room->port &&
            strcmp((*endpoint)->uri.host, destination.uri.host) == 0) {
            return GV_OK;
        }
    }
    if (err == GV_OK) {
        err = mock->prefill_count == MOCK_PREFILLS_MAX
                  ? GV_EFULL
                  : gv_http_client_add(mock->client, &destination, endpoint);
    }
    if (err == GV_OK) {
        mock->prefills[mock->prefill_count++] = *endpoint;
    }
    return err;
}

/* The call has no deadline of its own, because the job has one. */
static void fetch_one(struct mock *mock, struct room *room)
{
    char path[40];
    struct gv_endpoint *endpoint = NULL;
    (void)snprintf(path, sizeof path, "/room/%llu", (unsigned long long)room->number);
    struct gv_http_call_request request = {.method = "GET",
                                           .path = path,
                                           .body_max_bytes = ROOM_ANSWER_BYTES_MAX,
                                           .timeout_ms = GV_HTTP_CALL_NO_TIMEOUT,
                                           .on_done = on_fetched,
                                           .owner = room};
    enum gv_err err = find_prefill(mock, room, &endpoint);
    if (err == GV_OK) {
        err = gv_http_client_start(mock->client, endpoint, &request, &room->fetch);
    }
    if (err != GV_OK) {
        fail_fetch(room, gv_err_text(err));
    }
}

void room_fetch_all(struct job *job)
{
    for (uint32_t i = 0; i < job->room_count; i++) {
        fetch_one(job->worker->mock, &job->rooms[i]);
    }
}

void room_release_all(struct job *job)
{
    for (uint32_t i = 0; i < job->room_count; i++) {
        struct room *room = &job->rooms[i];
        gv_list_remove(&room->link);
        gv_http_call_cancel(room->fetch);
    }
}
