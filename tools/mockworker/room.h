/*
 * room.h - bootstrap rooms: how the two legs of a prefill/decode pair find each other.
 *
 * The prefill leg registers its bootstrap_room, computes the prompt, and waits until its KV blocks
 * are fetched. The decode leg sends GET /room/<n> to the bootstrap port of the prefill engine,
 * which answers when the room is ready, or 404 if there is no such prefill request in time. A
 * router that sends one leg after the other, or different rooms, fails here as with real engines.
 */
#ifndef MOCKWORKER_ROOM_H
#define MOCKWORKER_ROOM_H

#include "mock.h"

#define ROOM_HOST_MAX 255 /* bytes */

struct job;

struct room {
    struct gv_list link; /* prefill: in the worker's rooms */
    struct job *job;     /* borrowed */
    uint64_t number;
    char authority[ROOM_HOST_MAX + sizeof "[]:65535"]; /* of the bootstrap port */
    uint16_t port;
    bool ready;                 /* prefill: the prompt is computed */
    bool done;                  /* the KV blocks are transferred */
    struct gv_http_call *fetch; /* decode: the request under way; NULL: none */
};

/**
 * Read bootstrap_host, bootstrap_port and bootstrap_room of the request (values, or arrays of
 * `job->item_count`) into job->rooms. False: job->error says what is missing.
 */
bool room_read_all(struct job *job);

/** Get the data-parallel rank that SGLang's prefill engine derives from the job's first room.
 * False: this is no such engine, or the job has no room. */
bool room_find_rank(const struct job *job, uint32_t *rank);

/** Does the job name another rank than that, without "disagg_prefill_dp_rank"? The decode engine
 * would then ask the wrong one, so the request fails. True: job->error says so. */
bool room_has_conflict(struct job *job);

/** Prefill: register every room of the job. False: job->error says which one is in use. */
bool room_announce_all(struct job *job);

/** Decode: request every room. job_on_room() is called for each, maybe from inside. */
void room_fetch_all(struct job *job);

/** Unregister the job's rooms, in any state. */
void room_release_all(struct job *job);

/** Handle a request to the bootstrap port. */
void room_handle(struct conn *conn);

/** Answer requests for rooms that are ready or late. Returns when the next one will be late. */
uint64_t room_run_due(struct mock_worker *worker, uint64_t now_us);

/** In job.c: a request for a room has ended, with the `cached_tokens` of the prefill engine. `ok`
 * false: job->error says why it failed. */
void job_on_room(struct job *job, struct room *room, bool ok, uint64_t cached_tokens);

#endif
