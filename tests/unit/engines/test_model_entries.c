/* test_model_entries.c - what is kept of the answers to /v1/models, and how much. */
#include "engines/model_entries.h"
#include "support/suite.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void read_text(struct gv_model_entries *entries, const char *text)
{
    gv_model_entries_read(entries, gv_slice_text(text));
}

static void the_last_answer_counts_for_each_model(void)
{
    struct gv_model_entries entries;
    gv_model_entries_init(&entries);
    read_text(&entries,
              "{\"data\":[{\"id\":\"a\",\"created\":1},{\"id\":\"b/c\",\"root\":\"r\"}]}");
    read_text(&entries, "{\"data\":[{\"id\":\"a\",\"created\":2},{\"created\":3},7]}");
    read_text(&entries, "no JSON");
    CU_ASSERT_STRING_EQUAL(gv_model_entries_find(&entries, "a"), "{\"id\":\"a\",\"created\":2}");
    CU_ASSERT_STRING_EQUAL(gv_model_entries_find(&entries, "b/c"),
                           "{\"id\":\"b/c\",\"root\":\"r\"}");
    CU_ASSERT_PTR_NULL(gv_model_entries_find(&entries, "c"));
    gv_model_entries_deinit(&entries);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REGISTRY), 0);
}

/* Read {"id":"a","x":"..."} of `bytes` bytes. */
static void read_long(struct gv_model_entries *entries, size_t bytes)
{
    static const char begin[] = "{\"data\":[{\"id\":\"a\",\"x\":\"";
    static const char end[] = "\"}]}";
    size_t frame = strlen("{\"id\":\"a\",\"x\":\"\"}");
    char *text = calloc(1, bytes + sizeof begin + sizeof end);
    CU_ASSERT_PTR_NOT_NULL_FATAL(text);
    memcpy(text, begin, sizeof begin);
    memset(text + sizeof begin - 1, 'x', bytes - frame);
    memcpy(text + sizeof begin - 1 + bytes - frame, end, sizeof end);
    read_text(entries, text);
    free(text);
}

static void an_entry_that_is_too_long_is_not_kept(void)
{
    struct gv_model_entries entries;
    gv_model_entries_init(&entries);
    read_long(&entries, GV_MODEL_ENTRY_BYTES_MAX - 1);
    const char *kept = gv_model_entries_find(&entries, "a");
    CU_ASSERT_PTR_NOT_NULL_FATAL(kept);
    CU_ASSERT_EQUAL(strlen(kept), GV_MODEL_ENTRY_BYTES_MAX - 1);
    read_long(&entries, GV_MODEL_ENTRY_BYTES_MAX);
    CU_ASSERT_PTR_NULL(gv_model_entries_find(&entries, "a"));
    gv_model_entries_deinit(&entries);
}

static void one_model_too_many_drops_the_others(void)
{
    struct gv_model_entries entries;
    char text[80];
    gv_model_entries_init(&entries);
    for (int i = 0; i < GV_MODEL_ENTRIES_MAX; i++) {
        snprintf(text, sizeof text, "{\"data\":[{\"id\":\"m%d\"}]}", i);
        read_text(&entries, text);
    }
    read_text(&entries, "{\"data\":[{\"id\":\"m7\"}]}"); /* known: it takes no more room */
    CU_ASSERT_PTR_NOT_NULL(gv_model_entries_find(&entries, "m0"));
    read_text(&entries, "{\"data\":[{\"id\":\"new\"}]}");
    CU_ASSERT_PTR_NULL(gv_model_entries_find(&entries, "m0"));
    CU_ASSERT_PTR_NOT_NULL(gv_model_entries_find(&entries, "new"));
    gv_model_entries_deinit(&entries);
}

GV_SUITE("engines/model_entries", GV_CASE(the_last_answer_counts_for_each_model),
         GV_CASE(an_entry_that_is_too_long_is_not_kept),
         GV_CASE(one_model_too_many_drops_the_others))
