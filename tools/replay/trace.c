/*
 * trace.c - reads traces in three formats, each with one line of JSON per request.
 *
 *   conversation  {"timestamp": ms, "input_length", "output_length", "hash_ids": [..]}   512 tokens
 *   agentic       {"trace", "t": s, "in", "out", "h": [[first, count], ..]}               64 tokens
 *   text          {"timestamp_us", "session", "prompt", "output"}
 *
 * Times in the public conversation trace have a resolution of 3 s: the requests of one step are
 * spread over it at random, in their order. The agentic trace has no start times of sessions: they
 * are drawn from the interval --session-spread-s. Both use --seed.
 *
 * A value that cannot be understood ends the reading, since figures of a misread trace look right.
 */
#include "replay.h"
#include <jansson.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CONVERSATION_STEP_US 3000000U
#define CONVERSATION_BLOCK   512
#define AGENTIC_BLOCK        64
#define TIME_MAX_US          9e18 /* far beyond Unix time, and still an integer of 64 bits */

struct reader {
    struct trace *trace;
    const struct options *options;
    struct gv_prng prng;
    uint64_t session_name_hash; /* agentic: the session being read */
    uint64_t session_index;     /* counts sessions from 1 */
    uint64_t session_start_us;
    double session_last_s; /* time of the last request, since the start of the session */
    double session_cut_s;  /* time removed from the session by --gap-max-s */
    char problem[256];     /* of the present line; "": none, or there is no memory */
};

static const uint64_t name_secret[2] = {0x7265706c6179, 0x74726163};

bool grow_array(void **items, size_t *capacity, size_t wanted, size_t bytes)
{
    if (wanted <= *capacity) {
        return true;
    }
    size_t more = *capacity * 2 > wanted ? *capacity * 2 : wanted + 1024;
    void *made = gv_mem_resize(GV_MEM_GENERAL, *items, more * bytes);
    if (made == NULL) {
        return false;
    }
    *items = made;
    *capacity = more;
    return true;
}

/* Make room for so many further requests and runs. */
static bool reserve(struct trace *trace, size_t request_count, size_t run_count)
{
    void *requests = trace->requests;
    void *runs = trace->runs;
    bool fits =
        grow_array(&requests, &trace->request_capacity, trace->request_count + request_count,
                   sizeof *trace->requests) &&
        grow_array(&runs, &trace->run_capacity, trace->run_count + run_count, sizeof *trace->runs);
    trace->requests = requests;
    trace->runs = runs;
    return fits;
}

bool trace_add(struct trace *trace, struct request request, struct run shared, struct run own)
{
    if (!reserve(trace, 1, 2)) {
        return false;
    }
    request.session = own.first;
    request.first_run = trace->run_count;
    request.run_count = 2;
    request.has_answer = true;
    trace->requests[trace->request_count++] = request;
    trace->runs[trace->run_count++] = shared;
    trace->runs[trace->run_count++] = own;
    return true;
}

static bool add_run(struct reader *reader, struct request *request, uint64_t first, uint64_t count)
{
    struct trace *trace = reader->trace;
    struct run *last = request->run_count == 0 ? NULL : &trace->runs[trace->run_count - 1];
    if (last != NULL && last->first + last->count == first) {
        last->count += count;
        return true;
    }
    bool fits = reserve(trace, 0, 1);
    if (fits) {
        trace->runs[trace->run_count++] = (struct run){.first = first, .count = count};
        request->run_count += 1;
    }
    return fits;
}

static enum trace_format format_of(const json_t *line)
{
    if (json_object_get(line, "hash_ids") != NULL) {
        return TRACE_CONVERSATION;
    }
    if (json_object_get(line, "h") != NULL) {
        return TRACE_AGENTIC;
    }
    return json_object_get(line, "prompt") != NULL ? TRACE_TEXT : TRACE_AUTO;
}

__attribute__((format(printf, 2, 3))) static bool refuse(struct reader *reader, const char *format,
                                                         ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(reader->problem, sizeof reader->problem, format, args);
    va_end(args);
    return false;
}

/* Tools such as pandas write whole numbers as 2048.0. */
static bool is_count(const json_t *value)
{
    double number = json_number_value(value);
    return json_is_number(value) && number >= 0 && number <= UINT32_MAX && floor(number) == number;
}

static bool read_tokens(struct reader *reader, const json_t *line, const char *const names[2],
                        struct request *request)
{
    const json_t *values[] = {json_object_get(line, names[0]), json_object_get(line, names[1])};
    for (size_t i = 0; i < 2; i++) {
        if (!is_count(values[i])) {
            return refuse(reader, "\"%s\" must be a whole number of tokens", names[i]);
        }
    }
    request->prompt_tokens = (uint64_t)json_number_value(values[0]);
    request->output_tokens = (uint32_t)json_number_value(values[1]);
    return true;
}

/* `unit_us`: microseconds in the unit of the member `name`. */
static bool read_time(struct reader *reader, const json_t *line, const char *name, double unit_us,
                      uint64_t *at_us)
{
    const json_t *value = json_object_get(line, name);
    double us = json_number_value(value) * unit_us;
    if (!json_is_number(value) || us < 0 || us > TIME_MAX_US) {
        return refuse(reader, "\"%s\" must be a number of %s, from 0 on", name,
                      unit_us == 1     ? "microseconds"
                      : unit_us == 1e3 ? "milliseconds"
                                       : "seconds");
    }
    *at_us = (uint64_t)llround(us);
    return true;
}

/* An id is a whole number, or a text such as a hash. */
static bool read_id(struct reader *reader, const json_t *value, uint64_t *id)
{
    if (json_is_string(value)) {
        *id = gv_siphash(name_secret, gv_slice_text(json_string_value(value)));
    } else if (json_is_integer(value) || is_count(value)) {
        *id = json_is_integer(value) ? (uint64_t)json_integer_value(value)
                                     : (uint64_t)json_real_value(value);
    } else {
        return refuse(reader, "each of \"hash_ids\" must be a whole number or a text");
    }
    return true;
}

static bool read_conversation(struct reader *reader, const json_t *line, struct request *request)
{
    const json_t *ids = json_object_get(line, "hash_ids");
    if (!read_time(reader, line, "timestamp", 1e3, &request->at_us) ||
        !read_tokens(reader, line, (const char *[]){"input_length", "output_length"}, request)) {
        return false;
    }
    /* The last block may be left out unless it is full. */
    uint64_t full = request->prompt_tokens / CONVERSATION_BLOCK;
    size_t count = json_array_size(ids);
    if (!json_is_array(ids) || count < full || count > full + 1) {
        return refuse(
            reader,
            "\"hash_ids\" must be a list with one id for each %d tokens, but %zu tokens have %zu",
            CONVERSATION_BLOCK, (size_t)request->prompt_tokens, count);
    }
    for (size_t i = 0; i < count; i++) {
        uint64_t id = 0;
        if (!read_id(reader, json_array_get(ids, i), &id) || !add_run(reader, request, id, 1)) {
            return false;
        }
        request->session = i <= 1 ? id : request->session; /* all prompts share the first block */
    }
    return true;
}

/* The time of the session's next request if no gap is longer than --gap-max-s. */
static double cut_gap(struct reader *reader, double at_s)
{
    double gap_s = at_s - reader->session_last_s;
    double most_s = reader->options->gap_max_s;
    reader->session_cut_s += most_s > 0 && gap_s > most_s ? gap_s - most_s : 0;
    reader->session_last_s = at_s > reader->session_last_s ? at_s : reader->session_last_s;
    return at_s - reader->session_cut_s;
}

static bool read_agentic(struct reader *reader, const json_t *line, struct request *request)
{
    const char *name = json_string_value(json_object_get(line, "trace"));
    const json_t *runs = json_object_get(line, "h");
    double at_s = json_number_value(json_object_get(line, "t"));
    if (name == NULL || !json_is_array(runs)) {
        return refuse(reader, "\"trace\" must be a text, and \"h\" a list");
    }
    if (!read_time(reader, line, "t", 1e6, &request->at_us) ||
        !read_tokens(reader, line, (const char *[]){"in", "out"}, request)) {
        return false;
    }
    uint64_t hash = gv_siphash(name_secret, gv_slice_text(name));
    if (reader->session_index == 0 || hash != reader->session_name_hash) {
        reader->session_name_hash = hash;
        reader->session_index += 1;
        reader->session_start_us =
            (uint64_t)(gv_prng_unit(&reader->prng) * reader->options->session_spread_s * 1e6);
        reader->session_last_s = 0;
        reader->session_cut_s = 0;
    }
    at_s = cut_gap(reader, at_s);
    request->session = hash;
    request->at_us = reader->session_start_us + (uint64_t)(at_s > 0 ? at_s * 1e6 : 0);
    for (size_t i = 0; i < json_array_size(runs); i++) {
        const json_t *run = json_array_get(runs, i);
        if (!is_count(json_array_get(run, 0)) || !is_count(json_array_get(run, 1))) {
            return refuse(reader, "each of \"h\" must be two whole numbers, [first, count]");
        }
        uint64_t first = (uint64_t)json_number_value(json_array_get(run, 0));
        uint64_t count = (uint64_t)json_number_value(json_array_get(run, 1));
        if (!add_run(reader, request, reader->session_index << 32 | first, count)) {
            return false;
        }
    }
    return true;
}

static bool read_text(struct reader *reader, const json_t *line, struct request *request)
{
    const json_t *prompt = json_object_get(line, "prompt");
    const char *session = json_string_value(json_object_get(line, "session"));
    if (!json_is_string(prompt) || (session == NULL && json_object_get(line, "session") != NULL)) {
        return refuse(reader, "\"prompt\" and \"session\" must be texts");
    }
    if (json_object_get(line, "timestamp_us") != NULL &&
        !read_time(reader, line, "timestamp_us", 1, &request->at_us)) {
        return false;
    }
    request->session = gv_siphash(name_secret, gv_slice_text(session == NULL ? "" : session));
    request->prompt_tokens = json_string_length(prompt) / 4 + 1;
    request->output_tokens =
        (uint32_t)(json_string_length(json_object_get(line, "output")) / 4 + 1);
    request->text = gv_mem_copy_text(GV_MEM_GENERAL, json_string_value(prompt));
    return request->text != NULL;
}

/* Keep the first `tokens` of the prompt, and the blocks that hold them. */
static void cut_prompt(struct trace *trace, struct request *request, uint64_t tokens)
{
    uint64_t blocks = (tokens + trace->block_tokens - 1) / trace->block_tokens;
    request->prompt_tokens = tokens;
    for (size_t i = 0; i < request->run_count; i++) {
        struct run *run = &trace->runs[request->first_run + i];
        run->count = run->count < blocks ? run->count : blocks;
        blocks -= run->count;
    }
}

static bool read_line(struct reader *reader, const json_t *line)
{
    struct trace *trace = reader->trace;
    if (trace->format == TRACE_AUTO) {
        trace->format = format_of(line);
    }
    if (!reserve(trace, 1, 0)) {
        return false;
    }
    struct request *request = &trace->requests[trace->request_count];
    *request = (struct request){.first_run = trace->run_count};
    bool good = false;
    switch (trace->format) {
    case TRACE_AUTO:
        return refuse(reader, "it has none of \"hash_ids\", \"h\" and \"prompt\"");
    case TRACE_CONVERSATION:
        trace->block_tokens = CONVERSATION_BLOCK;
        good = read_conversation(reader, line, request);
        break;
    case TRACE_AGENTIC:
        trace->block_tokens = AGENTIC_BLOCK;
        good = read_agentic(reader, line, request);
        break;
    case TRACE_TEXT:
        trace->block_tokens = AGENTIC_BLOCK;
        good = read_text(reader, line, request);
        break;
    }
    uint32_t most = reader->options->prompt_max;
    if (good && most > 0 && request->text == NULL && request->prompt_tokens > most) {
        cut_prompt(trace, request, most);
    }
    trace->request_count += good ? 1 : 0;
    return good;
}

static int by_number(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

/* Finer times are kept, since spreading them would swap the turns of a conversation. */
static bool has_coarse_times(const struct trace *trace)
{
    for (size_t i = 1; i < trace->request_count; i++) {
        uint64_t a = trace->requests[i - 1].at_us;
        uint64_t b = trace->requests[i].at_us;
        if (a != b && (a < b ? b - a : a - b) < CONVERSATION_STEP_US / 2) {
            return false;
        }
    }
    return true;
}

/* Spread the requests of each step over it, in their order. */
static bool jitter(struct reader *reader)
{
    struct trace *trace = reader->trace;
    uint64_t *shifts = gv_mem_new(GV_MEM_GENERAL, (trace->request_count + 1) * sizeof *shifts);
    if (shifts == NULL) {
        return false;
    }
    for (size_t from = 0; from < trace->request_count;) {
        size_t to = from;
        while (to < trace->request_count &&
               trace->requests[to].at_us == trace->requests[from].at_us) {
            shifts[to - from] = gv_prng_below(&reader->prng, CONVERSATION_STEP_US);
            to += 1;
        }
        qsort(shifts, to - from, sizeof *shifts, by_number);
        for (size_t i = from; i < to; i++) {
            trace->requests[i].at_us += shifts[i - from];
        }
        from = to;
    }
    gv_mem_free(GV_MEM_GENERAL, shifts);
    return true;
}

/* Runs are in the order in which their requests were added. */
static int by_time(const void *a, const void *b)
{
    const struct request *x = a;
    const struct request *y = b;
    if (x->at_us != y->at_us) {
        return x->at_us < y->at_us ? -1 : 1;
    }
    return x->first_run < y->first_run ? -1 : x->first_run > y->first_run;
}

void trace_sort(struct trace *trace)
{
    qsort(trace->requests, trace->request_count, sizeof *trace->requests, by_time);
}

/* Convert to times of the replay: accelerated by --speed, or at --rate with random gaps. */
static void set_times(struct reader *reader)
{
    struct trace *trace = reader->trace;
    const struct options *options = reader->options;
    uint64_t start_us = trace->requests[0].at_us;
    trace->span_s = (double)(trace->requests[trace->request_count - 1].at_us - start_us) / 1e6;
    double at_us = 0;
    for (size_t i = 0; i < trace->request_count; i++) {
        struct request *request = &trace->requests[i];
        if (options->rate > 0) {
            request->at_us = (uint64_t)at_us;
            at_us += gv_prng_unit(&reader->prng) * 2e6 / options->rate;
        } else {
            request->at_us = (uint64_t)((double)(request->at_us - start_us) / options->speed);
        }
    }
}

static bool read_lines(struct reader *reader, FILE *file)
{
    char *text = NULL;
    size_t capacity = 0;
    ssize_t length;
    size_t number = 0;
    bool good = true;
    while (good && reader->trace->request_count < reader->options->request_max &&
           (length = getline(&text, &capacity, file)) > 0) {
        number += 1;
        size_t start = number == 1 && strncmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0; /* a BOM */
        if (start + strspn(text + start, " \t\r\n") == (size_t)length) {
            continue;
        }
        json_error_t error;
        json_t *line = json_loadb(text + start, (size_t)length - start, 0, &error);
        good = line != NULL ? read_line(reader, line)
               : json_error_code(&error) == json_error_numeric_overflow
                   ? refuse(reader, "a number has more than 63 bits; write such ids as texts")
                   : refuse(reader, "each line must be one JSON object");
        json_decref(line);
    }
    free(text);
    if (!good) {
        (void)fprintf(stderr, "replay: %s:%zu: not a line of a known trace: %s\n",
                      reader->options->trace_file, number,
                      reader->problem[0] != '\0' ? reader->problem : "out of memory");
    }
    return good;
}

bool trace_read(struct trace *trace, const struct options *options)
{
    struct reader reader = {.trace = trace, .options = options};
    *trace = (struct trace){.format = options->format};
    gv_prng_init(&reader.prng, options->seed);
    FILE *file = fopen(options->trace_file, "r");
    if (file == NULL) {
        (void)fprintf(stderr, "replay: cannot read %s\n", options->trace_file);
        return false;
    }
    bool good = read_lines(&reader, file);
    (void)fclose(file);
    if (good && trace->request_count == 0) {
        (void)fprintf(stderr, "replay: %s: no requests\n", options->trace_file);
        good = false;
    }
    if (good && trace->format == TRACE_CONVERSATION && has_coarse_times(trace)) {
        good = jitter(&reader);
    }
    if (good) {
        trace_sort(trace);
        set_times(&reader);
    }
    return good;
}

void trace_free(struct trace *trace)
{
    for (size_t i = 0; i < trace->request_count; i++) {
        gv_mem_free(GV_MEM_GENERAL, trace->requests[i].text);
    }
    gv_mem_free(GV_MEM_GENERAL, trace->requests);
    gv_mem_free(GV_MEM_GENERAL, trace->runs);
    *trace = (struct trace){.format = TRACE_AUTO};
}
