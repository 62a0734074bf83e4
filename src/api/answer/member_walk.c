/* member_walk.c - see member_walk.h. */
#include "grapevine/api/member_walk.h"
#include "api/slices.h"

#include "grapevine/base/encoding.h"
#include "grapevine/http/escape.h"

#define NO_PATH GV_WALK_PLACE_BYTES

enum state {
    OUTSIDE = 0, /* of any JSON text */
    AT_NAME,
    IN_NAME,
    AT_VALUE,
    PASSING,   /* the rest of a member or item, in which there is no place */
    IN_STRING, /* within what is passed */
    IN_PLACED_STRING,
    IN_PLACED_NUMBER
};

/* ---- places ---- */

static void extend_path(struct gv_member_walk *walk, uint8_t c)
{
    if (walk->path_bytes < NO_PATH) {
        walk->path[walk->path_bytes++] = (char)c;
    }
}

/* Return the first place whose path goes on with `next` behind the current one; 0 stands for the
 * end of a path. NULL: there is none. */
static const struct gv_walk_place *find_place(const struct gv_member_walk *walk,
                                              const struct gv_walk_place *place, char next)
{
    size_t len = walk->path_bytes;
    for (; place->path.len > 0; place++) {
        const char *path = (const char *)place->path.data;
        if (place->path.len >= len && path[len] == next && path[0] == walk->path[0] &&
            memcmp(path, walk->path, len) == 0) {
            return place;
        }
    }
    return NULL;
}

/* Could a name that begins with `c` lead to a place? Most cannot, and need not be read. */
static bool may_lead_to_place(const struct gv_member_walk *walk, const struct gv_walk_place *place,
                              uint8_t c)
{
    size_t len = walk->path_bytes;
    while (place->path.len > 0 && (place->path.len <= len || place->path.data[len] != c)) {
        place += 1;
    }
    return place->path.len > 0 || c == '\\';
}

/* ---- objects and arrays ---- */

static bool is_in_array(const struct gv_member_walk *walk)
{
    return walk->level_count > 0 && (walk->arrays >> (walk->level_count - 1) & 1) != 0;
}

static void open_level(struct gv_member_walk *walk, bool is_array)
{
    uint8_t level = walk->level_count++;
    walk->starts[level] = walk->path_bytes;
    walk->arrays = (uint8_t)((walk->arrays & ~(1u << level)) | (unsigned)is_array << level);
    walk->state = is_array ? AT_VALUE : AT_NAME;
}

/* Leave an object or array. Returns true if that ends a JSON text or an item, and is reported. */
static bool close_level(struct gv_member_walk *walk, struct gv_walk_find *find)
{
    bool was_object = !is_in_array(walk);
    walk->level_count -= 1;
    walk->state = walk->level_count == 0 ? OUTSIDE : PASSING;
    *find =
        (struct gv_walk_find){.kind = walk->level_count == 0 ? GV_WALK_TEXT_END : GV_WALK_ITEM_END};
    return walk->level_count == 0 || (was_object && is_in_array(walk));
}

/* ---- strings and numbers ---- */

/* Add a name to the path, with its escapes decoded. No place has a name with a dot, with a
 * character that needs an escape, or with one beyond ASCII. */
static void read_name(struct gv_member_walk *walk, struct gv_slice *bytes)
{
    size_t at = 0;
    size_t room = walk->escape_bytes == 0 ? (size_t)(NO_PATH - walk->path_bytes) : 0;
    char *to = walk->path + walk->path_bytes;
    for (size_t most = room < bytes->len ? room : bytes->len; at < most && bytes->data[at] > '\\';
         at++) { /* most names have only such bytes */
        to[at] = (char)bytes->data[at];
    }
    walk->path_bytes = (uint8_t)(walk->path_bytes + at);
    if (at < room && bytes->len - at >= 2 && memcmp(bytes->data + at, "\":", 2) == 0) {
        walk->state = AT_VALUE;
        gv_slice_skip(bytes, at + 2);
        return;
    }
    while (at < bytes->len) {
        uint32_t c = bytes->data[at++];
        if (walk->escape_bytes >= 2 && gv_encoding_hex_digit((uint8_t)c) < 0) {
            walk->escape_bytes = 0; /* a broken escape must not hide the closing quote */
            extend_path(walk, 0);
        }
        if (walk->escape_bytes == 0 && c == '"') {
            walk->state = walk->path_bytes < NO_PATH ? AT_VALUE : PASSING;
            break;
        }
        if (walk->escape_bytes > 0 || c == '\\') {
            bool is_short = ++walk->escape_bytes == 2 && c != 'u';
            walk->unit = (uint16_t)(walk->unit << 4 | (gv_encoding_hex_digit((uint8_t)c) & 0xf));
            if (!is_short && walk->escape_bytes < strlen("\\u0000")) {
                continue;
            }
            c = is_short || walk->unit >= 0x80 ? 0 : walk->unit;
            walk->escape_bytes = 0;
        }
        extend_path(walk, c == '.' ? 0 : (uint8_t)c);
    }
    gv_slice_skip(bytes, at);
}

/* Read up to the end of the string or of `*bytes`, and return what was read inside the string. */
static inline struct gv_slice read_string(struct gv_member_walk *walk, struct gv_slice *bytes)
{
    const uint8_t *inside = bytes->data;
    const uint8_t *end = inside + bytes->len;
    for (const uint8_t *from = inside + walk->escape_bytes;;) {
        const uint8_t *quote = memchr(from, '"', (size_t)(end - from));
        const uint8_t *stop = quote != NULL ? quote : end;
        bool is_escaped = false;
        for (const uint8_t *at = stop; at > from && at[-1] == '\\'; at--) {
            is_escaped = !is_escaped;
        }
        walk->escape_bytes = is_escaped;
        if (quote == NULL) {
            *bytes = gv_slice_of(end, 0);
            return gv_slice_between(inside, end);
        }
        from = quote + 1;
        if (!is_escaped) {
            walk->state = PASSING;
            *bytes = gv_slice_between(from, end);
            return gv_slice_between(inside, quote);
        }
    }
}

static struct gv_slice read_digits(struct gv_member_walk *walk, struct gv_slice *bytes)
{
    const uint8_t *from = bytes->data;
    for (; bytes->len > 0 && gv_is_digit(bytes->data[0]); gv_slice_skip(bytes, 1)) {
        if (walk->number < UINT32_MAX) {
            walk->number = walk->number * 10 + (uint64_t)(bytes->data[0] - '0');
        }
    }
    walk->state = bytes->len > 0 ? PASSING : walk->state;
    return gv_slice_between(from, bytes->data);
}

static void read_part(struct gv_member_walk *walk, struct gv_slice *bytes,
                      struct gv_walk_find *find)
{
    find->kind = walk->state == IN_PLACED_NUMBER ? GV_WALK_NUMBER : GV_WALK_STRING;
    find->part = find->kind == GV_WALK_NUMBER ? read_digits(walk, bytes) : read_string(walk, bytes);
    find->meaning = walk->meaning;
    find->offset = walk->value_bytes;
    find->is_last = walk->state == PASSING;
    find->number = walk->number;
    walk->value_bytes += (uint32_t)find->part.len;
}

struct gv_slice gv_member_walk_collect(const struct gv_walk_find *find, uint8_t *text, size_t room)
{
    size_t end = find->offset + find->part.len < room ? find->offset + find->part.len : room;
    if (find->offset < end) {
        memcpy(text + find->offset, find->part.data, end - find->offset);
    }
    return gv_slice_of(text, find->is_last ? gv_escape_decode(gv_slice_of(text, end), text) : 0);
}

/* ---- the walk ---- */

/* Skip up to the comma or bracket that ends a member or item, tracking only the nesting. Returns
 * true if it is the first of the `*bytes` that are left. */
static bool pass(struct gv_member_walk *walk, struct gv_slice *bytes)
{
    /* A comma matters only outside the objects and arrays that are passed. */
    static const uint8_t marks[256] = {[','] = 1, ['"'] = 2, ['['] = 2,
                                       [']'] = 2, ['{'] = 2, ['}'] = 2};
    uint32_t count = walk->skipped_count;
    while (bytes->len > 0) {
        const uint8_t *at = bytes->data;
        const uint8_t *last = at + bytes->len - 1;
        for (uint8_t least = count == 0 ? 1 : 2; marks[*at] < least && at < last;) {
            at += 1;
        }
        bool closes = *at == '}' || *at == ']';
        bool stops = count == 0 && (closes || *at == ',');
        *bytes = gv_slice_between(stops ? at : at + 1, last + 1);
        if (stops) {
            break;
        }
        if (*at == '"') {
            walk->state = IN_STRING;
            (void)read_string(walk, bytes);
        } else {
            count = closes ? count - 1 : *at == '{' || *at == '[' ? count + 1 : count;
        }
    }
    walk->skipped_count = count;
    return bytes->len > 0;
}

/* Begin the value that `*bytes` begin with. Returns true if `*find` is set. */
static bool begin_value(struct gv_member_walk *walk, const struct gv_walk_place *places,
                        struct gv_slice *bytes, struct gv_walk_find *find)
{
    uint8_t c = bytes->data[0];
    bool is_item = is_in_array(walk);
    const struct gv_walk_place *place = is_item ? NULL : find_place(walk, places, '\0');
    walk->state = PASSING;
    if ((c == '{' || c == '[') && walk->level_count < GV_WALK_LEVELS &&
        (is_item || find_place(walk, places, '.') != NULL)) {
        if (!is_item) {
            extend_path(walk, '.');
        }
        open_level(walk, c == '[');
        gv_slice_skip(bytes, 1);
    }
    if (place == NULL) {
        return false;
    }
    if (c == '"' || gv_is_digit(c)) {
        walk->state = c == '"' ? IN_PLACED_STRING : IN_PLACED_NUMBER;
        gv_slice_skip(bytes, c == '"' ? 1 : 0);
    }
    walk->meaning = place->meaning;
    walk->value_bytes = 0;
    walk->number = 0;
    *find = (struct gv_walk_find){.kind = GV_WALK_SET, .meaning = place->meaning};
    return c == '{' || c == 't';
}

/* Read the byte that pass() has stopped at. Returns true if `*find` is set. */
static bool end_value(struct gv_member_walk *walk, struct gv_slice *bytes,
                      struct gv_walk_find *find)
{
    uint8_t c = bytes->data[0];
    gv_slice_skip(bytes, 1);
    if (c != ',') {
        return close_level(walk, find);
    }
    walk->path_bytes = walk->starts[walk->level_count - 1];
    walk->state = is_in_array(walk) ? AT_VALUE : AT_NAME;
    return false;
}

/* Advance by at least one byte, or to the next state. Returns true if `*find` is set. */
static inline bool step(struct gv_member_walk *walk, const struct gv_walk_place *places,
                        struct gv_slice *bytes, struct gv_walk_find *find)
{
    uint8_t c = bytes->data[0];
    switch ((enum state)walk->state) {
    case OUTSIDE:
        if (c == '{' || c == '[') {
            walk->path_bytes = 0;
            open_level(walk, c == '[');
        }
        break;
    case AT_NAME:
        if (c <= ' ') {
            break;
        }
        if (c != '"' || (bytes->len > 1 && !may_lead_to_place(walk, places, bytes->data[1]))) {
            walk->state = PASSING;
            return false;
        }
        walk->state = IN_NAME;
        break;
    case IN_NAME:
        read_name(walk, bytes);
        return false;
    case AT_VALUE:
        if (c != ':' && c > ' ') {
            return begin_value(walk, places, bytes, find);
        }
        break;
    case PASSING:
        return pass(walk, bytes) && end_value(walk, bytes, find);
    case IN_STRING:
        (void)read_string(walk, bytes);
        return false;
    case IN_PLACED_STRING:
    case IN_PLACED_NUMBER:
        read_part(walk, bytes, find);
        return true;
    }
    gv_slice_skip(bytes, 1);
    return false;
}

bool gv_member_walk_next(struct gv_member_walk *walk, const struct gv_walk_place *places,
                         struct gv_slice *bytes, struct gv_walk_find *find)
{
    struct gv_slice rest = *bytes; /* A copy can stay in registers while the walk is written. */
    bool is_found = false;
    while (rest.len > 0 && !is_found) {
        is_found = step(walk, places, &rest, find);
    }
    *bytes = rest;
    return is_found;
}
