/* spelling.c - see spelling.h. */
#include "support/spelling.h"

#include "grapevine/base/text.h"
#include <stdio.h>
#include <stdlib.h>

#define MEMBERS_MAX 256

struct writing {
    struct gv_spelling *spelling;
    const uint8_t *at;
    const uint8_t *end;
};

struct gv_spelling gv_spelling_of(uint64_t seed)
{
    static const uint32_t percents[] = {0, 0, 2, 30, 100};
    struct gv_spelling spelling = {.reorders = seed % 2 == 1};
    gv_prng_init(&spelling.prng, seed);
    spelling.space_percent = percents[gv_prng_below(&spelling.prng, 5)];
    spelling.escape_percent = percents[gv_prng_below(&spelling.prng, 5)];
    return spelling;
}

static void put(struct gv_buf *out, const void *bytes, size_t len)
{
    GV_ASSERT(gv_buf_append(out, gv_slice_of(bytes, len)) == GV_OK);
}

static uint64_t below(struct writing *writing, uint64_t bound)
{
    return gv_prng_below(&writing->spelling->prng, bound);
}

/* Replace the white space that comes next. */
static void write_gap(struct writing *writing, struct gv_buf *out)
{
    while (writing->at < writing->end && *writing->at <= ' ') {
        writing->at += 1;
    }
    bool has_space = below(writing, 100) < writing->spelling->space_percent;
    for (uint64_t left = has_space ? 1 + below(writing, 2) : 0; left > 0; left--) {
        put(out, &"  \t\n\r"[below(writing, writing->spelling->is_one_line ? 3 : 5)], 1);
    }
}

static uint32_t read_unit(struct writing *writing)
{
    char digits[5] = "";
    memcpy(digits, writing->at + 2, 4);
    writing->at += 6;
    return (uint32_t)strtoul(digits, NULL, 16);
}

static const char letters[] = "\"\\/bfnrt";
static const char characters[] = "\"\\/\b\f\n\r\t";

static uint32_t read_character(struct writing *writing)
{
    uint32_t c = *writing->at;
    if (c == '\\' && writing->at[1] == 'u') {
        c = read_unit(writing);
        return c >> 10 == 0x36 ? 0x10000 + ((c & 0x3ff) << 10) + (read_unit(writing) & 0x3ff) : c;
    }
    if (c == '\\') {
        writing->at += 2;
        return (uint8_t)characters[strchr(letters, writing->at[-1]) - letters];
    }
    int more = c < 0x80 ? 0 : c < 0xe0 ? 1 : c < 0xf0 ? 2 : 3;
    c &= more == 0 ? 0x7fu : 0x3fu >> more;
    for (writing->at += 1; more > 0; more--) {
        c = c << 6 | (*writing->at++ & 0x3fu);
    }
    return c;
}

static void write_unit(struct writing *writing, uint32_t unit, struct gv_buf *out)
{
    char text[16];
    put(out, text,
        (size_t)snprintf(text, sizeof text, below(writing, 2) ? "\\u%04x" : "\\u%04X", unit));
}

static void write_string(struct writing *writing, struct gv_buf *out)
{
    put(out, writing->at++, 1);
    while (*writing->at != '"') {
        uint32_t c = read_character(writing);
        bool is_chosen = below(writing, 100) < writing->spelling->escape_percent;
        const char *known = c > 0 && c < 0x80 ? strchr(characters, (int)c) : NULL;
        uint8_t bytes[4];
        if (!is_chosen && c >= ' ' && c != '"' && c != '\\') {
            put(out, bytes, gv_text_encode(c, bytes));
        } else if (known != NULL && (!is_chosen || below(writing, 2) == 0)) {
            put(out, (char[]){'\\', letters[known - characters]}, 2);
        } else if (c < 0x10000) {
            write_unit(writing, c, out);
        } else {
            write_unit(writing, 0xd800 + ((c - 0x10000) >> 10), out);
            write_unit(writing, 0xdc00 + (c & 0x3ff), out);
        }
    }
    put(out, writing->at++, 1);
}

static void write_value(struct writing *writing, struct gv_buf *out);

/* The members are written apart, and then joined in any order. */
static void write_object(struct writing *writing, struct gv_buf *out)
{
    struct gv_buf members;
    size_t ends[MEMBERS_MAX + 1] = {0};
    size_t order[MEMBERS_MAX] = {0};
    size_t count = 0;
    gv_buf_init(&members, GV_MEM_GENERAL, SIZE_MAX / 2);
    put(out, writing->at++, 1);
    for (write_gap(writing, out); *writing->at != '}'; ends[++count] = members.len) {
        GV_ASSERT(count < MEMBERS_MAX);
        writing->at += count > 0 ? 1 : 0; /* the comma */
        write_value(writing, &members);
        put(&members, writing->at++, 1);
        write_value(writing, &members);
        size_t place = writing->spelling->reorders ? below(writing, count + 1) : count;
        order[count] = order[place];
        order[place] = count;
    }
    for (size_t i = 0; i < count; i++) {
        put(out, ",", i > 0 ? 1 : 0);
        put(out, gv_buf_slice(&members).data + ends[order[i]], ends[order[i] + 1] - ends[order[i]]);
    }
    put(out, writing->at++, 1);
    gv_buf_deinit(&members);
}

static void write_value(struct writing *writing, struct gv_buf *out)
{
    write_gap(writing, out);
    GV_ASSERT(writing->at < writing->end);
    if (*writing->at == '{') {
        write_object(writing, out);
    } else if (*writing->at == '"') {
        write_string(writing, out);
    } else if (*writing->at == '[') {
        do {
            put(out, writing->at++, 1);
            write_value(writing, out); /* in an empty array, this writes only white space */
        } while (*writing->at == ',');
        put(out, writing->at++, 1);
    } else {
        while (writing->at < writing->end && strchr(",]} \t\r\n", *writing->at) == NULL) {
            put(out, writing->at++, 1);
        }
    }
    write_gap(writing, out);
}

void gv_spelling_write(struct gv_spelling *spelling, struct gv_slice json, struct gv_buf *out)
{
    struct writing writing = {spelling, json.data, json.data + json.len};
    write_value(&writing, out);
    GV_ASSERT(writing.at == writing.end);
}

void gv_spelling_write_stream(struct gv_spelling *spelling, struct gv_slice stream,
                              struct gv_buf *out)
{
    spelling->is_one_line = true;
    while (stream.len > 0) {
        struct gv_slice line = gv_text_take_line(&stream);
        size_t from = gv_slice_starts_with(line, "data: ") ? strlen("data: ") : 0;
        bool is_json = from < line.len && line.data[from] == '{';
        put(out, line.data, is_json ? from : line.len);
        if (is_json) {
            gv_spelling_write(spelling, gv_slice_of(line.data + from, line.len - from), out);
        }
        put(out, "\n", 1);
    }
}
