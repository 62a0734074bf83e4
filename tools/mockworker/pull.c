/*
 * pull.c - vLLM's pulls from a peer, among the engines of this process. No port is opened.
 *
 * As in vLLM 0.36, blocks are copied into the host tier, and the first request between two engines
 * only connects them. A pull that fails is no error.
 */
#include "job.h"

#include <string.h>

/* Returns NULL if no engine listens at the address. Its host must be spelled as the engine's. */
static struct mock_worker *find_peer(struct mock *mock, const json_t *source, uint32_t *rank)
{
    const struct mock_options *options = &mock->options;
    const char *host = json_string_value(json_object_get(source, "remote_host"));
    uint64_t at =
        (uint64_t)json_integer_value(json_object_get(source, "remote_port")) - options->peer_port;
    if (host == NULL || strcmp(host, options->host) != 0 ||
        at / options->dp_size >= options->worker_count ||
        json_string_length(json_object_get(source, "kv_request_id")) == 0) {
        return NULL;
    }
    struct mock_worker *peer = &mock->workers[at / options->dp_size];
    *rank = (uint32_t)(at % options->dp_size);
    return peer->listener != NULL && !peer->is_frozen ? peer : NULL;
}

/* Returns whether the engines were connected already. */
static bool connect_peers(struct mock_worker *one, struct mock_worker *other)
{
    bool *there = &one->is_connected[other - one->mock->workers];
    bool *back = &other->is_connected[one - one->mock->workers];
    bool was_connected = *there && *back;
    *there = *back = true;
    return was_connected;
}

/* vLLM offloads a block when it is computed, but this engine only when its request has ended. */
static bool has_block(const struct engine *engine, uint64_t hash)
{
    return host_cache_has(&engine->host, hash) ||
           gv_map_find(&engine->cache, gv_slice_of(&hash, sizeof hash)) != NULL;
}

void pull_prefix(struct job *job)
{
    struct mock_worker *worker = job->worker;
    const struct mock_options *options = &worker->mock->options;
    const json_t *source =
        json_object_get(json_object_get(job->body, "kv_transfer_params"), "remote_kv_source");
    uint32_t rank = 0;
    struct mock_worker *peer =
        options->peer_port > 0 ? find_peer(worker->mock, source, &rank) : NULL;
    if (peer == NULL || !connect_peers(worker, peer)) {
        return;
    }
    for (uint32_t i = 0; i < job->work.prompt_blocks; i++) {
        uint64_t hash = job->work.blocks[i];
        if (has_block(job_engine(job), hash)) {
            continue;
        }
        if (!has_block(&peer->ranks[rank], hash)) {
            break;
        }
        (void)host_cache_use(&job_engine(job)->host, hash);
        worker->stats.pulled_tokens += options->engine.block_tokens;
    }
}
