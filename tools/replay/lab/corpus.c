/*
 * corpus.c - builds the trie. See corpus.h.
 */
#include "corpus.h"
#include "grapevine/api/prompt.h"
#include "grapevine/routing/fingerprint.h"

#define ID_BYTES 16 /* per block, in the text that replaces ids */
#define KEY      "regular::lab"

/* State while the corpus is built. */
struct builder {
    struct corpus *corpus;
    struct gv_map first; /* first fingerprint of a segment -> its number + 1 */
    size_t label_capacity;
    uint64_t *chain; /* owned */
    uint32_t chain_count;
    struct gv_fingerprint_secret secret;
    struct gv_prompt_reader *reader; /* owned */
    struct gv_buf body, text;        /* owned */
};

static uint32_t find(const struct builder *builder, uint64_t fingerprint)
{
    void *value = gv_map_find(&builder->first, gv_slice_of(&fingerprint, sizeof fingerprint));
    return value == NULL ? LAB_NONE : (uint32_t)((uintptr_t)value - 1);
}

static bool set_first(struct builder *builder, uint32_t number)
{
    const struct corpus *corpus = builder->corpus;
    uint64_t fingerprint = corpus->labels[corpus->segments[number].label];
    return gv_map_put(&builder->first, gv_slice_of(&fingerprint, sizeof fingerprint),
                      (void *)(uintptr_t)((uintptr_t)number + 1)) == GV_OK;
}

static bool add_segment(struct builder *builder, struct corpus_segment segment, uint32_t *number)
{
    struct corpus *corpus = builder->corpus;
    void *items = corpus->segments;
    bool fits =
        grow_array(&items, &corpus->segment_capacity, corpus->segment_count + 1, sizeof segment);
    corpus->segments = items;
    if (!fits) {
        return false;
    }
    *number = (uint32_t)corpus->segment_count;
    corpus->segments[corpus->segment_count++] = segment;
    return set_first(builder, *number);
}

/* Make the first `count` blocks a segment of their own. The rest keeps its number, because prompts
 * refer to the segment in which they end. */
static bool split(struct builder *builder, uint32_t number, uint32_t count, uint32_t *upper)
{
    struct corpus_segment *segment = &builder->corpus->segments[number];
    struct corpus_segment head = {segment->parent, count, segment->label};
    segment->label += count;
    segment->count -= count;
    if (!add_segment(builder, head, upper)) {
        return false;
    }
    builder->corpus->segments[number].parent = *upper;
    return set_first(builder, number);
}

static bool add_rest(struct builder *builder, uint32_t parent, uint32_t from, uint32_t to,
                     uint32_t *end)
{
    struct corpus *corpus = builder->corpus;
    uint32_t count = to - from;
    void *items = corpus->labels;
    bool fits = grow_array(&items, &builder->label_capacity, corpus->label_count + count,
                           sizeof *corpus->labels);
    corpus->labels = items;
    if (!fits) {
        return false;
    }
    struct corpus_segment segment = {parent, count, corpus->label_count};
    memcpy(corpus->labels + corpus->label_count, builder->chain + from,
           count * sizeof *builder->chain);
    corpus->label_count += count;
    return add_segment(builder, segment, end);
}

/* Insert the first `count` blocks of the chain; `*end` is their last segment. */
static bool insert(struct builder *builder, uint32_t count, uint32_t *end)
{
    const struct corpus *corpus = builder->corpus;
    uint32_t parent = LAB_NONE;
    uint32_t at = 0;
    while (at < count) {
        uint32_t number = find(builder, builder->chain[at]);
        if (number == LAB_NONE) {
            return add_rest(builder, parent, at, count, end);
        }
        const struct corpus_segment *segment = &corpus->segments[number];
        uint32_t same = 0;
        while (same < segment->count && at + same < count &&
               corpus->labels[segment->label + same] == builder->chain[at + same]) {
            same += 1;
        }
        at += same;
        if (same < segment->count && !split(builder, number, same, &number)) {
            return false;
        }
        parent = number;
    }
    *end = parent;
    return true;
}

static bool chain_of_bytes(struct builder *builder, struct gv_slice bytes, uint32_t block_bytes)
{
    size_t count = (bytes.len + block_bytes - 1) / block_bytes;
    uint64_t *chain = gv_mem_resize(GV_MEM_GENERAL, builder->chain, (count + 1) * sizeof *chain);
    if (chain == NULL) {
        return false;
    }
    builder->chain = chain;
    builder->chain_count =
        gv_fingerprint_chain(&builder->secret, KEY, bytes, block_bytes, chain,
                             count < GV_FINGERPRINTS_MAX ? (uint32_t)count : GV_FINGERPRINTS_MAX);
    return true;
}

/* The fingerprints of a prompt with text: as a client sends it and a router reads it. */
static bool chain_of_text(struct builder *builder, const struct trace *trace,
                          const struct request *request, const struct options *options,
                          uint64_t *tokens)
{
    enum gv_problem problem;
    struct gv_prompt prompt;
    gv_buf_clear(&builder->body);
    if (text_body(trace, request, options, &builder->body) != GV_OK ||
        gv_prompt_read(builder->reader, GV_API_CHAT, gv_buf_slice(&builder->body), &builder->text,
                       &prompt, &problem) != GV_OK) {
        return false;
    }
    *tokens = prompt.canonical.len * LAB_BLOCK_TOKENS / LAB_BLOCK_BYTES + 1;
    return chain_of_bytes(builder, prompt.canonical, LAB_BLOCK_BYTES);
}

/* The fingerprints of a prompt with block ids, and of its answer if the trace has that. */
static bool chain_of_ids(struct builder *builder, const struct trace *trace,
                         const struct request *request)
{
    uint64_t parts = trace->block_tokens / LAB_BLOCK_TOKENS;
    uint64_t tokens = request->prompt_tokens + (request->has_answer ? request->output_tokens : 0);
    uint64_t left = (tokens + LAB_BLOCK_TOKENS - 1) / LAB_BLOCK_TOKENS;
    gv_buf_clear(&builder->text);
    for (size_t r = 0; r < request->run_count; r++) {
        const struct run *run = &trace->runs[request->first_run + r];
        bool goes_on = request->has_answer && r + 1 == request->run_count;
        for (uint64_t i = 0; (goes_on || i < run->count * parts) && left > 0; i++, left--) {
            uint64_t name[2] = {run->first + i / parts, i % parts};
            if (gv_buf_append(&builder->text, gv_slice_of(name, sizeof name)) != GV_OK) {
                return false;
            }
        }
    }
    return chain_of_bytes(builder, gv_buf_slice(&builder->text), ID_BYTES);
}

static uint32_t at_most(uint64_t value, uint32_t most)
{
    return value < most ? (uint32_t)value : most;
}

static bool read_prompt(struct builder *builder, const struct trace *trace, size_t i,
                        const struct options *options)
{
    const struct request *request = &trace->requests[i];
    struct corpus *corpus = builder->corpus;
    struct corpus_prompt *prompt = &corpus->prompts[i];
    uint64_t tokens = request->prompt_tokens < 1 ? 1 : request->prompt_tokens;
    bool good = request->text != NULL ? chain_of_text(builder, trace, request, options, &tokens)
                                      : chain_of_ids(builder, trace, request);
    if (!good) {
        return false;
    }
    uint64_t whole = tokens + (request->has_answer ? request->output_tokens : 0);
    uint64_t blocks = (tokens + LAB_BLOCK_TOKENS - 1) / LAB_BLOCK_TOKENS;
    uint32_t count = builder->chain_count;
    *prompt = (struct corpus_prompt){
        .at_us = request->at_us,
        .follows = request->follows,
        .session = request->session,
        .tokens = tokens,
        .output_tokens = request->output_tokens < 1 ? 1 : request->output_tokens,
        .block_count = request->has_answer ? at_most(blocks, count) : count,
        .full_count = at_most(tokens / LAB_BLOCK_TOKENS, count),
        .whole_count = at_most(whole / LAB_BLOCK_TOKENS, count),
        .end = LAB_NONE,
        .whole_end = LAB_NONE};
    corpus->tokens += tokens;
    corpus->longest = count > corpus->longest ? count : corpus->longest;
    return insert(builder, prompt->block_count, &prompt->end) &&
           insert(builder, count, &prompt->whole_end);
}

/* List the segments from the root to the end. Only after all splits. */
static bool set_path(struct builder *builder, struct corpus_prompt *prompt)
{
    struct corpus *corpus = builder->corpus;
    for (uint32_t at = prompt->end; at != LAB_NONE; at = corpus->segments[at].parent) {
        prompt->path_count += 1;
    }
    for (uint32_t at = prompt->whole_end; at != LAB_NONE; at = corpus->segments[at].parent) {
        prompt->whole_path_count += 1;
    }
    void *items = corpus->paths;
    bool fits = grow_array(&items, &corpus->path_capacity,
                           corpus->path_count + prompt->whole_path_count, sizeof *corpus->paths);
    corpus->paths = items;
    if (!fits) {
        return false;
    }
    prompt->path = corpus->path_count;
    corpus->path_count += prompt->whole_path_count;
    size_t into = corpus->path_count;
    for (uint32_t at = prompt->whole_end; at != LAB_NONE; at = corpus->segments[at].parent) {
        corpus->paths[--into] = at;
    }
    return true;
}

static bool link_sessions(struct corpus *corpus)
{
    struct gv_map latest; /* session -> prompt */
    gv_map_init(&latest, GV_MEM_GENERAL, SIZE_MAX / 2, NULL);
    bool good = true;
    for (uint32_t i = 0; good && i < corpus->prompt_count; i++) {
        struct corpus_prompt *prompt = &corpus->prompts[i];
        struct gv_slice key = gv_slice_of(&prompt->session, sizeof prompt->session);
        const struct corpus_prompt *last = gv_map_take(&latest, key);
        bool has_last = last != NULL && prompt->session != 0;
        prompt->previous = has_last ? last : NULL;
        prompt->previous = prompt->follows && i > 0 ? prompt - 1 : prompt->previous;
        good = gv_map_put(&latest, key, prompt) == GV_OK;
    }
    gv_map_deinit(&latest);
    return good;
}

static bool open_builder(struct builder *builder, struct corpus *corpus, size_t count)
{
    const uint8_t key[32] = {0};
    builder->corpus = corpus;
    gv_map_init(&builder->first, GV_MEM_GENERAL, SIZE_MAX / 2, NULL);
    gv_buf_init(&builder->body, GV_MEM_GENERAL, REPLAY_BODY_MAX);
    gv_buf_init(&builder->text, GV_MEM_GENERAL, REPLAY_BODY_MAX);
    gv_fingerprint_secret_init(&builder->secret, key);
    corpus->prompts = gv_mem_new(GV_MEM_GENERAL, (count + 1) * sizeof *corpus->prompts);
    corpus->prompt_count = count;
    return corpus->prompts != NULL && gv_prompt_reader_new(&builder->reader) == GV_OK;
}

bool corpus_make(struct corpus *corpus, const struct trace *trace, const struct options *options)
{
    struct builder builder = {.chain = NULL};
    *corpus = (struct corpus){.prompts = NULL};
    bool good = open_builder(&builder, corpus, trace->request_count);
    for (size_t i = 0; good && i < trace->request_count; i++) {
        good = read_prompt(&builder, trace, i, options);
    }
    for (size_t i = 0; good && i < trace->request_count; i++) {
        good = set_path(&builder, &corpus->prompts[i]);
    }
    good = good && link_sessions(corpus);
    gv_map_deinit(&builder.first);
    gv_buf_deinit(&builder.body);
    gv_buf_deinit(&builder.text);
    gv_mem_free(GV_MEM_GENERAL, builder.chain);
    if (builder.reader != NULL) {
        gv_prompt_reader_free(builder.reader);
    }
    return good;
}

void corpus_free(struct corpus *corpus)
{
    gv_mem_free(GV_MEM_GENERAL, corpus->prompts);
    gv_mem_free(GV_MEM_GENERAL, corpus->segments);
    gv_mem_free(GV_MEM_GENERAL, corpus->labels);
    gv_mem_free(GV_MEM_GENERAL, corpus->paths);
    *corpus = (struct corpus){.prompts = NULL};
}

void corpus_chain(const struct corpus *corpus, const struct corpus_prompt *prompt, uint64_t *chain)
{
    if (corpus->grows) {
        corpus_session_chain(corpus, prompt, chain);
        return;
    }
    for (uint32_t i = 0; i < prompt->path_count; i++) {
        const struct corpus_segment *segment = &corpus->segments[corpus->paths[prompt->path + i]];
        memcpy(chain, corpus->labels + segment->label, segment->count * sizeof *chain);
        chain += segment->count;
    }
}
