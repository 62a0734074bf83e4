/* spent.c - see spent.h. */
#include "grapevine/api/spent.h"

/* The end of the event that has the last count, and the event that closes the stream. */
#define CLOSING_EVENTS 2u

/* Events of a whole stream that carry no token: those that open and close it and its one block. */
static uint64_t framing_events(enum gv_api api)
{
    return api == GV_API_CHAT ? 2 : api == GV_API_MESSAGES ? 5 : api == GV_API_RESPONSES ? 8 : 1;
}

static void count_output(struct gv_spent *spent, const struct gv_usage *usage,
                         const struct gv_spending *spending)
{
    bool is_reported = usage->found[GV_USAGE_OUTPUT];
    uint64_t events = spending->is_stream ? usage->event_count : 0;
    if (is_reported && (spending->is_whole || events <= CLOSING_EVENTS)) {
        spent->output_tokens = usage->tokens[GV_USAGE_OUTPUT];
        return;
    }
    if (!spending->is_stream) {
        /* An engine that reports a prompt alone, as for embeddings, has generated nothing. */
        spent->is_output_estimated = !spending->is_whole || !usage->found[GV_USAGE_PROMPT];
        spent->output_tokens = spent->is_output_estimated ? spending->unseen_tokens : 0;
        return;
    }
    uint64_t framing = framing_events(spending->api) / (spending->is_whole ? 1 : 2);
    spent->output_tokens = (is_reported ? usage->tokens[GV_USAGE_OUTPUT] : 0) +
                           (events > framing ? events - framing : 0);
    spent->is_output_estimated = true;
}

struct gv_spent gv_spent_of(const struct gv_usage *usage, const struct gv_spending *spending)
{
    struct gv_spent spent = {.prompt_tokens = 0};
    bool has_prompt = usage->found[GV_USAGE_PROMPT];
    /* Of an opaque request, only the engine can say that it ran a model. */
    if (gv_api_get(spending->api)->is_opaque && !has_prompt) {
        return spent;
    }
    spent.prompt_tokens = has_prompt ? usage->tokens[GV_USAGE_PROMPT] : spending->prompt_estimate;
    /* A later worker counts the answer so far into the prompt, and may split it differently. */
    spent.is_prompt_estimated = !has_prompt || (spending->is_continued && !spending->knows_prompt);
    /* The cache of a later worker was filled by the router's own questions. */
    spent.has_cached = usage->found[GV_USAGE_CACHED] && !spending->is_continued;
    if (spent.has_cached) {
        uint64_t cached = usage->tokens[GV_USAGE_CACHED];
        spent.cached_tokens = cached < spent.prompt_tokens ? cached : spent.prompt_tokens;
    }
    count_output(&spent, usage, spending);
    return spent;
}

const char *gv_spent_mark(const struct gv_spent *spent)
{
    if (spent->is_prompt_estimated) {
        return spent->is_output_estimated ? "both" : "prompt";
    }
    return spent->is_output_estimated ? "output" : "";
}
