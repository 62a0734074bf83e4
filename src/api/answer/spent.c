/* spent.c - see spent.h. */
#include "grapevine/api/spent.h"

#include "grapevine/api/request_size.h"

/* A count of output tokens is final if at most so many events end after it: its own event, and the
 * stream's terminator. */
#define CLOSING_EVENTS 2u

/* Return how many events of a complete stream carry no token, but open and close the stream and its
 * block. One block is assumed. */
static uint64_t framing_events(enum gv_api api)
{
    return api == GV_API_CHAT ? 2 : api == GV_API_MESSAGES ? 5 : api == GV_API_RESPONSES ? 8 : 1;
}

/* Estimate the output tokens as one per event, without the framing events. An incomplete answer has
 * only the opening half of those. */
static uint64_t tokens_in(uint64_t events, const struct gv_spending *spending)
{
    uint64_t answers = spending->answer_count > 1 ? spending->answer_count : 1;
    uint64_t framing = framing_events(spending->api) / (spending->is_whole ? 1 : 2) * answers;
    return events > framing ? events - framing : 0;
}

/* The counts in an unfinished batch may be those of only one of its prompts. */
static bool may_be_partial(const struct gv_spending *spending)
{
    return spending->answer_count > 1 && !spending->is_whole;
}

static void count_prompt(struct gv_spent *spent, const struct gv_usage *usage,
                         const struct gv_spending *spending)
{
    uint64_t reported = usage->tokens[GV_USAGE_PROMPT];
    uint64_t estimate =
        usage->sound_s > 0 ? usage->sound_s * GV_SOUND_TOKENS_PER_S : spending->prompt_estimate;
    bool is_reported =
        usage->found[GV_USAGE_PROMPT] && (!may_be_partial(spending) || reported >= estimate);
    spent->prompt_tokens = is_reported ? reported : estimate;
    /* A worker that continues an answer counts that answer as part of its prompt, and may tokenize
     * it differently, so subtracting it gives only an estimate. */
    spent->is_prompt_estimated = !is_reported || may_be_partial(spending) ||
                                 (spending->is_continued && !spending->knows_prompt);
    /* After a continuation, cached tokens mean nothing: the inquiry has filled that worker's
     * cache. */
    spent->has_cached = usage->found[GV_USAGE_CACHED] && !spending->is_continued;
    if (spent->has_cached) {
        uint64_t cached = usage->tokens[GV_USAGE_CACHED];
        spent->cached_tokens = cached < spent->prompt_tokens ? cached : spent->prompt_tokens;
    }
}

static void count_output(struct gv_spent *spent, const struct gv_usage *usage,
                         const struct gv_spending *spending)
{
    bool is_reported = usage->found[GV_USAGE_OUTPUT];
    uint64_t reported = is_reported ? usage->tokens[GV_USAGE_OUTPUT] : 0;
    uint64_t later_events = usage->is_stream ? usage->event_count - usage->counted_events : 0;
    /* A complete body that reports only prompt tokens shows that nothing was generated. */
    bool has_no_output = spending->work == GV_WORK_PROMPT ||
                         (!usage->is_stream && spending->is_whole && usage->found[GV_USAGE_PROMPT]);
    spent->output_tokens = reported;
    if (usage->is_stream && may_be_partial(spending)) {
        uint64_t seen = tokens_in(usage->event_count, spending);
        spent->output_tokens = seen > reported ? seen : reported;
    } else if (is_reported ? spending->is_whole || later_events <= CLOSING_EVENTS : has_no_output) {
        return;
    } else if (usage->is_stream) {
        spent->output_tokens += tokens_in(later_events, spending);
    } else {
        spent->guessed_tokens = spending->unseen_tokens;
    }
    spent->is_output_estimated = true;
}

static void raise_to(uint64_t *count, uint64_t least)
{
    *count = least > *count ? least : *count;
}

/* Add what a provider bills beyond its plain counts; see usage.h. Its iterations include the one
 * that those counts describe. What a total has in excess is output, if the route makes any. */
static void count_billed(struct gv_spent *spent, const struct gv_usage *usage,
                         const struct gv_spending *spending)
{
    raise_to(&spent->prompt_tokens, usage->iterated[GV_USAGE_PROMPT]);
    raise_to(&spent->output_tokens, usage->iterated[GV_USAGE_OUTPUT]);
    raise_to(&spent->cached_tokens, spent->has_cached ? usage->iterated[GV_USAGE_CACHED] : 0);
    if (usage->total == 0) {
        return;
    }
    if (spending->work == GV_WORK_PROMPT && spending->is_whole && !usage->found[GV_USAGE_PROMPT]) {
        spent->prompt_tokens = usage->total; /* some APIs for embeddings report nothing else */
        spent->is_prompt_estimated = false;
    } else if (usage->total > spent->prompt_tokens + spent->output_tokens) {
        bool is_output = usage->found[GV_USAGE_PROMPT] && spending->work != GV_WORK_PROMPT;
        *(is_output ? &spent->output_tokens : &spent->prompt_tokens) +=
            usage->total - spent->prompt_tokens - spent->output_tokens;
    }
}

struct gv_spent gv_spent_of(const struct gv_usage *usage, const struct gv_spending *spending)
{
    struct gv_spent spent = {.prompt_tokens = 0};
    /* A request to an unknown path is charged only if it has a prompt, or its answer reports
     * one. */
    bool is_idle = spending->work == GV_WORK_UNKNOWN && spending->prompt_estimate == 0 &&
                   !usage->found[GV_USAGE_PROMPT];
    if (spending->work != GV_WORK_NONE && !is_idle) {
        count_prompt(&spent, usage, spending);
        count_output(&spent, usage, spending);
        count_billed(&spent, usage, spending);
    }
    return spent;
}

const char *gv_spent_mark(const struct gv_spent *spent)
{
    if (spent->is_prompt_estimated) {
        return spent->is_output_estimated ? "both" : "prompt";
    }
    return spent->is_output_estimated ? "output" : "";
}
