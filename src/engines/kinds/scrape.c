/* scrape.c - see scrape.h. */
#include "engines/kinds/scrape.h"

#include "grapevine/base/text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VALUE_MAX   1e18
#define START_MAX_S 1e12 /* more seconds would not fit as milliseconds */
#define RANK_MAX    65535

static bool read_number(struct gv_slice slice, double *value)
{
    char text[40];
    if (slice.len == 0 || !gv_slice_copy_text(slice, text, sizeof text)) {
        return false;
    }
    char *end = NULL;
    double number = strtod(text, &end);
    if (end == text || !(number >= 0 && number <= VALUE_MAX)) { /* written so that NaN fails */
        return false;
    }
    *value = number;
    return true;
}

/* Labels end at the first closing brace outside of quotes. */
static size_t find_labels_end(struct gv_slice line, size_t from)
{
    bool is_quoted = false;
    for (size_t i = from; i < line.len; i++) {
        if (is_quoted && line.data[i] == '\\') {
            i += 1;
        } else if (line.data[i] == '"') {
            is_quoted = !is_quoted;
        } else if (!is_quoted && line.data[i] == '}') {
            return i;
        }
    }
    return line.len;
}

static bool read_line(struct gv_slice line, struct gv_scrape_sample *sample)
{
    size_t at = 0;
    while (at < line.len && line.data[at] != '{' && line.data[at] != ' ') {
        at += 1;
    }
    if (at == 0 || at == line.len || line.data[0] == '#') {
        return false;
    }
    sample->name = gv_slice_of(line.data, at);
    sample->labels = gv_slice_of(line.data, 0);
    if (line.data[at] == '{') {
        size_t end = find_labels_end(line, at + 1);
        if (end == line.len) {
            return false;
        }
        sample->labels = gv_slice_of(line.data + at + 1, end - at - 1);
        at = end + 1;
    }
    struct gv_slice rest = gv_slice_trim(gv_slice_of(line.data + at, line.len - at));
    const uint8_t *blank = rest.len == 0 ? NULL : memchr(rest.data, ' ', rest.len);
    rest.len = blank == NULL ? rest.len : (size_t)(blank - rest.data); /* a timestamp may follow */
    return read_number(rest, &sample->value);
}

bool gv_scrape_next(struct gv_slice *text, struct gv_scrape_sample *sample)
{
    while (text->len > 0) {
        if (read_line(gv_text_take_line(text), sample)) {
            return true;
        }
    }
    return false;
}

bool gv_scrape_has_label(const struct gv_scrape_sample *sample, const char *label)
{
    struct gv_slice labels = sample->labels;
    for (size_t i = 0; i < labels.len; i++) {
        bool is_start = i == 0 || labels.data[i - 1] == ',' || labels.data[i - 1] == ' ';
        if (is_start && gv_slice_starts_with(gv_slice_of(labels.data + i, labels.len - i), label)) {
            return true;
        }
    }
    return false;
}

bool gv_scrape_text(const struct gv_scrape_sample *sample, const char *name, struct gv_slice *text)
{
    struct gv_slice labels = sample->labels;
    size_t name_len = strlen(name);
    for (size_t i = 0; i + name_len + 2 < labels.len; i++) {
        bool is_start = i == 0 || labels.data[i - 1] == ',' || labels.data[i - 1] == ' ';
        if (!is_start || memcmp(labels.data + i, name, name_len) != 0 ||
            memcmp(labels.data + i + name_len, "=\"", 2) != 0) {
            continue;
        }
        const uint8_t *from = labels.data + i + name_len + 2;
        size_t left = labels.len - i - name_len - 2;
        const uint8_t *end = left == 0 ? NULL : memchr(from, '"', left);
        *text = gv_slice_of(from, end != NULL ? (size_t)(end - from) : 0);
        return end != NULL;
    }
    return false;
}

bool gv_scrape_label(const struct gv_scrape_sample *sample, const char *name, double *value)
{
    struct gv_slice text;
    return gv_scrape_text(sample, name, &text) && read_number(text, value);
}

/* ---- what tells restarts ---- */

static void set_start(struct gv_engine_run *run, double seconds)
{
    if (seconds > 0 && seconds <= START_MAX_S) {
        snprintf(run->id, sizeof run->id, "%.3f", seconds);
        run->started_wall_ms = (uint64_t)(seconds * 1000);
    }
}

bool gv_scrape_run(struct gv_slice text, const char *prompt_tokens, struct gv_engine_run *run)
{
    bool has_start = false;
    double sum = 0;
    struct gv_scrape_sample sample;
    while (gv_scrape_next(&text, &sample)) {
        if (gv_slice_is(sample.name, "process_start_time_seconds")) {
            set_start(run, sample.value);
            has_start = run->id[0] != '\0';
        } else if (prompt_tokens != NULL && gv_slice_is(sample.name, prompt_tokens)) {
            sum += sample.value;
            run->has_prompt_tokens = true;
        }
    }
    if (run->has_prompt_tokens) {
        run->prompt_tokens = sum;
    }
    return has_start || run->has_prompt_tokens;
}

/* ---- load ---- */

/* The load of `rank`, added when it is new. Of an engine with too many ranks only the sums are
 * used, so the last load takes the rest. */
static struct gv_engine_load *get_load(struct gv_engine_load *loads, uint32_t *count, uint32_t rank)
{
    uint32_t usual = *count > 0 ? rank - loads[0].rank : 0;
    if (usual < *count && loads[usual].rank == rank) {
        return &loads[usual];
    }
    for (uint32_t i = 0; i < *count; i++) {
        if (loads[i].rank == rank) {
            return &loads[i];
        }
    }
    if (*count == GV_ENGINE_RANKS_MAX) {
        return &loads[*count - 1];
    }
    loads[*count] = (struct gv_engine_load){.rank = rank};
    return &loads[(*count)++];
}

static uint32_t add_capped(uint32_t sum, double value)
{
    double total = (double)sum + value;
    return total < (double)UINT32_MAX ? (uint32_t)total : UINT32_MAX;
}

static uint64_t add_tokens(uint64_t sum, double value)
{
    return (double)sum + value < VALUE_MAX ? sum + (uint64_t)value : (uint64_t)VALUE_MAX;
}

static void add_value(struct gv_engine_load *load, enum gv_scrape_measure measure, double value)
{
    switch (measure) {
    case GV_SCRAPE_RUNNING:
        load->running = add_capped(load->running, value);
        break;
    case GV_SCRAPE_WAITING:
        load->waiting = add_capped(load->waiting, value);
        break;
    case GV_SCRAPE_DEFERRED:
        load->deferred = add_capped(load->deferred, value);
        break;
    case GV_SCRAPE_USAGE:
        load->has_usage = true;
        load->usage = value < 1 ? value : 1;
        break;
    case GV_SCRAPE_PROMPT:
        load->prompt_tokens = add_tokens(load->prompt_tokens, value);
        break;
    case GV_SCRAPE_GENERATED:
        load->generated_tokens = add_tokens(load->generated_tokens, value);
        break;
    case GV_SCRAPE_QUERIED:
        load->queried_tokens = add_tokens(load->queried_tokens, value);
        break;
    case GV_SCRAPE_STORE:
        load->has_store |= value > 0;
        break;
    case GV_SCRAPE_CACHED:
        load->cached_tokens = add_tokens(load->cached_tokens, value);
        break;
    }
}

static bool is_of(const struct gv_scrape_sample *sample, const struct gv_scrape_gauge *gauge)
{
    size_t len = strcspn(gauge->name, " ");
    return sample->name.len == len && memcmp(sample->name.data, gauge->name, len) == 0 &&
           (gauge->name[len] == '\0' || gv_scrape_has_label(sample, gauge->name + len + 1));
}

uint32_t gv_scrape_loads(struct gv_slice text, const struct gv_scrape_gauge *gauges,
                         const char *rank_label, struct gv_engine_load *loads)
{
    uint32_t count = 0;
    struct gv_scrape_sample sample;
    while (gv_scrape_next(&text, &sample)) {
        const struct gv_scrape_gauge *gauge = gauges;
        while (gauge->name != NULL && !is_of(&sample, gauge)) {
            gauge += 1;
        }
        if (gauge->name == NULL) {
            continue;
        }
        double rank = 0;
        (void)gv_scrape_label(&sample, rank_label, &rank);
        struct gv_engine_load *load =
            rank <= RANK_MAX ? get_load(loads, &count, (uint32_t)rank) : NULL;
        if (load != NULL) {
            add_value(load, gauge->measure, sample.value);
        }
    }
    return count;
}
