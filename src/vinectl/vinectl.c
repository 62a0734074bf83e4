/*
 * vinectl.c - what all commands use; see vinectl.h.
 */
#include "vinectl/vinectl.h"

#include "grapevine/config/key_file.h"
#include "vinectl/visible.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

static struct gv_report_memory scratch_memory;
struct gv_report_memory *const scratch = &scratch_memory;

static size_t json_format = JSON_INDENT(2);

void print_json_in_one_line(void)
{
    json_format = JSON_COMPACT;
}

void print_json(json_t *json)
{
    char *text = json_dumps(json, json_format);
    char *shown = visible_text(text == NULL ? "null" : text, GV_ENCODING_LINES);
    puts(shown);
    free(shown);
    free(text);
    json_decref(json);
}

const char *text_of(const json_t *json, const char *name)
{
    return gv_json_text(json, name);
}

const json_t *item_with(const json_t *json, const char *list, const char *member, const char *text)
{
    return gv_json_find(json_object_get(json, list), member, text);
}

uint64_t number_of(const json_t *json, const char *name)
{
    const json_t *value = json_object_get(json, name);
    return json_is_integer(value) && json_integer_value(value) > 0
               ? (uint64_t)json_integer_value(value)
               : 0;
}

bool flag_of(const json_t *json, const char *name)
{
    return json_is_true(json_object_get(json, name));
}

void sort_items(json_t *items, int (*compare)(const void *a, const void *b))
{
    size_t count = json_array_size(items);
    json_t **sorted = new_array(count, sizeof *sorted);
    for (size_t i = 0; i < count; i++) {
        sorted[i] = json_incref(json_array_get(items, i));
    }
    qsort(sorted, count, sizeof *sorted, compare);
    for (size_t i = 0; i < count; i++) {
        json_array_set_new(items, i, sorted[i]);
    }
    free(sorted);
}

int compare_members(const void *a, const void *b, const char *name)
{
    uint64_t first = number_of(*(json_t *const *)a, name);
    uint64_t second = number_of(*(json_t *const *)b, name);
    return (first > second) - (first < second);
}

void *new_array(size_t count, size_t size)
{
    void *memory = calloc(count + 1, size);
    if (memory == NULL) {
        fputs("vinectl: out of memory\n", stderr);
        exit(OUTCOME_DEGRADED);
    }
    return memory;
}

void pause_ms(unsigned ms)
{
    const struct timespec pause = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000L};
    nanosleep(&pause, NULL);
}

char *read_key(const char *path)
{
    struct gv_key_file file;
    char why[GV_KEY_WHY_BYTES];
    if (!gv_key_file_open(path, &file, why)) {
        print_error("%s %s", path, why);
        return NULL;
    }
    const char *key = gv_key_file_next(&file);
    char *copy = NULL;
    if (key == NULL) {
        print_error("%s holds no key", path);
    } else if (!gv_key_is_usable(gv_slice_text(key), why)) {
        print_error("%s:%u: %s", path, (unsigned)file.line, why);
    } else {
        copy = strdup(key);
    }
    gv_key_file_close(&file);
    return copy;
}
