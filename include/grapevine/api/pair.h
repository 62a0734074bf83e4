/*
 * pair.h - the upstream request bodies of a prefill/decode request.
 *
 * With SGLang both legs get the same body at the same time: bootstrap_host, bootstrap_port and
 * bootstrap_room tell the decode engine where the prefill engine hands over the KV cache, and under
 * which number. With vLLM prefill is asked first, and the kv_transfer_params that it returns are
 * put into the body for decode. The router sets all these fields itself and drops what a client
 * sends under their names. Pure.
 */
#ifndef GV_API_PAIR_H
#define GV_API_PAIR_H

#include "grapevine/api/prompt.h"
#include "grapevine/http/splice.h"

/* Limit of requests: Prompts in one request for prefill and decode workers. Beyond: 400
 * `unsupported_value`. */
#define GV_PAIR_BATCH_MAX     4096
#define GV_PAIR_ADDITIONS_MAX 4                            /* fields beside the three */
#define GV_PAIR_ROOM_MASK     UINT64_C(0x7FFFFFFFFFFFFFFF) /* room numbers have 63 bits */

struct gv_pair_bootstrap {
    const char *host;      /* of the prefill worker, as in its URL, without port */
    int32_t port;          /* its bootstrap port; -1: null */
    const uint64_t *rooms; /* new random numbers: batch_size of them, or one when that is 0 */
    uint32_t batch_size;   /* 0: a single prompt; n: arrays of n; at most GV_PAIR_BATCH_MAX */
    const struct gv_splice_field *additions; /* borrowed: more fields to set; may be NULL */
    size_t addition_count;                   /* at most GV_PAIR_ADDITIONS_MAX */
};

/** With this --pd-protocol (may be NULL), does decode start after prefill has answered? */
bool gv_pair_is_sequential(const char *protocol);

/** SGLang: return the name of a request member that a prefill/decode pair cannot serve, or NULL. */
const char *gv_pair_find_refused(enum gv_api api, const struct gv_prompt *prompt);

/** vLLM: can decode use what prefill computes for this request? `has_store`: they share a KV store.
 */
bool gv_pair_can_hand_over(enum gv_api api, const struct gv_prompt *prompt, struct gv_slice body,
                           bool has_store);

/** SGLang: append `body` with the three fields and the additions set. Errors: as gv_splice(). */
GV_MUST_USE enum gv_err gv_pair_body(struct gv_slice body,
                                     const struct gv_pair_bootstrap *bootstrap, struct gv_buf *out);

/**
 * vLLM: take the members that the next two functions change out of `body`, and append an object of
 * them to `members`. So a large body is read once, and the small object is changed for each worker.
 * Errors: as gv_splice_take().
 */
GV_MUST_USE enum gv_err gv_pair_split(struct gv_buf *body, struct gv_buf *members);

/**
 * vLLM: append the kv_transfer_params that ask prefill to keep the KV cache for a decode worker.
 * The NixlPushConnector and the MooncakeConnector do that only under a `transfer_id`, which decode
 * must get too. It may be NULL. Errors: as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_pair_prefill_params(const char *transfer_id, struct gv_buf *out);

/**
 * vLLM: append `body` changed for prefill: one token to generate, no stream, nothing to store, and
 * `params`, raw JSON, as kv_transfer_params. Errors: as gv_splice().
 */
GV_MUST_USE enum gv_err gv_pair_prefill_body(enum gv_api api, struct gv_slice body,
                                             struct gv_slice params, struct gv_buf *out);

/** vLLM: does prefill's `answer` hand its KV cache over, in kv_transfer_params? */
bool gv_pair_hands_over(struct gv_slice answer);

/** vLLM: did the limit of one token end `answer`, so that decode goes on? If the first token was
 * the last one anyway, there is nothing to hand over. */
bool gv_pair_is_unfinished(struct gv_slice answer);

/**
 * vLLM: append `body` for decode, with the kv_transfer_params of prefill's `answer`. Where it has
 * none they are null, and decode computes the prompt itself. `transfer_id`, which may be NULL, is
 * added to them unless they have one. Errors: as gv_splice().
 */
GV_MUST_USE enum gv_err gv_pair_decode_body(struct gv_slice body, struct gv_slice answer,
                                            const char *transfer_id, struct gv_buf *out);

/* ---- vLLM's MooncakeConnector, which returns no kv_transfer_params ---- */

#define GV_MOONCAKE_PORT          8998u /* of a bootstrap service, unless --prefill says another */
#define GV_MOONCAKE_QUERY_PATH    "/query"
#define GV_MOONCAKE_ADDRESS_BYTES 300

/** Write the URL of a prefill worker's bootstrap service. A `port` below 1 is the default one. */
void gv_pair_mooncake_address(const char *host, int32_t port,
                              char address[GV_MOONCAKE_ADDRESS_BYTES]);

/**
 * Append what takes the place of prefill's answer in gv_pair_decode_body(). `engines` is the answer
 * of the bootstrap service at `address`, and `rank` is the one that prefill was sent to, or -1.
 * Errors: GV_EINVAL `engines` lacks that rank; GV_ENOTFOUND it has several, and `rank` is -1; those
 * of gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_pair_mooncake_answer(const char *transfer_id, const char *address,
                                                struct gv_slice engines, int32_t rank,
                                                struct gv_buf *out);

#endif
