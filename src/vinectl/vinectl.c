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

void scratch_clear(void)
{
    if (scratch->has_failed) {
        print_error("out of memory");
        exit(OUTCOME_DEGRADED);
    }
    gv_report_memory_clear(scratch);
}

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
