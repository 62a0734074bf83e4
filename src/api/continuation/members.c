/* members.c - see members.h. */
#include "api/continuation/members.h"

void gv_members_read(struct gv_slice object, const struct gv_wanted_member *members, size_t count)
{
    const struct gv_slice none = gv_slice_text("");
    struct gv_slice name;
    struct gv_slice value;
    for (size_t i = 0; i < count; i++) {
        *members[i].value = none;
    }
    while (object.len > 0 && gv_splice_next_member(&object, &name, &value)) {
        for (size_t i = 0; i < count; i++) {
            if (gv_escape_equals(name, members[i].name)) {
                *members[i].value = gv_slice_is(value, "null") ? none : value;
            }
        }
    }
}

struct gv_slice gv_member_of(struct gv_slice object, const char *name)
{
    struct gv_slice value;
    GV_MEMBERS(object, {name, &value});
    return value;
}

struct gv_slice gv_first_of(struct gv_slice array)
{
    struct gv_slice first;
    bool has_one = gv_slice_starts_with(array, "[") && gv_splice_next(&array, &first);
    return has_one ? first : gv_slice_text("");
}

struct gv_slice gv_inside_of(struct gv_slice value)
{
    bool is_string = value.len >= 2 && value.data[0] == '"';
    return is_string ? gv_slice_of(value.data + 1, value.len - 2) : gv_slice_text("");
}

void gv_pieces_add(struct gv_pieces *pieces, struct gv_slice bytes)
{
    if (pieces->err == GV_OK && bytes.len > 0) {
        pieces->err = gv_buf_append(pieces->out, bytes);
    }
}

void gv_pieces_text(struct gv_pieces *pieces, const char *text)
{
    gv_pieces_add(pieces, gv_slice_text(text));
}

void gv_pieces_next(struct gv_pieces *pieces, const char *text)
{
    struct gv_slice before = gv_buf_slice(pieces->out);
    uint8_t last = before.len > 0 ? before.data[before.len - 1] : '[';
    if (last != '[' && last != '{') {
        gv_pieces_text(pieces, ",");
    }
    gv_pieces_text(pieces, text);
}

void gv_pieces_member(struct gv_pieces *pieces, const char *name, struct gv_slice value)
{
    if (value.len > 0) {
        gv_pieces_next(pieces, "\"");
        gv_pieces_text(pieces, name);
        gv_pieces_text(pieces, "\":");
        gv_pieces_add(pieces, value);
    }
}

/* Control characters become spaces, since valid JSON has them only as white space. */
void gv_pieces_escape(struct gv_pieces *pieces, struct gv_slice json)
{
    size_t from = 0;
    for (size_t i = 0; i < json.len; i++) {
        bool is_control = json.data[i] < ' ';
        if (is_control || json.data[i] == '"' || json.data[i] == '\\') {
            gv_pieces_add(pieces, gv_slice_of(json.data + from, i - from));
            gv_pieces_text(pieces, is_control ? " " : "\\");
            from = is_control ? i + 1 : i;
        }
    }
    gv_pieces_add(pieces, gv_slice_of(json.data + from, json.len - from));
}

void gv_pieces_quote(struct gv_pieces *pieces, struct gv_slice json)
{
    gv_pieces_text(pieces, "\"");
    gv_pieces_escape(pieces, json);
    gv_pieces_text(pieces, "\"");
}
