/* json_check.c - see json_check.h. */
#include "json_check.h"

#include "grapevine/api/member_walk.h"
#include "grapevine/http/splice.h"
#include "json_oracle.h"
#include <inttypes.h>
#include <stdio.h>

#define TEXT_BYTES_MAX 65536

static const struct gv_walk_place places[] = {{GV_SLICE("id"), 0},
                                              {GV_SLICE("usage"), 1},
                                              {GV_SLICE("usage.id"), 2},
                                              {GV_SLICE("usage.a.a"), 3},
                                              {GV_SLICE("error.usage"), 4},
                                              {GV_SLICE("a"), 5},
                                              {.meaning = 0}};
static const struct gv_escape_words words = {
    {GV_SLICE("usage"), GV_SLICE("error"), GV_SLICE("reason")}};

/* The values of simdjson that are still to be met. */
struct cursor {
    const struct gv_oracle_value *at;
    const struct gv_oracle_value *end;
};

static struct gv_slice name_of(const struct gv_oracle_value *value)
{
    return value->name != NULL ? gv_slice_of(value->name, value->name_len) : gv_slice_text("");
}

static struct gv_slice text_of(const struct gv_oracle_value *value)
{
    return gv_slice_of(value->text, value->text_len);
}

static bool has_nul(struct gv_slice text)
{
    return text.len > 0 && memchr(text.data, 0, text.len) != NULL;
}

/* ---- the scanner for buffers ---- */

static void check_string(struct gv_slice raw, struct gv_slice wanted)
{
    static uint8_t decoded[TEXT_BYTES_MAX];
    GV_ASSERT(has_nul(wanted) || /* it stays escaped */
              gv_slice_equal(gv_slice_of(decoded, gv_escape_decode(raw, decoded)), wanted));
    GV_ASSERT(gv_escape_equals(raw, "usage") == gv_slice_is(wanted, "usage"));
    GV_ASSERT(gv_escape_starts_with(raw, "us") == gv_slice_starts_with(wanted, "us"));
    for (size_t i = 0; i < 3; i++) {
        const char *part = (const char *const[]){
            "sage", "nid", "61"}[i]; /* the last two may begin inside an escape */
        GV_ASSERT((gv_escape_find(raw, part) != NULL) ==
                  (gv_slice_find(wanted, gv_slice_text(part)) != NULL));
    }
}

static void check_value(void *owner, struct gv_slice name, struct gv_slice raw, uint32_t depth)
{
    struct cursor *cursor = owner;
    GV_ASSERT(cursor->at < cursor->end);
    const struct gv_oracle_value *value = cursor->at++;
    uint64_t number;
    GV_ASSERT(value->depth == depth && (value->name == NULL) == (name.data == NULL));
    check_string(name, name_of(value));
    if (value->kind == '0') {
        GV_ASSERT(gv_slice_is(raw, "-0") ||
                  (gv_slice_to_u64(raw, &number) && number == value->number));
    } else if (value->kind == '-') {
        GV_ASSERT(strchr("-0123456789", raw.data[0]) != NULL);
    } else {
        GV_ASSERT(raw.data[0] == (uint8_t)value->kind);
    }
    if (value->kind == '"') {
        check_string(gv_slice_of(raw.data + 1, raw.len - 2), text_of(value));
    }
}

/* The same by the functions that take one member or item at a time. */
static void descend(struct cursor *cursor, struct gv_slice name, struct gv_slice raw,
                    uint32_t depth)
{
    const struct gv_oracle_value *first = cursor->at;
    struct gv_slice rest = raw;
    struct gv_slice inner;
    struct gv_slice id = {NULL, 0};
    check_value(cursor, name, raw, depth);
    name = gv_slice_of(NULL, 0);
    while (first->kind == '{' ? gv_splice_next_member(&rest, &name, &inner)
                              : first->kind == '[' && gv_splice_next(&rest, &inner)) {
        id = gv_slice_is(name_of(cursor->at), "id") ? inner : id;
        descend(cursor, name, inner, depth + 1);
    }
    GV_ASSERT(gv_splice_find(raw, "id", &inner) ? inner.data == id.data : id.data == NULL);
    GV_ASSERT(gv_splice_is_empty(raw) == (strchr("{[\"", first->kind) != NULL &&
                                          first->text_len == 0 && cursor->at == first + 1));
}

static bool ends_with(struct gv_slice text, struct gv_slice word)
{
    return text.len >= word.len &&
           memcmp(text.data + text.len - word.len, word.data, word.len) == 0;
}

static bool has_word(struct cursor cursor)
{
    for (; cursor.at < cursor.end; cursor.at++) {
        for (const struct gv_slice *word = words.items; word->len > 0; word++) {
            if (ends_with(text_of(cursor.at), *word) ||
                (cursor.at->kind != 'n' && ends_with(name_of(cursor.at), *word))) {
                return true;
            }
        }
    }
    return false;
}

/* ---- the scanner for streams ---- */

static void note(struct gv_buf *trace, enum gv_walk_find_kind kind, uint32_t meaning,
                 struct gv_slice text)
{
    GV_ASSERT(gv_buf_append_format(trace, "\n%d %u ", kind, meaning) == GV_OK);
    GV_ASSERT(gv_buf_append(trace, text) == GV_OK);
}

static void walk_in_steps(struct gv_slice text, size_t step, struct gv_buf *trace)
{
    static uint8_t room[TEXT_BYTES_MAX];
    struct gv_member_walk walk = {.state = 0};
    struct gv_walk_find find;
    for (size_t at = 0; at < text.len; at += step) {
        struct gv_slice bytes =
            gv_slice_of(text.data + at, step < text.len - at ? step : text.len - at);
        while (gv_member_walk_next(&walk, places, &bytes, &find)) {
            struct gv_slice value = gv_member_walk_collect(&find, room, sizeof room);
            uint64_t number;
            GV_ASSERT(find.kind != GV_WALK_NUMBER || !find.is_last || value.len > 9 ||
                      (gv_slice_to_u64(value, &number) && number == find.number));
            if (find.is_last || (find.kind != GV_WALK_NUMBER && find.kind != GV_WALK_STRING)) {
                note(trace, find.kind, find.meaning, value);
            }
        }
    }
}

/* Note what the walk must find in the value at `cursor`, whose path is `path`. */
static void expect_walk(struct cursor *cursor, const char *path, bool is_reached,
                        struct gv_buf *trace)
{
    const struct gv_oracle_value *value = cursor->at++;
    bool leads_on = value->depth == 0;
    for (const struct gv_walk_place *place = places; place->path.len > 0 && is_reached; place++) {
        char digits[24];
        snprintf(digits, sizeof digits, "%" PRIu64, value->number);
        leads_on |= gv_slice_starts_with(place->path, path) &&
                    (path[0] == '\0' || place->path.data[strlen(path)] == '.');
        if (value->name == NULL || !gv_slice_is(place->path, path)) {
            continue;
        }
        if (value->kind == '"' || value->kind == '0') {
            note(trace, value->kind == '"' ? GV_WALK_STRING : GV_WALK_NUMBER, place->meaning,
                 value->kind == '"' ? text_of(value) : gv_slice_text(digits));
        } else if (value->kind == '{' || value->kind == 't') {
            note(trace, GV_WALK_SET, place->meaning, gv_slice_text(""));
        }
    }
    bool is_open = is_reached && leads_on && value->depth < GV_WALK_LEVELS;
    while (cursor->at < cursor->end && cursor->at->depth > value->depth) {
        struct gv_slice name = name_of(cursor->at);
        char inner[GV_WALK_PLACE_BYTES];
        bool is_word = name.len > 0 && !has_nul(name) && memchr(name.data, '.', name.len) == NULL;
        int len =
            snprintf(inner, sizeof inner, "%s%s%.*s", path, path[0] != '\0' && is_word ? "." : "",
                     (int)name.len, is_word ? cursor->at->name : "");
        expect_walk(cursor, inner,
                    is_open && (value->kind == '[' || is_word) && len < (int)sizeof inner, trace);
    }
    if (value->depth == 0 ? value->kind == '{' || value->kind == '['
                          : is_open && value->kind == '{' && value->name == NULL) {
        note(trace, value->depth == 0 ? GV_WALK_TEXT_END : GV_WALK_ITEM_END, 0, gv_slice_text(""));
    }
}

/* Does the walk promise to agree with simdjson? It reads only texts in brackets, takes the digits
 * before a fraction for a count, and leaves a NUL escaped. */
static bool is_comparable(struct gv_slice text, struct cursor cursor)
{
    bool is_plain = (cursor.at->kind == '{' || cursor.at->kind == '[') &&
                    gv_slice_find(text, gv_slice_text("-0")) == NULL;
    for (; cursor.at < cursor.end && is_plain; cursor.at++) {
        bool may_be_placed = gv_slice_is(name_of(cursor.at), "id") ||
                             gv_slice_is(name_of(cursor.at), "a") ||
                             gv_slice_is(name_of(cursor.at), "usage");
        is_plain = !may_be_placed || (cursor.at->kind != '-' && !has_nul(text_of(cursor.at)));
    }
    return is_plain;
}

/* Whatever the text is, the walk must not depend on where the reads end. */
static void check_walk(struct gv_slice text, const struct cursor *oracle)
{
    const size_t steps[] = {text.len, 1, 2 + text.data[text.len / 2] % 13u};
    struct gv_buf wanted;
    struct gv_buf got;
    gv_buf_init(&wanted, GV_MEM_GENERAL, SIZE_MAX / 2);
    gv_buf_init(&got, GV_MEM_GENERAL, SIZE_MAX / 2);
    if (oracle != NULL && is_comparable(text, *oracle)) {
        struct cursor cursor = *oracle;
        expect_walk(&cursor, "", true, &wanted);
    } else {
        walk_in_steps(text, text.len, &wanted);
    }
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        gv_buf_clear(&got);
        walk_in_steps(text, steps[i], &got);
        GV_ASSERT(gv_slice_equal(gv_buf_slice(&wanted), gv_buf_slice(&got)));
    }
    gv_buf_deinit(&wanted);
    gv_buf_deinit(&got);
}

/* ---- both ---- */

/* Might simdjson refuse a number for its size? That needs many digits, or three in an exponent. */
static bool has_large_number(struct gv_slice text)
{
    size_t digits = 0;
    size_t most = 18;
    for (size_t i = 0; i < text.len && digits <= most; i++) {
        bool is_digit = text.data[i] >= '0' && text.data[i] <= '9';
        digits = is_digit ? digits + 1 : 0;
        most = is_digit ? most : strchr("eE+-", text.data[i]) != NULL ? 2 : 18;
    }
    return digits > most;
}

bool gv_json_check(struct gv_slice text)
{
    struct cursor oracle = {NULL, NULL};
    size_t count = 0;
    if (text.len == 0 || text.len > TEXT_BYTES_MAX ||
        text.data[0] == 0xef) { /* simdjson may skip a byte-order mark */
        return false;
    }
    enum gv_oracle_result result = gv_oracle_parse(text.data, text.len, &oracle.at, &count);
    bool may_have = gv_escape_may_have(text, &words);
    bool is_valid = gv_splice_error(text) == SIZE_MAX;
    if (result != GV_ORACLE_VALID) {
        bool has_surrogate = gv_slice_find(text, gv_slice_text("\\ud")) != NULL ||
                             gv_slice_find(text, gv_slice_text("\\uD")) != NULL;
        GV_ASSERT(!is_valid || result == GV_ORACLE_OTHER ||
                  (result == GV_ORACLE_BAD_NUMBER && has_large_number(text)) ||
                  (result == GV_ORACLE_BAD_STRING && has_surrogate));
        check_walk(text, NULL);
        return false;
    }
    oracle.end = oracle.at + count;
    struct cursor visited = oracle;
    struct cursor descended = oracle;
    GV_ASSERT(gv_splice_visit(text, check_value, &visited) == SIZE_MAX && visited.at == oracle.end);
    descend(&descended, gv_slice_of(NULL, 0), gv_splice_trim(text), 0);
    GV_ASSERT(descended.at == oracle.end && (may_have || !has_word(oracle)));
    check_walk(text, &oracle);
    return true;
}
