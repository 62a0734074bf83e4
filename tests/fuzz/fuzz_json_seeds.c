/*
 * fuzz_json_seeds.c - as fuzz_json.c, but the input only seeds a generator, so that a replay of the
 * corpus covers many texts. Each is checked in a random spelling, and then with damage.
 */
#include "driver.h"
#include "grapevine/base/map.h"
#include "json_check.h"
#include "support/spelling.h"
#include <stdlib.h>

#define TEXT_COUNT      10000
#define PICK(prng, all) ((all)[gv_prng_below(prng, sizeof(all) / sizeof((all)[0]))])

static void put(struct gv_buf *out, const char *text)
{
    GV_ASSERT(gv_buf_append_text(out, text) == GV_OK);
}

/* Names are often those of json_check.c, or nearly so. */
static void put_string(struct gv_prng *prng, struct gv_buf *out)
{
    static const char *const pieces[] = {
        "id",
        "id",
        "a",
        "a",
        "usage",
        "usage",
        "usage",
        "error",
        "reason",
        "",
        ".",
        "usage.id",
        "\\\\",
        "\\\"",
        "\\n",
        "\\u0000",
        "/",
        "}",
        "[",
        ",",
        ":null",
        "\\\\u0061",
        "é",
        "\\ud83c\\udf47",
        "a text that is longer than a step of the search and than any path at all"};
    put(out, "\"");
    do {
        put(out, PICK(prng, pieces));
    } while (gv_prng_below(prng, 5) == 0);
    put(out, "\"");
}

static void put_value(struct gv_prng *prng, uint32_t depth, struct gv_buf *out)
{
    static const char *const scalars[] = {"null", "null",   "true",         "false", "0",
                                          "7",    "123456", "123456789012", "-3",    "1.5e+3"};
    uint64_t kind = depth == 0 ? gv_prng_below(prng, 4) : depth > 10 ? 4 : gv_prng_below(prng, 8);
    if (kind >= 4) {
        if (kind < 6) {
            put_string(prng, out);
        } else {
            put(out, PICK(prng, scalars));
        }
        return;
    }
    put(out, kind == 0 ? "[" : "{");
    for (uint64_t left = gv_prng_below(prng, depth < 2 ? 7 : 4); left > 0; left--) {
        if (kind > 0) {
            put_string(prng, out);
            put(out, ":");
        }
        put_value(prng, depth + 1, out);
        put(out, left > 1 ? "," : "");
    }
    put(out, kind == 0 ? "]" : "}");
}

/* The text is in memory of its exact size, so that ASan detects a read beyond its end. */
static bool check(struct gv_slice text)
{
    uint8_t *exact = malloc(text.len + (text.len == 0));
    GV_ASSERT(exact != NULL);
    if (text.data != NULL) {
        memcpy(exact, text.data, text.len);
    }
    bool is_valid = gv_json_check(gv_slice_of(exact, text.len));
    free(exact);
    return is_valid;
}

static void damage(struct gv_prng *prng, struct gv_buf *text)
{
    static const char bytes[] = "\"\\{}[],: \n0u-.e\x01";
    size_t at = gv_prng_below(prng, text->len);
    uint64_t kind = gv_prng_below(prng, 8);
    if (kind == 0) {
        text->len = at + 1;
    } else if (kind < 4 && text->len > 1) {
        memmove(text->data + at, text->data + at + 1, --text->len - at);
    } else {
        text->data[at] = (uint8_t)PICK(prng, bytes);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint64_t key[2] = {1, 2};
    uint64_t first = gv_siphash(key, gv_slice_of(data, size));
    for (uint64_t i = 0; i < TEXT_COUNT; i++) {
        struct gv_spelling spelling = gv_spelling_of(first + i);
        struct gv_buf plain;
        struct gv_buf spelt;
        gv_buf_init(&plain, GV_MEM_GENERAL, SIZE_MAX / 2);
        gv_buf_init(&spelt, GV_MEM_GENERAL, SIZE_MAX / 2);
        put_value(&spelling.prng, 0, &plain);
        gv_spelling_write(&spelling, gv_buf_slice(&plain), &spelt);
        GV_ASSERT(check(gv_buf_slice(&spelt)) || spelt.len > UINT16_MAX);
        for (int round = 0; round < 2; round++) {
            damage(&spelling.prng, &spelt);
            (void)check(gv_buf_slice(&spelt));
        }
        gv_buf_deinit(&plain);
        gv_buf_deinit(&spelt);
    }
    return 0;
}
