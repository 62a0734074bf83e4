/*
 * corpus_sessions.c - a corpus that grows by sessions while they are played. See corpus.h.
 *
 * The text of a session is cut into segments only where a later turn departs from it. So a session
 * whose prompts only grow is one segment without an end, of which each prompt has a beginning.
 */
#include "corpus.h"

#define ENDLESS (UINT32_MAX / 2) /* blocks */
/* Multiples of 2^64 / phi spread evenly over any table, and cost one addition each. */
#define GOLDEN UINT64_C(0x9e3779b97f4a7c15)

/* The text of the turn that was added last. */
struct text {
    size_t path;
    uint32_t path_count;
    uint32_t path_blocks; /* that its segments have room for */
};

static uint32_t add_segment(struct corpus *corpus, uint32_t parent, uint32_t count)
{
    void *items = corpus->segments;
    GV_ASSERT(grow_array(&items, &corpus->segment_capacity, corpus->segment_count + 1,
                         sizeof *corpus->segments));
    corpus->segments = items;
    corpus->segments[corpus->segment_count] =
        (struct corpus_segment){.parent = parent, .count = count};
    return (uint32_t)corpus->segment_count++;
}

/* The path of `text` is the last one of the corpus. */
static void extend(struct corpus *corpus, struct text *text, uint32_t segment)
{
    void *items = corpus->paths;
    GV_ASSERT(grow_array(&items, &corpus->path_capacity, corpus->path_count + 1, sizeof segment));
    corpus->paths = items;
    corpus->paths[corpus->path_count++] = segment;
    text->path_count += 1;
    text->path_blocks += corpus->segments[segment].count;
}

void corpus_open(struct corpus *corpus, uint32_t shared_count, uint32_t shared_tokens)
{
    *corpus = (struct corpus){.shared_blocks = shared_tokens / LAB_BLOCK_TOKENS, .grows = true};
    for (uint32_t i = 0; i < shared_count; i++) {
        (void)add_segment(corpus, LAB_NONE, corpus->shared_blocks);
    }
}

static uint32_t text_tokens(const struct corpus_turn *turn)
{
    return turn->tokens + (turn->has_answer ? turn->output_tokens : 0);
}

/* The block at which turn `i` departs from the text before it; ENDLESS: it continues that. */
static uint32_t departure(const struct corpus_session *session, size_t i)
{
    uint32_t kept = session->turns[i].kept_tokens / LAB_BLOCK_TOKENS;
    return i > 0 && kept < text_tokens(&session->turns[i - 1]) / LAB_BLOCK_TOKENS ? kept : ENDLESS;
}

/* The first block behind `from` at which a turn after turn `i` departs. */
static uint32_t next_cut(const struct corpus_session *session, size_t i, uint32_t from)
{
    uint32_t cut = ENDLESS;
    for (size_t later = i + 1; later < session->count; later++) {
        uint32_t at = departure(session, later);
        cut = at > from && at < cut ? at : cut;
    }
    return cut;
}

/* Begin a new path with the segments of the first `blocks`. */
static void depart(struct corpus *corpus, struct text *text, uint32_t blocks)
{
    size_t from = text->path;
    *text = (struct text){.path = corpus->path_count};
    while (text->path_blocks < blocks) {
        extend(corpus, text, corpus->paths[from + text->path_count]);
    }
}

void corpus_add_session(struct corpus *corpus, const struct corpus_session *session,
                        struct corpus_prompt *prompts)
{
    struct text text = {.path = corpus->path_count};
    uint64_t name = session->name;
    GV_ASSERT(corpus->grows);
    if (corpus->shared_blocks > 0 && session->shared != LAB_NONE) {
        extend(corpus, &text, session->shared);
    }
    for (size_t i = 0; i < session->count; i++) {
        const struct corpus_turn *turn = &session->turns[i];
        uint32_t blocks = (text_tokens(turn) + LAB_BLOCK_TOKENS - 1) / LAB_BLOCK_TOKENS;
        if (departure(session, i) != ENDLESS) {
            depart(corpus, &text, departure(session, i));
        }
        while (text.path_blocks < blocks) {
            uint32_t last = text.path_count > 0 ? corpus->paths[corpus->path_count - 1] : LAB_NONE;
            uint32_t count = next_cut(session, i, text.path_blocks) - text.path_blocks;
            extend(corpus, &text, add_segment(corpus, last, count));
        }
        bool follows = i > 0 && turn->called_after == 0;
        name += turn->called_after > 0;
        prompts[i] = (struct corpus_prompt){.at_us = turn->pause_us,
                                            .follows = follows,
                                            .called_after = turn->called_after,
                                            .session = name,
                                            .previous = follows ? &prompts[i - 1] : NULL,
                                            .tokens = turn->tokens,
                                            .output_tokens = turn->output_tokens,
                                            .block_count = (turn->tokens + LAB_BLOCK_TOKENS - 1) /
                                                           LAB_BLOCK_TOKENS,
                                            .full_count = turn->tokens / LAB_BLOCK_TOKENS,
                                            .path = text.path,
                                            .path_count = text.path_count,
                                            .whole_count = text_tokens(turn) / LAB_BLOCK_TOKENS,
                                            .whole_path_count = text.path_count};
        corpus->longest = blocks > corpus->longest ? blocks : corpus->longest;
    }
}

/* The finalizer of SplitMix64, a bijection that leaves only 0 at 0. */
static uint64_t mix(uint64_t value)
{
    value = (value ^ (value >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    value = (value ^ (value >> 27)) * UINT64_C(0x94d049bb133111eb);
    return value ^ (value >> 31);
}

void corpus_session_chain(const struct corpus *corpus, const struct corpus_prompt *prompt,
                          uint64_t *chain)
{
    uint32_t at = 0;
    for (uint32_t i = 0; at < prompt->block_count; i++) {
        uint32_t segment = corpus->paths[prompt->path + i];
        uint32_t left = prompt->block_count - at;
        uint32_t count = corpus->segments[segment].count;
        count = count < left ? count : left;
        uint64_t fingerprint = mix((uint64_t)segment + 1);
        for (uint32_t block = 0; block < count; block++, fingerprint += GOLDEN) {
            chain[at + block] = fingerprint;
        }
        at += count;
    }
    if (prompt->full_count < prompt->block_count) {
        /* A part of a block has another fingerprint than the whole, which the next turn has. */
        chain[at - 1] = mix(chain[at - 1] + prompt->tokens) | 1;
    }
}
