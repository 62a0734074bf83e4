/*
 * sessions.c - see sessions.h.
 */
#include "sessions.h"
#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define TURNS_MIN      4    /* of a session of a trace */
#define TURNS_MAX      2000 /* of a drawn one */
#define ANSWER_MAX     4000 /* tokens */
#define MEASURED_COUNT 200  /* sessions of a shape */
#define SPREAD_MAX     1e7
#define SIGMA_MAX      3
#define TWO_PI         6.283185307179586

static void add_turn(struct session_list *list, struct corpus_turn turn)
{
    void *items = list->turns;
    GV_ASSERT(grow_array(&items, &list->capacity, list->count + 1, sizeof turn));
    list->turns = items;
    list->turns[list->count++] = turn;
}

/* ---- from a shape ------------------------------------------------------------------------------
 */

bool spread_parse(const char *text, struct spread *spread)
{
    char *end;
    struct spread read = {.low = strtod(text, &end)};
    read.high = end != text && *end == '-' ? strtod(text = end + 1, &end) : read.low;
    read.sigma = end != text && *end == '~' ? strtod(text = end + 1, &end) : 0;
    bool is_valid = end != text && *end == '\0' && read.low >= 0 && read.low <= read.high &&
                    read.high <= SPREAD_MAX && read.sigma >= 0 && read.sigma <= SIGMA_MAX;
    if (is_valid) {
        *spread = read;
    }
    return is_valid;
}

void spread_format(struct spread spread, char text[SPREAD_TEXT_BYTES])
{
    int len = snprintf(text, SPREAD_TEXT_BYTES, "%g", spread.low);
    if (spread.high > spread.low) {
        len += snprintf(text + len, SPREAD_TEXT_BYTES - (size_t)len, "-%g", spread.high);
    }
    if (spread.sigma > 0) {
        (void)snprintf(text + len, SPREAD_TEXT_BYTES - (size_t)len, "~%g", spread.sigma);
    }
}

/* The normal deviate is Box and Muller's. */
static double draw(struct gv_prng *prng, struct spread spread, double least, double most)
{
    double value = spread.low + gv_prng_unit(prng) * (spread.high - spread.low);
    if (spread.sigma > 0) {
        double radius = sqrt(-2 * log(1 - gv_prng_unit(prng)));
        double normal = radius * cos(TWO_PI * gv_prng_unit(prng));
        value *= exp(spread.sigma * (normal - spread.sigma / 2));
    }
    return fmax(least, fmin(most, value));
}

static uint32_t draw_count(struct gv_prng *prng, struct spread spread, double most)
{
    return (uint32_t)(draw(prng, spread, 1, most) + 0.5);
}

static void draw_from_shape(const struct session_shape *shape, struct gv_prng *prng,
                            struct session_list *list)
{
    uint32_t count = draw_count(prng, shape->turns, TURNS_MAX);
    double room = (double)shape->context_tokens - shape->shared_tokens;
    uint32_t tokens = shape->shared_tokens + draw_count(prng, shape->first_tokens, room);
    uint32_t kept_tokens = 0;
    do {
        struct corpus_turn turn = {.tokens = tokens,
                                   .kept_tokens = kept_tokens,
                                   .output_tokens =
                                       draw_count(prng, shape->answer_tokens, ANSWER_MAX),
                                   .has_answer = true};
        turn.pause_us = (uint64_t)(draw(prng, shape->pause_s, 0, shape->pause_max_s) * 1e6);
        add_turn(list, turn);
        kept_tokens = tokens + turn.output_tokens;
        tokens = kept_tokens + draw_count(prng, shape->growth_tokens, room);
    } while (list->count < count && tokens <= shape->context_tokens);
}

static void copy_from_library(const struct session_source *source, size_t which,
                              struct session_list *list)
{
    const struct session_library *library = source->library;
    uint32_t most = source->shape.context_tokens;
    uint64_t most_us = (uint64_t)(source->shape.pause_max_s * 1e6);
    for (size_t i = library->starts[which]; i < library->starts[which + 1]; i++) {
        struct corpus_turn turn = library->all.turns[i];
        turn.tokens = turn.tokens < most ? turn.tokens : most;
        turn.kept_tokens = turn.kept_tokens < turn.tokens ? turn.kept_tokens : turn.tokens - 1;
        turn.pause_us = turn.pause_us < most_us ? turn.pause_us : most_us;
        add_turn(list, turn);
    }
}

void sessions_draw(const struct session_source *source, struct gv_prng *prng,
                   struct session_list *list)
{
    list->count = 0;
    if (source->library != NULL) {
        copy_from_library(source, gv_prng_below(prng, source->library->count), list);
    } else {
        draw_from_shape(&source->shape, prng, list);
    }
}

/* The element at `place` of a Fisher-Yates shuffle of the numbers below `count`. */
static size_t shuffled(size_t count, uint64_t seed, size_t place)
{
    size_t *order = gv_mem_new(GV_MEM_GENERAL, count * sizeof *order);
    GV_ASSERT(order != NULL);
    struct gv_prng prng;
    gv_prng_init(&prng, seed);
    for (size_t i = 0; i < count; i++) {
        size_t other = gv_prng_below(&prng, i + 1);
        order[i] = order[other];
        order[other] = i;
    }
    size_t element = order[place];
    gv_mem_free(GV_MEM_GENERAL, order);
    return element;
}

void sessions_draw_nth(const struct session_source *source, uint64_t seed, uint32_t number,
                       struct gv_prng *prng, struct session_list *list)
{
    if (source->library == NULL) {
        sessions_draw(source, prng, list);
        return;
    }
    size_t count = source->library->count;
    list->count = 0;
    copy_from_library(source, shuffled(count, seed, number % count), list);
}

size_t sessions_parent_count(const struct session_list *list)
{
    size_t count = 0;
    while (count < list->count && list->turns[count].called_after == 0) {
        count += 1;
    }
    return count;
}

struct session_means sessions_measure(const struct session_source *source)
{
    struct session_means sums = {.turns = 0};
    struct session_list list = {.turns = NULL};
    struct gv_prng prng;
    uint32_t shared = source->shape.shared_tokens;
    gv_prng_init(&prng, 0);
    size_t count = source->library != NULL ? source->library->count : MEASURED_COUNT;
    for (size_t session = 0; session < count; session++) {
        list.count = 0;
        if (source->library != NULL) {
            copy_from_library(source, session, &list);
        } else {
            draw_from_shape(&source->shape, &prng, &list);
        }
        for (size_t i = 0; i < list.count; i++) {
            const struct corpus_turn *turn = &list.turns[i];
            sums.own_tokens += (double)turn->tokens + turn->output_tokens - shared;
            sums.new_tokens += (double)turn->tokens - (i == 0 ? shared : turn->kept_tokens);
            sums.answer_tokens += turn->output_tokens;
            sums.pause_s += (double)turn->pause_us / 1e6;
        }
        sums.turns += (double)list.count;
    }
    gv_mem_free(GV_MEM_GENERAL, list.turns);
    return (struct session_means){.own_tokens = sums.own_tokens / sums.turns,
                                  .new_tokens = sums.new_tokens / sums.turns,
                                  .answer_tokens = sums.answer_tokens / sums.turns,
                                  .pause_s = sums.pause_s / sums.turns,
                                  .turns = sums.turns / (double)count};
}

/* ---- from a trace ------------------------------------------------------------------------------
 */

static double number_of(const json_t *line, const char *name, double least, double most)
{
    return fmax(least, fmin(most, json_number_value(json_object_get(line, name))));
}

static json_int_t run_field(const json_t *runs, size_t run, size_t field)
{
    return json_integer_value(json_array_get(json_array_get(runs, run), field));
}

/* The leading blocks that two prompts have in common. Each is a list of runs [first id, count]. */
static double common_blocks(const json_t *a, const json_t *b)
{
    double blocks = 0;
    for (size_t i = 0; i < json_array_size(a) && i < json_array_size(b) &&
                       run_field(a, i, 0) == run_field(b, i, 0);
         i++) {
        blocks += fmax(0, fmin((double)run_field(a, i, 1), (double)run_field(b, i, 1)));
        if (run_field(a, i, 1) != run_field(b, i, 1)) {
            break;
        }
    }
    return blocks;
}

static void add_start(struct session_library *library)
{
    void *items = library->starts;
    GV_ASSERT(grow_array(&items, &library->capacity, library->count + 1, sizeof(size_t)));
    library->starts = items;
    library->starts[library->count] = library->all.count;
}

static const char *agent_of(const json_t *line)
{
    const char *agent = json_string_value(json_object_get(line, "agent"));
    return agent == NULL ? "" : agent;
}

/* Append `line` to the list `key` of `lists`, which keeps its keys in the order of insertion. */
static void add_to_list(json_t *lists, const char *key, json_t *line)
{
    if (json_object_get(lists, key) == NULL) {
        GV_ASSERT(json_object_set_new_nocheck(lists, key, json_array()) == 0);
    }
    GV_ASSERT(json_array_append(json_object_get(lists, key), line) == 0);
}

/* `before` is the line of the turn that was added last; NULL: this is the session's first. */
static struct corpus_turn turn_of(const json_t *line, const json_t *before)
{
    double tokens = number_of(line, "in", 1, SPREAD_MAX);
    double blocks = common_blocks(json_object_get(line, "h"), json_object_get(before, "h"));
    return (struct corpus_turn){
        .tokens = (uint32_t)tokens,
        .kept_tokens = (uint32_t)fmin(tokens - 1, blocks * LAB_BLOCK_TOKENS),
        .output_tokens = (uint32_t)number_of(line, "out", 1, ANSWER_MAX),
        .pause_us = (uint64_t)(number_of(line, "think_time", 0, SPREAD_MAX) * 1e6)};
}

/* Add the parent's turns, and sort the other lines into `subagents`. Returns the last line added.
 *
 * A subagent's lines stand where it was called, and their times count from that call. The parent's
 * next pause includes the time of its slowest subagent, which is played and so must be taken off.
 */
static const json_t *add_parent(struct session_library *library, const json_t *lines,
                                json_t *subagents)
{
    const char *parent = agent_of(json_array_get(lines, 0));
    const json_t *before = NULL;
    json_int_t count = 0;
    double called_s = 0;
    for (size_t i = 0; i < json_array_size(lines); i++) {
        json_t *line = json_array_get(lines, i);
        if (strcmp(agent_of(line), parent) != 0) {
            called_s = fmax(called_s, number_of(line, "t", 0, SPREAD_MAX) +
                                          number_of(line, "api_time", 0, SPREAD_MAX));
            GV_ASSERT(json_object_set_new(line, "called_after", json_integer(count)) == 0);
            add_to_list(subagents, agent_of(line), line);
            continue;
        }
        struct corpus_turn turn = turn_of(line, before);
        turn.pause_us = (uint64_t)fmax(0, (double)turn.pause_us - called_s * 1e6);
        add_turn(&library->all, turn);
        before = line;
        count += 1;
        called_s = 0;
    }
    return before;
}

/* A subagent's first turn keeps what it has in common with the turn that is listed before it, so
 * that subagents share their system prompt. */
static void add_session(struct session_library *library, const json_t *lines)
{
    json_t *subagents = json_object();
    const json_t *before = add_parent(library, lines, subagents);
    for (void *at = json_object_iter(subagents); at != NULL;
         at = json_object_iter_next(subagents, at)) {
        const json_t *own = json_object_iter_value(at);
        for (size_t i = 0; i < json_array_size(own); i++) {
            const json_t *line = json_array_get(own, i);
            struct corpus_turn turn = turn_of(line, before);
            turn.called_after =
                i == 0 ? (uint32_t)number_of(line, "called_after", 1, SPREAD_MAX) : 0;
            add_turn(&library->all, turn);
            before = line;
        }
    }
    json_decref(subagents);
    library->count += 1;
    add_start(library);
}

/* Append `line` to the lines of its session. False: it is no line of an agentic trace. */
static bool add_line(json_t *sessions, json_t *line)
{
    const char *trace = json_string_value(json_object_get(line, "trace"));
    if (trace == NULL || !json_is_array(json_object_get(line, "h"))) {
        return false;
    }
    add_to_list(sessions, trace, line);
    return true;
}

static bool read_lines(json_t *sessions, FILE *file, const char *name)
{
    char *text = NULL;
    size_t capacity = 0;
    size_t number = 0;
    ssize_t length;
    bool good = true;
    while (good && (length = getline(&text, &capacity, file)) > 0) {
        json_t *line = json_loadb(text, (size_t)length, 0, NULL);
        good = add_line(sessions, line);
        json_decref(line);
        number += 1;
    }
    free(text);
    if (!good) {
        (void)fprintf(stderr, "replay lab: %s:%zu: not a line of an agentic trace\n", name, number);
    }
    return good;
}

bool sessions_read(struct session_library *library, const char *file, enum session_half half)
{
    *library = (struct session_library){.starts = NULL};
    FILE *stream = fopen(file, "r");
    if (stream == NULL) {
        (void)fprintf(stderr, "replay lab: cannot read %s\n", file);
        return false;
    }
    json_t *sessions = json_object();
    bool good = read_lines(sessions, stream, file);
    bool is_even = true;
    (void)fclose(stream);
    add_start(library);
    for (void *at = json_object_iter(sessions); good && at != NULL;
         at = json_object_iter_next(sessions, at), is_even = !is_even) {
        const json_t *lines = json_object_iter_value(at);
        bool is_in_half = half == SESSIONS_ALL || is_even == (half == SESSIONS_TUNE);
        if (is_in_half && json_array_size(lines) >= TURNS_MIN) {
            add_session(library, lines);
        }
    }
    json_decref(sessions);
    if (good && library->count == 0) {
        (void)fprintf(stderr, "replay lab: %s: no session has %d turns\n", file, TURNS_MIN);
    }
    if (library->count == 0) {
        sessions_free(library);
    }
    return library->count > 0;
}

void sessions_free(struct session_library *library)
{
    gv_mem_free(GV_MEM_GENERAL, library->all.turns);
    gv_mem_free(GV_MEM_GENERAL, library->starts);
    *library = (struct session_library){.starts = NULL};
}
