/* escape.c - see escape.h. */
#include "grapevine/http/escape.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/text.h"
#include "http/parser/token.h"

#define UNIT_BYTES 6  /* of \uXXXX */
#define NO_UNIT    -1 /* not a valid \uXXXX */

#define TEXT_BYTES 256 /* of a string, searched at a time */
#define STEP_BYTES 66  /* what one step of has_word_end() reads */

enum escape_kind {
    ESCAPE_CHARACTER = 0,
    ESCAPE_HALF,   /* half of a surrogate pair, which is no character */
    ESCAPE_UNKNOWN /* not an escape of JSON */
};

/* An escape that was read from raw text. */
struct escape {
    enum escape_kind kind;
    uint32_t point; /* the character, or the half of a pair */
    size_t raw_len; /* of the escape in the raw text */
};

/* The values of hexadecimal digits, plus 1; 0 for other characters. A table, because the digits of
 * a long text are random, and a branch on each would be mispredicted. */
static const uint8_t digit_values[256] = {
    ['0'] = 1,  ['1'] = 2,  ['2'] = 3,  ['3'] = 4,  ['4'] = 5,  ['5'] = 6,  ['6'] = 7,  ['7'] = 8,
    ['8'] = 9,  ['9'] = 10, ['a'] = 11, ['b'] = 12, ['c'] = 13, ['d'] = 14, ['e'] = 15, ['f'] = 16,
    ['A'] = 11, ['B'] = 12, ['C'] = 13, ['D'] = 14, ['E'] = 15, ['F'] = 16};

/* The UTF-16 code unit of the escape \uXXXX at `at`, or NO_UNIT. */
static int32_t unit_at(const uint8_t *at, size_t left)
{
    if (left < UNIT_BYTES || at[0] != '\\' || at[1] != 'u') {
        return NO_UNIT;
    }
    uint32_t first = digit_values[at[2]];
    uint32_t second = digit_values[at[3]];
    uint32_t third = digit_values[at[4]];
    uint32_t fourth = digit_values[at[5]];
    if (first == 0 || second == 0 || third == 0 || fourth == 0) {
        return NO_UNIT;
    }
    return (int32_t)((first - 1) << 12 | (second - 1) << 8 | (third - 1) << 4 | (fourth - 1));
}

/* Read \uXXXX, and the second half of a surrogate pair behind it. */
static struct escape read_unit(const uint8_t *at, size_t left, int32_t unit)
{
    struct escape escape = {ESCAPE_CHARACTER, (uint32_t)unit, UNIT_BYTES};
    if (unit < 0xd800 || unit > 0xdfff) {
        return escape;
    }
    int32_t low = unit_at(at + UNIT_BYTES, left - UNIT_BYTES);
    if (unit >= 0xdc00 || low < 0xdc00 || low > 0xdfff) {
        escape.kind = ESCAPE_HALF;
        return escape;
    }
    escape.point = 0x10000 + ((uint32_t)(unit - 0xd800) << 10) + (uint32_t)(low - 0xdc00);
    escape.raw_len = 2 * UNIT_BYTES;
    return escape;
}

/* Read the escape that begins with the backslash at `at`. */
static struct escape read_escape(const uint8_t *at, size_t left)
{
    static const char letters[] = "\"\\/bfnrt";
    static const uint8_t characters[] = {'"', '\\', '/', '\b', '\f', '\n', '\r', '\t'};
    int32_t unit = unit_at(at, left);
    if (unit != NO_UNIT) {
        return read_unit(at, left, unit);
    }
    const char *letter = left < 2 ? NULL : memchr(letters, at[1], sizeof letters - 1);
    if (letter == NULL) {
        return (struct escape){ESCAPE_UNKNOWN, 0, left < 2 ? left : 2};
    }
    return (struct escape){ESCAPE_CHARACTER, characters[letter - letters], 2};
}

/* Write \uXXXX with lower-case digits. Returns its length, as all functions that write. */
static size_t write_unit(uint32_t unit, uint8_t *out)
{
    out[0] = '\\';
    out[1] = 'u';
    gv_text_hex(unit, 4, (char *)out + 2);
    return UNIT_BYTES;
}

/* Write an escape that JSON knows in its normal form, at most UNIT_BYTES. */
static size_t write_normal(const struct escape *escape, uint8_t *out)
{
    static const uint8_t letters[] = {['\b'] = 'b', ['\f'] = 'f', ['\n'] = 'n', ['\r'] = 'r',
                                      ['\t'] = 't', ['"'] = '"',  ['\\'] = '\\'};
    if (escape->kind == ESCAPE_HALF) {
        return write_unit(escape->point, out);
    }
    if (escape->point < sizeof letters && letters[escape->point] != 0) {
        out[0] = '\\';
        out[1] = letters[escape->point];
        return 2;
    }
    return escape->point < 0x20 ? write_unit(escape->point, out)
                                : gv_text_encode(escape->point, out);
}

/* May the escape at `at` not be in the normal form? It has at least two bytes. */
static bool is_abnormal(const uint8_t *at)
{
    return at[0] == '\\' && (at[1] == 'u' || at[1] == '/');
}

/* Is there such an escape, or what looks like one, in the TEXT_BYTES from `at` on? One byte more
 * is read. Of the characters that may follow a backslash, only 'u' and '/' have odd codes. The
 * compiler makes vector instructions of a loop of constant length. */
static bool may_be_abnormal(const uint8_t *at)
{
    uint8_t found = 0;
#if !defined(__clang__)
#pragma GCC unroll 16
#endif
    for (size_t i = 0; i < TEXT_BYTES; i++) {
        found |= at[i + 1] & (at[i] == '\\' ? UINT8_MAX : 0);
    }
    return found % 2 != 0;
}

/* Is the backslash at `at` escaped itself? `from` is where an escape may begin. */
static bool is_escaped(const uint8_t *from, const uint8_t *at)
{
    const uint8_t *first = at;
    while (first > from && first[-1] == '\\') {
        first -= 1;
    }
    return (at - first) % 2 != 0;
}

/* The first escape that may not be in the normal form, or `end`. */
static const uint8_t *find_abnormal(const uint8_t *from, const uint8_t *end)
{
    const uint8_t *at = memchr(from, '\\', (size_t)(end - from));
    if (at != NULL && end - at > 1 && is_abnormal(at)) {
        return at;
    }
    while (at != NULL && end - at > 1) {
        bool is_block = end - at > TEXT_BYTES;
        if (is_block && !may_be_abnormal(at)) {
            at += TEXT_BYTES;
            continue;
        }
        const uint8_t *to = is_block ? at + TEXT_BYTES : end - 1;
        for (; (at = memchr(at, '\\', (size_t)(to - at))) != NULL; at++) {
            if (is_abnormal(at) && !is_escaped(from, at)) {
                return at;
            }
        }
        at = to;
    }
    return end;
}

/* Copy `len` bytes to the offset `at` of `out`, as far as they fit. */
static void put(uint8_t *out, size_t room, size_t at, const uint8_t *from, size_t len)
{
    if (at < room && len > 0) {
        memmove(out + at, from, len < room - at ? len : room - at);
    }
}

/* Write the escape at `from` in its normal form to the offset `at` of `out`, as far as it fits. */
static size_t put_escape(uint8_t *out, size_t room, size_t at, const uint8_t *from,
                         const struct escape *escape)
{
    uint8_t written[UNIT_BYTES];
    if (escape->kind == ESCAPE_UNKNOWN) {
        put(out, room, at, from, escape->raw_len);
        return escape->raw_len;
    }
    if (room >= UNIT_BYTES && at <= room - UNIT_BYTES) {
        return write_normal(escape, out + at);
    }
    size_t len = write_normal(escape, written);
    put(out, room, at, written, len);
    return len;
}

size_t gv_escape_normalise(struct gv_slice raw, uint8_t *out, size_t room)
{
    size_t len = 0;
    for (size_t at = 0; at < raw.len;) {
        const uint8_t *from = raw.data + at;
        size_t left = raw.len - at;
        if (left < 2 || !is_abnormal(from)) {
            size_t normal = (size_t)(find_abnormal(from, from + left) - from);
            put(out, room, len, from, normal);
            len += normal;
            at += normal;
            continue;
        }
        struct escape escape = read_escape(from, left);
        len += put_escape(out, room, len, from, &escape);
        at += escape.raw_len;
    }
    GV_ASSERT(len <= raw.len);
    return len;
}

size_t gv_escape_rewrite(uint8_t *inside, size_t len)
{
    size_t normal = gv_escape_normalise(gv_slice_of(inside, len), inside, len);
    memset(inside + normal, ' ', len - normal + 1);
    inside[normal] = '"';
    return normal;
}

/* ---- values ---- */

/* As put(), for what stands between two strings, and without its spaces. Returns the length without
 * them. No branch depends on a byte, because arrays of token ids are long and irregular. */
static size_t put_without_spaces(uint8_t *out, size_t room, size_t at, struct gv_slice raw)
{
    uint8_t lowest = UINT8_MAX;
    for (size_t i = 0; i < raw.len; i++) {
        lowest = raw.data[i] < lowest ? raw.data[i] : lowest;
    }
    if (lowest > ' ') {
        put(out, room, at, raw.data, raw.len);
        return raw.len;
    }
    size_t len = 0;
    for (size_t i = 0; i < raw.len; i++) {
        if (at + len < room) {
            out[at + len] = raw.data[i];
        }
        len += raw.data[i] > ' ' ? 1 : 0;
    }
    return len;
}

/* The length of the string that `raw` begins with, with its quotes. */
static size_t string_len(struct gv_slice raw)
{
    const uint8_t *end = raw.data + raw.len;
    const uint8_t *inside = raw.data + 1;
    const uint8_t *quote = memchr(inside, '"', raw.len - 1);
    while (quote != NULL && is_escaped(inside, quote)) {
        quote = memchr(quote + 1, '"', (size_t)(end - quote) - 1);
    }
    return quote == NULL ? raw.len : (size_t)(quote - raw.data) + 1;
}

size_t gv_escape_normalise_value(struct gv_slice raw, uint8_t *out, size_t room)
{
    size_t len = 0;
    for (size_t at = 0; at < raw.len;) {
        struct gv_slice rest = gv_slice_of(raw.data + at, raw.len - at);
        if (rest.data[0] == '"') {
            struct gv_slice string = gv_slice_of(rest.data, string_len(rest));
            bool fits = len < room;
            len += gv_escape_normalise(string, fits ? out + len : NULL, fits ? room - len : 0);
            at += string.len;
            continue;
        }
        const uint8_t *quote = memchr(rest.data, '"', rest.len);
        rest.len = quote == NULL ? rest.len : (size_t)(quote - rest.data);
        len += put_without_spaces(out, room, len, rest);
        at += rest.len;
    }
    GV_ASSERT(len <= raw.len);
    return len;
}

/* ---- names ---- */

size_t gv_escape_decode(struct gv_slice raw, uint8_t *out)
{
    size_t len = 0;
    for (size_t at = 0; at < raw.len;) {
        const uint8_t *from = raw.data + at;
        if (*from != '\\') {
            out[len++] = *from;
            at += 1;
            continue;
        }
        struct escape escape = read_escape(from, raw.len - at);
        if (escape.kind != ESCAPE_CHARACTER || escape.point == 0) {
            memmove(out + len, from, escape.raw_len);
            len += escape.raw_len;
        } else {
            len += gv_text_encode(escape.point, out + len);
        }
        at += escape.raw_len;
    }
    GV_ASSERT(len <= raw.len);
    return len;
}

size_t gv_escape_match(struct gv_slice raw, const char *text)
{
    size_t at = 0;
    for (; *text != '\0' && at < raw.len; text++) {
        if (raw.data[at] == (uint8_t)*text) {
            at += 1;
            continue;
        }
        if (raw.data[at] != '\\' || *text == '"') {
            break;
        }
        struct escape escape = read_escape(raw.data + at, raw.len - at);
        if (escape.point != (uint8_t)*text) {
            break;
        }
        at += escape.raw_len;
    }
    return *text == '\0' ? at : SIZE_MAX;
}

/* ---- searching ---- */

bool gv_escape_hides(struct gv_slice raw, const char *text)
{
    const uint8_t *end = raw.len > 0 ? raw.data + raw.len : NULL;
    for (const uint8_t *at = raw.data; end != NULL && (at = find_abnormal(at, end)) < end;) {
        struct escape escape = read_escape(at, (size_t)(end - at));
        if (escape.point > 0 && escape.point < 0x80 && escape.point != '"' &&
            strchr(text, (int)escape.point) != NULL) {
            return true;
        }
        at += escape.raw_len;
    }
    return false;
}

const uint8_t *gv_escape_find(struct gv_slice raw, const char *text)
{
    if (!gv_escape_hides(raw, text)) {
        const uint8_t *found = gv_slice_find(raw, gv_slice_text(text));
        size_t before = found != NULL ? (size_t)(found - raw.data) : 0;
        before = before < UNIT_BYTES ? before : UNIT_BYTES - 1;
        if (before == 0 || memchr(found - before, '\\', before) == NULL) {
            return found; /* it does not begin inside an escape */
        }
    }
    for (size_t at = 0; at < raw.len;) {
        struct gv_slice rest = gv_slice_of(raw.data + at, raw.len - at);
        if (gv_escape_starts_with(rest, text)) {
            return rest.data;
        }
        at += rest.data[0] == '\\' ? read_escape(rest.data, rest.len).raw_len : 1;
    }
    return NULL;
}

/* Does the `quote` end the name of a member that is null, as engines usually write one? */
static bool is_null_member(const uint8_t *quote, const uint8_t *end)
{
    return end - quote >= 7 &&
           (memcmp(quote, "\":null", 6) == 0 || memcmp(quote, "\": null", 7) == 0);
}

/* It is rarely called, and would take registers from the loop of its caller. */
__attribute__((noinline)) static bool ends_word(struct gv_slice json, const uint8_t *quote,
                                                const struct gv_slice *words)
{
    while (words->len > 0 && (words->len > (size_t)(quote - json.data) ||
                              memcmp(quote - words->len, words->data, words->len) != 0)) {
        words += 1;
    }
    return words->len > 0;
}

typedef char block __attribute__((vector_size(16)));

/* Mark those of the 16 bytes from `at` on that have the bits that two letters share, with a quote
 * two bytes behind them. That takes one comparison less than a test for each letter. */
static inline block mark_ends(const uint8_t *at, char first, char second)
{
    block letters;
    block quotes;
    memcpy(&letters, at, sizeof letters);
    memcpy(&quotes, at + 2, sizeof quotes);
    return (block)(((letters | (char)(first ^ second)) == (char)(first | second)) &
                   (quotes == '"'));
}

/* A bit for each marked byte. */
static inline uint64_t bits_of(block marks)
{
#ifdef __SSE2__
    return (uint16_t)__builtin_ia32_pmovmskb128(marks);
#else
    uint64_t bits = 0;
    uint64_t halves[2];
    memcpy(halves, &marks, sizeof halves);
    for (int i = 0; (halves[0] | halves[1]) != 0 && i < 16; i++) {
        bits |= (uint64_t)(marks[i] & 1) << i;
    }
    return bits;
#endif
}

/* This runs for every streamed token, so it takes 64 bytes at a time. The last step overlaps the
 * one before it. */
__attribute__((always_inline)) static inline bool has_word_end(struct gv_slice json,
                                                               const struct gv_escape_words *words)
{
    char first = (char)words->items[0].data[words->items[0].len - 2];
    char second =
        words->items[1].len > 0 ? (char)words->items[1].data[words->items[1].len - 2] : first;
    const uint8_t *last = json.data + json.len - STEP_BYTES;
    for (const uint8_t *at = json.data;; at = at + 64 < last ? at + 64 : last) {
        block a = mark_ends(at, first, second);
        block b = mark_ends(at + 16, first, second);
        block c = mark_ends(at + 32, first, second);
        block d = mark_ends(at + 48, first, second);
        uint64_t marks = __builtin_expect(bits_of(a | b | c | d) == 0, 1)
                             ? 0
                             : bits_of(a) | bits_of(b) << 16 | bits_of(c) << 32 | bits_of(d) << 48;
        for (; marks != 0; marks &= marks - 1) {
            const uint8_t *quote = at + (unsigned)__builtin_ctzll(marks) + 2;
            if ((quote[-2] == (uint8_t)first || quote[-2] == (uint8_t)second) &&
                !is_null_member(quote, last + STEP_BYTES) && ends_word(json, quote, words->items)) {
                return true;
            }
        }
        if (at == last) {
            return false;
        }
    }
}

static bool hides_any(struct gv_slice json, const struct gv_slice *words)
{
    while (words->len > 0 && !gv_escape_hides(json, (const char *)words->data)) {
        words += 1;
    }
    return words->len > 0;
}

__attribute__((noinline)) static bool may_have_in_short(struct gv_slice json,
                                                        const struct gv_escape_words *words)
{
    uint8_t filled[STEP_BYTES];
    memset(filled, ' ', sizeof filled);
    put(filled, sizeof filled, 0, json.data, json.len);
    return has_word_end(gv_slice_of(filled, sizeof filled), words) || hides_any(json, words->items);
}

bool gv_escape_may_have(struct gv_slice json, const struct gv_escape_words *words)
{
    if (json.len < STEP_BYTES) {
        return may_have_in_short(json, words);
    }
    return has_word_end(json, words) ||
           (memchr(json.data, '\\', json.len) != NULL && hides_any(json, words->items));
}

enum gv_err gv_escape_append(struct gv_buf *out, struct gv_slice text)
{
    enum gv_err err = GV_OK;
    for (size_t at = 0, len; at < text.len && err == GV_OK; at += len) {
        uint8_t first = text.data[at];
        len = gv_text_character(text.data + at, text.len - at);
        if (len == 0) {
            err = gv_buf_append_text(out, "?");
            len = 1;
        } else if (first == '"' || first == '\\') {
            err = gv_buf_append_format(out, "\\%c", first);
        } else if (first < 0x20) {
            err = gv_buf_append_format(out, "\\u%04x", (unsigned)first);
        } else {
            err = gv_buf_append(out, gv_slice_of(text.data + at, len));
        }
    }
    return err;
}
