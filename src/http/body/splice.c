/*
 * splice.c - a strict JSON scanner that finds the byte ranges of top-level members.
 *
 * The scanner checks the whole grammar, so that the output is always valid JSON. It keeps the kinds
 * of the open brackets in a bit array instead of using recursion, so that deep nesting cannot
 * overflow the stack.
 */
#include "grapevine/http/splice.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/encoding.h"
#include "grapevine/http/escape.h"

/* Limit of requests: Nesting of JSON. Beyond: 400 where the node has to change the body, as for
 * pairs of vLLM and batches for pairs. */
#define DEPTH_MAX 1024

struct scanner {
    const uint8_t *at;
    const uint8_t *end;
    size_t depth;
    uint8_t is_object[DEPTH_MAX / 8]; /* one bit per open bracket */
};

/* An absent value has no address, and C allows no arithmetic on that. */
static const uint8_t *end_of(struct gv_slice text)
{
    return text.len > 0 ? text.data + text.len : text.data;
}

static void skip_blanks(struct scanner *scanner)
{
    while (scanner->at < scanner->end && (*scanner->at == ' ' || *scanner->at == '\n' ||
                                          *scanner->at == '\t' || *scanner->at == '\r')) {
        scanner->at += 1;
    }
}

static bool match(struct scanner *scanner, uint8_t c)
{
    if (scanner->at == scanner->end || *scanner->at != c) {
        return false;
    }
    scanner->at += 1;
    return true;
}

/* The high bits of those of the eight bytes that have a special meaning in a string: a quote, a
 * backslash or a control character. Bytes above the lowest of them may be marked wrongly. */
static uint64_t mark_special(uint64_t word)
{
    const uint64_t ones = UINT64_C(0x0101010101010101);
    const uint64_t high_bits = UINT64_C(0x8080808080808080);
    uint64_t quote = word ^ (ones * '"');
    uint64_t slash = word ^ (ones * '\\');
    return (((quote - ones) & ~quote) | ((slash - ones) & ~slash) |
            ((word - ones * 0x20) & ~word)) &
           high_bits;
}

static bool skip_escape(struct scanner *scanner)
{
    if (scanner->at == scanner->end) {
        return false;
    }
    uint8_t c = *scanner->at++;
    if (c != 'u') {
        return c != 0 && strchr("\"\\/bfnrt", c) != NULL;
    }
    for (int i = 0; i < 4; i++) {
        if (scanner->at == scanner->end || gv_encoding_hex_digit(*scanner->at) < 0) {
            return false;
        }
        scanner->at += 1;
    }
    return true;
}

/* The first quote, backslash or control character from `at` on, or else `end`. */
static const uint8_t *find_special(const uint8_t *at, const uint8_t *end)
{
    for (uint64_t word; (size_t)(end - at) >= sizeof word; at += sizeof word) {
        memcpy(&word, at, sizeof word);
        uint64_t marks = mark_special(word);
        if (marks != 0 && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__) {
            return at + (unsigned)__builtin_ctzll(marks) / 8;
        }
        if (marks != 0) {
            break;
        }
    }
    while (at < end && *at != '"' && *at != '\\' && *at >= 0x20) {
        at += 1;
    }
    return at;
}

/* Skip a string; `*inside` is the text between its quotes. */
static bool skip_string(struct scanner *scanner, struct gv_slice *inside)
{
    if (!match(scanner, '"')) {
        return false;
    }
    const uint8_t *from = scanner->at;
    while ((scanner->at = find_special(scanner->at, scanner->end)) < scanner->end) {
        uint8_t c = *scanner->at++;
        if (c == '"') {
            *inside = gv_slice_of(from, (size_t)(scanner->at - from) - 1);
            return true;
        }
        if (c != '\\' || !skip_escape(scanner)) {
            return false;
        }
    }
    return false;
}

static bool skip_digits(struct scanner *scanner)
{
    const uint8_t *from = scanner->at;
    while (scanner->at < scanner->end && *scanner->at >= '0' && *scanner->at <= '9') {
        scanner->at += 1;
    }
    return scanner->at > from;
}

static bool skip_number(struct scanner *scanner)
{
    (void)match(scanner, '-');
    if (!match(scanner, '0') && !skip_digits(scanner)) {
        return false;
    }
    if (match(scanner, '.') && !skip_digits(scanner)) {
        return false;
    }
    if (match(scanner, 'e') || match(scanner, 'E')) {
        (void)(match(scanner, '+') || match(scanner, '-'));
        return skip_digits(scanner);
    }
    return true;
}

static bool skip_word(struct scanner *scanner, const char *word)
{
    size_t len = strlen(word);
    if ((size_t)(scanner->end - scanner->at) < len || memcmp(scanner->at, word, len) != 0) {
        return false;
    }
    scanner->at += len;
    return true;
}

/* Skip a string, number, true, false or null. */
static bool skip_scalar(struct scanner *scanner)
{
    struct gv_slice inside;
    switch (*scanner->at) {
    case '"':
        return skip_string(scanner, &inside);
    case 't':
        return skip_word(scanner, "true");
    case 'f':
        return skip_word(scanner, "false");
    case 'n':
        return skip_word(scanner, "null");
    default:
        return skip_number(scanner);
    }
}

static bool open_bracket(struct scanner *scanner, bool is_object)
{
    if (scanner->depth == DEPTH_MAX) {
        return false;
    }
    uint8_t bit = (uint8_t)(1u << (scanner->depth & 7));
    uint8_t *byte = &scanner->is_object[scanner->depth >> 3];
    *byte = (uint8_t)(is_object ? *byte | bit : *byte & ~bit);
    scanner->depth += 1;
    scanner->at += 1;
    return true;
}

static bool in_object(const struct scanner *scanner)
{
    size_t top = scanner->depth - 1;
    return (scanner->is_object[top >> 3] >> (top & 7)) & 1;
}

/* Skip the name of a member and its colon, with the whitespace around. */
static bool skip_name(struct scanner *scanner, struct gv_slice *name)
{
    skip_blanks(scanner);
    if (!skip_string(scanner, name)) {
        return false;
    }
    skip_blanks(scanner);
    return match(scanner, ':');
}

/* After a value: skip the closing brackets down to the depth `floor`. `*more` is set when a comma
 * comes first, so that another value follows. */
static bool close_brackets(struct scanner *scanner, size_t floor, bool *more)
{
    *more = false;
    while (scanner->depth > floor) {
        skip_blanks(scanner);
        if (match(scanner, ',')) {
            struct gv_slice name;
            *more = true;
            return !in_object(scanner) || skip_name(scanner, &name);
        }
        if (!match(scanner, in_object(scanner) ? '}' : ']')) {
            return false;
        }
        scanner->depth -= 1;
    }
    return true;
}

/* Skip one value with all that is nested in it. */
static bool skip_value(struct scanner *scanner)
{
    size_t floor = scanner->depth;
    bool more = true;
    while (more) {
        skip_blanks(scanner);
        if (scanner->at == scanner->end) {
            return false;
        }
        bool is_object = *scanner->at == '{';
        if (is_object || *scanner->at == '[') {
            if (!open_bracket(scanner, is_object)) {
                return false;
            }
            skip_blanks(scanner);
            struct gv_slice name;
            bool is_empty = scanner->at < scanner->end && *scanner->at == (is_object ? '}' : ']');
            if (!is_empty) {
                if (is_object && !skip_name(scanner, &name)) {
                    return false;
                }
                continue; /* with the first value inside */
            }
        } else if (!skip_scalar(scanner)) {
            return false;
        }
        if (!close_brackets(scanner, floor, &more)) {
            return false;
        }
    }
    return true;
}

/* The members of an object, one after the other. */
struct members {
    struct scanner scanner;
    bool has_more;
    bool is_broken;
    struct gv_slice whole; /* of the last one: from its name to the end of its value */
    struct gv_slice name;
    struct gv_slice value;
    const uint8_t *comma; /* behind it; NULL: there is none */
};

static void begin_members(struct members *members, struct gv_slice object)
{
    struct scanner *scanner = &members->scanner;
    *scanner = (struct scanner){.at = object.data, .end = end_of(object)};
    skip_blanks(scanner);
    members->is_broken = !match(scanner, '{');
    skip_blanks(scanner);
    members->has_more = !members->is_broken && scanner->at < scanner->end && *scanner->at != '}';
}

/* Skip a member. `*value` is its value, without the blanks before it. */
static bool skip_member(struct scanner *scanner, struct gv_slice *name, struct gv_slice *value)
{
    if (!skip_name(scanner, name)) {
        return false;
    }
    skip_blanks(scanner);
    const uint8_t *from = scanner->at;
    bool is_valid = skip_value(scanner);
    *value = gv_slice_of(from, (size_t)(scanner->at - from));
    return is_valid;
}

static bool next_member(struct members *members)
{
    struct scanner *scanner = &members->scanner;
    if (!members->has_more) {
        return false;
    }
    skip_blanks(scanner);
    const uint8_t *from = scanner->at;
    members->is_broken = !skip_member(scanner, &members->name, &members->value);
    members->whole = gv_slice_of(from, (size_t)(scanner->at - from));
    skip_blanks(scanner);
    members->has_more = !members->is_broken && match(scanner, ',');
    members->comma = members->has_more ? scanner->at - 1 : NULL;
    return !members->is_broken;
}

/* After the last member: was the object valid? */
static bool is_closed(struct members *members)
{
    return !members->is_broken && match(&members->scanner, '}');
}

/* The same, and nothing follows it. */
static bool is_all(struct members *members)
{
    bool is_valid = is_closed(members);
    skip_blanks(&members->scanner);
    return is_valid && members->scanner.at == members->scanner.end;
}

static bool is_replaced(struct gv_slice name, const struct gv_splice_field *fields, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (gv_escape_equals(name, fields[i].name)) {
            return true;
        }
    }
    return false;
}

static enum gv_err append_fields(const struct gv_splice_field *fields, size_t count,
                                 struct gv_buf *out)
{
    for (size_t i = 0; i < count; i++) {
        enum gv_err err = gv_buf_append_format(out, "%s\"%s\":", i == 0 ? "" : ",", fields[i].name);
        if (err == GV_OK) {
            err = gv_buf_append(out, fields[i].value);
        }
        if (err != GV_OK) {
            return err;
        }
    }
    return GV_OK;
}

/* Consecutive members to be copied in one piece. */
struct kept {
    const uint8_t *from; /* NULL: none */
    const uint8_t *to;
    bool needs_comma; /* something was written before them */
};

static enum gv_err flush(struct kept *kept, struct gv_buf *out)
{
    if (kept->from == NULL) {
        return GV_OK;
    }
    enum gv_err err = kept->needs_comma ? gv_buf_append(out, gv_slice_of(",", 1)) : GV_OK;
    if (err == GV_OK) {
        err = gv_buf_append(out, gv_slice_of(kept->from, (size_t)(kept->to - kept->from)));
    }
    kept->from = NULL;
    kept->needs_comma = true;
    return err;
}

enum gv_err gv_splice(struct gv_slice body, const struct gv_splice_field *fields, size_t count,
                      struct gv_buf *out)
{
    struct members members;
    struct kept kept = {.needs_comma = count > 0};
    size_t had = out->len;
    begin_members(&members, body);
    enum gv_err err = members.is_broken ? GV_EINVAL : gv_buf_append_text(out, "{");
    err = err == GV_OK ? append_fields(fields, count, out) : err;
    while (err == GV_OK && next_member(&members)) {
        if (is_replaced(members.name, fields, count)) {
            err = flush(&kept, out);
        } else {
            kept.from = kept.from == NULL ? members.whole.data : kept.from;
            kept.to = members.whole.data + members.whole.len;
        }
    }
    if (err == GV_OK) {
        err = is_all(&members) ? flush(&kept, out) : GV_EINVAL;
    }
    err = err == GV_OK ? gv_buf_append_text(out, "}") : err;
    out->len = err == GV_OK ? out->len : had; /* no incomplete output */
    return err;
}

enum gv_err gv_splice_front(struct gv_slice body, struct gv_buf *fields, struct gv_slice *rest)
{
    struct members members;
    struct gv_slice added = gv_buf_slice(fields);
    GV_ASSERT(added.len > 2 && added.data[0] == '{' && added.data[added.len - 1] == '}');
    begin_members(&members, body);
    GV_ASSERT(!members.is_broken);
    *rest = gv_slice_of(members.scanner.at, (size_t)(members.scanner.end - members.scanner.at));
    fields->len -= 1; /* the closing brace */
    return members.has_more ? gv_buf_append_text(fields, ",") : GV_OK;
}

static bool is_named(struct gv_slice name, const char *const *names, size_t count)
{
    bool found = false;
    for (size_t i = 0; i < count && !found; i++) {
        found = gv_escape_equals(name, names[i]);
    }
    return found;
}

/* Copy the members with `names` to `taken`, each behind a comma. */
static enum gv_err copy_named(struct gv_slice body, const char *const *names, size_t count,
                              struct gv_buf *taken)
{
    struct members members;
    enum gv_err err = GV_OK;
    for (begin_members(&members, body); err == GV_OK && next_member(&members);) {
        if (is_named(members.name, names, count)) {
            err = gv_buf_append_text(taken, ",");
            err = err == GV_OK ? gv_buf_append(taken, members.whole) : err;
        }
    }
    return err != GV_OK || is_all(&members) ? err : GV_EINVAL;
}

/* Of the commas, the one behind the last member that stays goes as well. */
bool gv_splice_blank(uint8_t *data, size_t len, gv_splice_choose_fn is_chosen, void *owner)
{
    struct members members;
    const uint8_t *last_comma = NULL;
    for (begin_members(&members, gv_slice_of(data, len)); next_member(&members);) {
        if (!is_chosen(owner, members.name, members.value)) {
            last_comma = members.comma;
            continue;
        }
        memset(data + (members.whole.data - data), ' ', members.whole.len);
        const uint8_t *comma = members.comma != NULL ? members.comma : last_comma;
        if (comma != NULL) {
            data[comma - data] = ' ';
        }
    }
    return is_all(&members);
}

struct names {
    const char *const *items;
    size_t count;
};

static bool has_one_of_names(void *owner, struct gv_slice name, struct gv_slice value)
{
    const struct names *names = owner;
    (void)value;
    return is_named(name, names->items, names->count);
}

enum gv_err gv_splice_take(struct gv_buf *body, const char *const *names, size_t count,
                           struct gv_buf *taken)
{
    struct gv_slice text = gv_buf_slice(body);
    size_t had = taken->len;
    enum gv_err err = copy_named(text, names, count, taken);
    bool is_found = taken->len > had;
    if (err == GV_OK) {
        err = gv_buf_append_text(taken, is_found ? "}" : "{}");
    }
    if (err != GV_OK) {
        taken->len = had;
        return err;
    }
    if (is_found) {
        taken->data[taken->start + had] = '{'; /* it was the first comma */
        bool is_valid = gv_splice_blank(body->data + body->start, body->len, has_one_of_names,
                                        &(struct names){names, count});
        GV_ASSERT(is_valid);
    }
    return GV_OK;
}

bool gv_splice_find(struct gv_slice object, const char *name, struct gv_slice *value)
{
    struct members members;
    bool found = false;
    for (begin_members(&members, object); next_member(&members);) {
        if (gv_escape_equals(members.name, name)) {
            *value = members.value;
            found = true;
        }
    }
    return found && is_closed(&members);
}

bool gv_splice_find_set(struct gv_slice object, const char *name, struct gv_slice *value)
{
    struct gv_slice found;
    bool is_set = gv_splice_find(object, name, &found) && !gv_slice_is(found, "null");
    if (is_set) {
        *value = found;
    }
    return is_set;
}

uint64_t gv_splice_number(struct gv_slice object, const char *name, uint64_t missing)
{
    struct gv_slice value;
    uint64_t number = 0;
    return gv_splice_find(object, name, &value) && gv_slice_to_u64(value, &number) ? number
                                                                                   : missing;
}

enum gv_err gv_splice_append(const struct gv_slice *pieces, size_t count, struct gv_buf *out)
{
    size_t had = out->len;
    enum gv_err err = GV_OK;
    for (size_t i = 0; i < count && err == GV_OK; i++) {
        err = gv_buf_append(out, pieces[i]);
    }
    out->len = err == GV_OK ? out->len : had;
    return err;
}

size_t gv_splice_error(struct gv_slice text)
{
    struct scanner scanner = {.at = text.data, .end = end_of(text)};
    if (text.len > 0 && skip_value(&scanner)) {
        skip_blanks(&scanner);
        if (scanner.at == scanner.end) {
            return SIZE_MAX;
        }
    }
    return (size_t)(scanner.at - text.data);
}

bool gv_splice_next(struct gv_slice *array, struct gv_slice *element)
{
    struct scanner scanner = {.at = array->data, .end = end_of(*array)};
    skip_blanks(&scanner);
    if (array->len == 0 || !(match(&scanner, '[') || match(&scanner, ','))) {
        return false;
    }
    skip_blanks(&scanner);
    const uint8_t *from = scanner.at;
    if (scanner.at == scanner.end || *scanner.at == ']' || !skip_value(&scanner)) {
        return false;
    }
    *element = gv_slice_of(from, (size_t)(scanner.at - from));
    *array = gv_slice_of(scanner.at, (size_t)(scanner.end - scanner.at));
    return true;
}

bool gv_splice_next_member(struct gv_slice *object, struct gv_slice *name, struct gv_slice *value)
{
    struct scanner scanner = {.at = object->data, .end = end_of(*object)};
    skip_blanks(&scanner);
    if (object->len == 0 || !(match(&scanner, '{') || match(&scanner, ','))) {
        return false;
    }
    if (!skip_member(&scanner, name, value)) {
        return false;
    }
    *object = gv_slice_of(scanner.at, (size_t)(scanner.end - scanner.at));
    return true;
}
