/* billing_line.c - see billing_line.h. */
#include "grapevine/api/billing_line.h"

#include "grapevine/http/escape.h"
#include "grapevine/http/splice.h"

#define NAME "x-anthropic-billing-header:"

/* ---- parsing the line, which is JSON text in its normal form ---- */

static bool is_line_end(const uint8_t *at, const uint8_t *end)
{
    return at == end || (at[0] == '\\' && (at[1] == 'n' || at[1] == 'r'));
}

/* Return the position after the attribute " name=value;" at `at`, or NULL if there is none. The
 * last attribute of a line may lack its semicolon. */
static const uint8_t *skip_attribute(const uint8_t *at, const uint8_t *end)
{
    bool has_value = false;
    while (at < end && *at == ' ') {
        at += 1;
    }
    for (; at < end && *at != ';' && *at != ' ' && *at != '\\'; at++) {
        has_value = has_value || *at == '=';
    }
    if (has_value && at < end && *at == ';') {
        return at + 1;
    }
    return has_value && is_line_end(at, end) ? at : NULL;
}

/* Return where the real prompt begins after the billing line at `line`. A client may join its
 * blocks without a line break, so a line with attributes ends with its last attribute. */
static const uint8_t *skip_line(const uint8_t *line, const uint8_t *end)
{
    const uint8_t *first = line + strlen(NAME);
    const uint8_t *at = first;
    for (const uint8_t *next; (next = skip_attribute(at, end)) != NULL;) {
        at = next;
    }
    for (bool is_free_text = at == first; is_free_text && !is_line_end(at, end);) {
        at += *at == '\\' ? 2 : 1;
    }
    while (at < end && (*at == ' ' || is_line_end(at, end))) {
        at += *at == ' ' ? 1 : 2;
    }
    return at;
}

/* ---- removing the line; each slice is valid JSON and points into the writable `body` ---- */

/* Remove the billing line from `value`. Returns true if it was there and no other text remains. */
typedef bool (*clean_fn)(uint8_t *body, struct gv_slice value);

static void blank(uint8_t *body, const uint8_t *from, const uint8_t *to)
{
    memset(body + (from - body), ' ', (size_t)(to - from));
}

/* Blank the line at the start of the string `text`, and move the opening quote to just after it. */
static bool clean_text(uint8_t *body, struct gv_slice text)
{
    if (!gv_escape_starts_with(text, "\"" NAME)) {
        return false;
    }
    text.len = 2 + gv_escape_rewrite(body + (text.data + 1 - body), text.len - 2);
    const uint8_t *end = text.data + text.len - 1;
    const uint8_t *rest = skip_line(text.data + 1, end);
    while (gv_slice_starts_with(gv_slice_of(rest, (size_t)(end - rest)), NAME)) {
        rest = skip_line(rest, end);
    }
    blank(body, text.data, rest);
    body[rest - 1 - body] = '"';
    return rest == end;
}

/* Clean each item, and blank those left empty, with their commas. Returns true if none remains. */
static bool clean_list(uint8_t *body, struct gv_slice list, clean_fn clean)
{
    const uint8_t *gap = list.data + 1; /* the end of the previous item */
    bool has_removed = false;
    bool has_kept = false;
    struct gv_slice item;
    for (; gv_splice_next(&list, &item); gap = list.data) {
        if (gv_escape_find(item, NAME) != NULL && clean(body, item)) {
            blank(body, gap, list.data);
            has_removed = true;
            continue;
        }
        if (has_removed && !has_kept) {
            blank(body, gap, item.data);
        }
        has_kept = true;
    }
    return has_removed && !has_kept;
}

static bool clean_block(uint8_t *body, struct gv_slice block)
{
    struct gv_slice text;
    return gv_splice_find(block, "text", &text) && clean_text(body, text);
}

static bool clean_content(uint8_t *body, struct gv_slice content)
{
    return content.data[0] == '[' ? clean_list(body, content, clean_block)
                                  : clean_text(body, content);
}

static bool clean_message(uint8_t *body, struct gv_slice message)
{
    struct gv_slice value;
    return gv_splice_find(message, "role", &value) && gv_escape_equals(value, "\"system\"") &&
           gv_splice_find(message, "content", &value) && clean_content(body, value);
}

void gv_billing_line_remove(struct gv_buf *body)
{
    struct gv_slice rest = gv_buf_slice(body);
    struct gv_slice name;
    struct gv_slice value;
    /* Parsing stops after the last occurrence of the name, unless escapes may hide one. */
    bool may_be_hidden = gv_escape_hides(rest, NAME);
    const uint8_t *next = may_be_hidden ? rest.data : gv_slice_find(rest, gv_slice_text(NAME));
    while (next != NULL && gv_splice_next_member(&rest, &name, &value)) {
        if (next >= rest.data) {
            continue;
        }
        if (gv_escape_equals(name, "system")) {
            (void)clean_content(body->data, value);
        } else if (gv_escape_equals(name, "messages") && value.data[0] == '[') {
            (void)clean_list(body->data, value, clean_message);
        }
        next = may_be_hidden ? rest.data : gv_slice_find(rest, gv_slice_text(NAME));
    }
}
