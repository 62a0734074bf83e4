/*
 * corpus.h - all prompts of a trace as one compressed trie (a radix tree over blocks).
 *
 * A segment is a run of blocks between two places where prompts diverge or end. A prompt is a path
 * of whole segments. Caches of engines and routers are simulated by segment, which is exact and
 * hundreds of times faster than by block.
 *
 * Blocks are identified by the product's fingerprints (routing/fingerprint). A prompt with text
 * becomes a request body, which api/prompt reads as in a router. For a trace that has only
 * block ids, each id is divided into blocks of LAB_BLOCK_TOKENS, and the fingerprints are computed
 * over 16 bytes per block: the id and the block's index in it. Equal ids give equal fingerprints,
 * as equal text would.
 *
 * The corpus of a trace is read-only once made. That of agents grows by a session whenever one
 * begins, because nobody knows before how many will (corpus_sessions.c). Its prompts belong to the
 * caller and may end inside their last segment, and its fingerprints are made from the numbers of
 * segment and block.
 *
 * One thread.
 */
#ifndef REPLAY_LAB_CORPUS_H
#define REPLAY_LAB_CORPUS_H

#include "replay/replay.h"

#define LAB_BLOCK_BYTES  256 /* of prompt, as --block-bytes */
#define LAB_BLOCK_TOKENS 64
#define LAB_NONE         UINT32_MAX

struct corpus_segment {
    uint32_t parent; /* LAB_NONE: a first block */
    uint32_t count;  /* blocks */
    size_t label;    /* of its first block, in corpus.labels */
};

struct corpus_prompt {
    uint64_t at_us;        /* arrival; with `follows`: time after the end of the previous answer */
    bool follows;          /* it is the next turn of the prompt before it in the corpus */
    uint32_t called_after; /* as in struct corpus_turn */
    uint64_t session;
    const struct corpus_prompt *previous; /* the prompt before it in its session; NULL */
    uint64_t tokens;
    uint32_t output_tokens;
    uint32_t block_count; /* fingerprints; the last block may be partial */
    uint32_t full_count;  /* whole blocks, which can be cached */
    uint32_t end;         /* last segment; LAB_NONE: no block */
    size_t path;          /* of its first segment, in corpus.paths */
    uint32_t path_count;
    /* The same with its answer, as far as the trace has that: */
    uint32_t whole_count;      /* whole blocks */
    uint32_t whole_end;        /* last segment; LAB_NONE: no block */
    uint32_t whole_path_count; /* segments from `path` on; the first path_count are the prompt's */
};

struct corpus {
    struct corpus_prompt *prompts; /* owned, as all; in the order of time */
    size_t prompt_count;
    struct corpus_segment *segments;
    size_t segment_count;
    uint64_t *labels; /* fingerprints */
    size_t label_count;
    uint32_t *paths;
    size_t path_count;
    uint32_t longest; /* blocks of the longest prompt */
    uint64_t tokens;  /* of all prompts */
    size_t segment_capacity, path_capacity;
    uint32_t shared_blocks; /* of each system prompt of a corpus that grows */
    bool grows;
};

/* A turn of a session, by its sizes. */
struct corpus_turn {
    uint64_t pause_us;      /* before it */
    uint32_t tokens;        /* of its prompt; at least 1 */
    uint32_t kept_tokens;   /* of these, from the turn before it */
    uint32_t output_tokens; /* at least 1 */
    bool has_answer;        /* the next turn may keep the answer, too */
    /* In the first turn of a subagent, the number of turns that its parent has had; otherwise 0. A
     * session lists the parent's turns first, and then those of one subagent after another. */
    uint32_t called_after;
};

struct corpus_session {
    const struct corpus_turn *turns; /* borrowed */
    size_t count;
    uint32_t shared; /* the system prompt that all its turns begin with; LAB_NONE */
    uint64_t name;   /* its subagents have the next numbers */
};

/** Convert a trace. False: out of memory, or api/prompt refuses a text. */
bool corpus_make(struct corpus *corpus, const struct trace *trace, const struct options *options);
/** Make a corpus that grows, with so many system prompts. It and the next abort without memory. */
void corpus_open(struct corpus *corpus, uint32_t shared_count, uint32_t shared_tokens);
/** Give the turns of a session their text: a prompt for each, into `prompts`. */
void corpus_add_session(struct corpus *corpus, const struct corpus_session *session,
                        struct corpus_prompt *prompts);
void corpus_free(struct corpus *corpus);

/** The fingerprints of a prompt, into `chain` (room for corpus.longest). */
void corpus_chain(const struct corpus *corpus, const struct corpus_prompt *prompt, uint64_t *chain);
/** What corpus_chain() does for a corpus that grows. */
void corpus_session_chain(const struct corpus *corpus, const struct corpus_prompt *prompt,
                          uint64_t *chain);

#endif
