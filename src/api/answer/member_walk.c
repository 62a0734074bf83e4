/* member_walk.c - see member_walk.h. */
#include "grapevine/api/member_walk.h"
#include "api/slices.h"

enum state {
    BETWEEN = 0,
    IN_NAME,
    IN_STRING,
    IN_NUMBER
};

/* ---- places ---- */

static void extend_path(struct gv_member_walk *walk, struct gv_slice piece)
{
    if (piece.len >= (size_t)(GV_WALK_PLACE_BYTES - walk->path_bytes)) {
        walk->path_bytes = GV_WALK_PLACE_BYTES;
        return;
    }
    memcpy(walk->path + walk->path_bytes, piece.data, piece.len);
    walk->path_bytes = (uint8_t)(walk->path_bytes + piece.len);
}

/* Return the place that equals the current path, or NULL. */
static const struct gv_walk_place *find_place(const struct gv_member_walk *walk,
                                              const struct gv_walk_place *place)
{
    for (; place->path.len > 0; place++) {
        if (gv_slice_equal(place->path, gv_slice_of(walk->path, walk->path_bytes))) {
            return place;
        }
    }
    return NULL;
}

static bool leads_to_place(const struct gv_member_walk *walk, const struct gv_walk_place *place)
{
    for (; place->path.len > 0; place++) {
        if (place->path.len > walk->path_bytes &&
            memcmp(place->path.data, walk->path, walk->path_bytes) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- objects and arrays ---- */

static bool is_in_array(const struct gv_member_walk *walk)
{
    return walk->level_count > 0 && (walk->arrays >> (walk->level_count - 1) & 1) != 0;
}

static void open_level(struct gv_member_walk *walk, const struct gv_walk_place *places,
                       bool is_array)
{
    uint8_t level = walk->level_count;
    if (level == 0) {
        walk->path_bytes = 0;
    } else if (is_in_array(walk)) {
        walk->path_bytes = walk->starts[level - 1];
    } else {
        extend_path(walk, gv_slice_text("."));
    }
    if (level == GV_WALK_LEVELS || (level > 0 && !leads_to_place(walk, places))) {
        walk->skipped_count = 1;
        return;
    }
    walk->starts[level] = walk->path_bytes;
    walk->arrays = (uint8_t)((walk->arrays & ~(1u << level)) | (unsigned)is_array << level);
    walk->level_count += 1;
    walk->expects_name = !is_array;
}

/* Leave an object or array. Returns true if that ends a JSON text or an item, and is reported. */
static bool close_level(struct gv_member_walk *walk, struct gv_walk_find *find)
{
    bool was_object = !is_in_array(walk);
    walk->level_count -= 1;
    walk->expects_name = false;
    find->kind = walk->level_count == 0 ? GV_WALK_TEXT_END : GV_WALK_ITEM_END;
    return walk->level_count == 0 || (was_object && is_in_array(walk));
}

/* Skip through an object or array that contains no place, tracking only its nesting. */
static void pass_skipped(struct gv_member_walk *walk, struct gv_slice *bytes)
{
    size_t at = 0;
    while (at < bytes->len && walk->skipped_count > 0 && walk->state == BETWEEN) {
        uint8_t c = bytes->data[at++];
        if (c == '"') {
            walk->state = IN_STRING;
        } else if (c == '{' || c == '[') {
            walk->skipped_count += 1;
        } else if (c == '}' || c == ']') {
            walk->skipped_count -= 1;
        }
    }
    gv_slice_skip(bytes, at);
}

/* ---- strings and numbers ---- */

/* Does the string fragment `text` end with a backslash that escapes the next byte? */
static bool ends_in_escape(const struct gv_member_walk *walk, struct gv_slice text)
{
    size_t count = 0;
    while (count < text.len && text.data[text.len - 1 - count] == '\\') {
        count += 1;
    }
    return (count + (count == text.len && walk->is_escaped ? 1 : 0)) % 2 == 1;
}

/* Read up to the next quote, which may or may not end the string. */
static void read_string(struct gv_member_walk *walk, struct gv_slice *bytes)
{
    const uint8_t *quote = memchr(bytes->data, '"', bytes->len);
    struct gv_slice text =
        gv_slice_of(bytes->data, quote != NULL ? (size_t)(quote - bytes->data) : bytes->len);
    bool is_escaped = ends_in_escape(walk, text);
    if (walk->state == IN_NAME) {
        extend_path(walk, text);
    }
    walk->is_escaped = quote == NULL && is_escaped;
    if (quote != NULL && !is_escaped) {
        walk->state = BETWEEN;
    }
    gv_slice_skip(bytes, text.len + (quote != NULL ? 1 : 0));
}

static bool read_number(struct gv_member_walk *walk, struct gv_slice *bytes,
                        struct gv_walk_find *find)
{
    for (; bytes->len > 0 && gv_is_digit(bytes->data[0]); gv_slice_skip(bytes, 1)) {
        if (walk->number < UINT32_MAX) {
            walk->number = walk->number * 10 + (uint64_t)(bytes->data[0] - '0');
        }
    }
    if (bytes->len == 0) {
        return false; /* more digits may come with the next read */
    }
    walk->state = BETWEEN;
    *find = (struct gv_walk_find){GV_WALK_NUMBER, walk->meaning, walk->number};
    return true;
}

/* ---- the walk ---- */

/* Handle the byte `c` of a value that is not a string. Returns true if `*find` is set. Only the
 * first byte of a value can match a place, because the path is invalidated after it. */
static bool begin_value(struct gv_member_walk *walk, const struct gv_walk_place *places, uint8_t c,
                        struct gv_walk_find *find)
{
    bool is_member = walk->level_count > 0 && !is_in_array(walk);
    const struct gv_walk_place *place =
        is_member && walk->path_bytes < GV_WALK_PLACE_BYTES ? find_place(walk, places) : NULL;
    if (c == '{' || c == '[') {
        open_level(walk, places, c == '[');
    } else {
        walk->path_bytes = GV_WALK_PLACE_BYTES;
    }
    if (place == NULL) {
        return false;
    }
    if (gv_is_digit(c)) {
        walk->state = IN_NUMBER;
        walk->meaning = place->meaning;
        walk->number = (uint64_t)(c - '0');
    }
    *find = (struct gv_walk_find){.kind = GV_WALK_SET, .meaning = place->meaning};
    return c == '{' || c == 't';
}

static bool read_byte(struct gv_member_walk *walk, const struct gv_walk_place *places, uint8_t c,
                      struct gv_walk_find *find)
{
    if (walk->level_count == 0) {
        return (c == '{' || c == '[') && begin_value(walk, places, c, find);
    }
    switch (c) {
    case '"':
        walk->state = walk->expects_name ? IN_NAME : IN_STRING;
        if (walk->expects_name) {
            walk->path_bytes = walk->starts[walk->level_count - 1];
        }
        walk->expects_name = false;
        return false;
    case ',':
        walk->expects_name = !is_in_array(walk);
        return false;
    case '}':
    case ']':
        return close_level(walk, find);
    case '{':
    case '[':
        return begin_value(walk, places, c, find);
    default:
        return walk->path_bytes < GV_WALK_PLACE_BYTES && c != ':' && c > ' ' &&
               begin_value(walk, places, c, find);
    }
}

bool gv_member_walk_next(struct gv_member_walk *walk, const struct gv_walk_place *places,
                         struct gv_slice *bytes, struct gv_walk_find *find)
{
    struct gv_slice rest = *bytes; /* A copy can stay in registers while the walk is written. */
    bool is_found = false;
    while (rest.len > 0 && !is_found) {
        if (walk->state == IN_NAME || walk->state == IN_STRING) {
            read_string(walk, &rest);
        } else if (walk->state == IN_NUMBER) {
            is_found = read_number(walk, &rest, find);
        } else if (walk->skipped_count > 0) {
            pass_skipped(walk, &rest);
        } else {
            uint8_t c = rest.data[0];
            gv_slice_skip(&rest, 1);
            is_found = read_byte(walk, places, c, find);
        }
    }
    *bytes = rest;
    return is_found;
}
