/*
 * splice.c - the JSON scanner for whole buffers, and the edits that are built on it.
 *
 * The scanner checks the whole grammar, so that the output is always valid JSON. It keeps the kinds
 * of the open brackets in an array instead of using recursion, so that deep nesting cannot
 * overflow the stack.
 */
#include "grapevine/http/splice.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/encoding.h"

/* Limit of requests: Nesting of JSON. Beyond: 400 where the node has to change the body, as for PD
 * disaggregation with vLLM or of batches. */
#define DEPTH_MAX 1024

struct scanner {
    const uint8_t *at;
    const uint8_t *end;
    gv_splice_visit_fn visit; /* NULL: none */
    void *owner;
};

static struct scanner scanner_of(struct gv_slice text)
{
    /* An absent value has no address, and C allows no arithmetic on that. */
    return (struct scanner){.at = text.data,
                            .end = text.len > 0 ? text.data + text.len : text.data};
}

static struct gv_slice since(const struct scanner *scanner, const uint8_t *from)
{
    return gv_slice_of(from, (size_t)(scanner->at - from));
}

static struct gv_slice rest_of(const struct scanner *scanner)
{
    return gv_slice_of(scanner->at, (size_t)(scanner->end - scanner->at));
}

static bool is_blank(uint8_t c)
{
    return c <= ' ' && (c == ' ' || c == '\n' || c == '\t' || c == '\r');
}

static inline void skip_blanks(struct scanner *scanner)
{
    while (scanner->at < scanner->end && is_blank(*scanner->at)) {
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

static inline bool match_token(struct scanner *scanner, uint8_t c)
{
    skip_blanks(scanner);
    return match(scanner, c);
}

typedef uint8_t eight_bytes __attribute__((vector_size(8)));

/* Mark those of the eight bytes that have a special meaning in a string: a quote, a backslash or a
 * control character. */
static uint64_t mark_special(uint64_t word)
{
    eight_bytes bytes = (eight_bytes)word;
    return (uint64_t)((bytes == '"') | (bytes == '\\') | (bytes < 0x20));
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
static inline bool skip_string(struct scanner *scanner, struct gv_slice *inside)
{
    if (!match_token(scanner, '"')) {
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

/* Skip a string, number, true, false or null, or the bracket that opens another value. */
static bool skip_token(struct scanner *scanner)
{
    struct gv_slice inside;
    switch (*scanner->at) {
    case '{':
    case '[':
        scanner->at += 1;
        return true;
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

/* Skip the name of a member and its colon. */
static inline bool skip_name(struct scanner *scanner, struct gv_slice *name)
{
    return skip_string(scanner, name) && match_token(scanner, ':');
}

/* Skip one value with all that is nested in it. */
static bool skip_value(struct scanner *scanner)
{
    uint8_t closers[DEPTH_MAX]; /* the bracket that ends each open object or array */
    uint32_t depth = 0;
    struct gv_slice name = {NULL, 0};
    do {
        skip_blanks(scanner);
        const uint8_t *from = scanner->at;
        bool opens = from < scanner->end && (*from == '{' || *from == '[');
        if (from == scanner->end || (opens && depth == DEPTH_MAX) || !skip_token(scanner)) {
            return false;
        }
        if (scanner->visit != NULL) {
            scanner->visit(scanner->owner, name, since(scanner, from), depth);
        }
        if (opens) {
            closers[depth++] = *from == '{' ? '}' : ']';
        }
        for (; depth > 0 && match_token(scanner, closers[depth - 1]); opens = false) {
            depth -= 1;
        }
        name = gv_slice_of(NULL, 0);
        if (depth > 0 && (!(opens || match(scanner, ',')) ||
                          (closers[depth - 1] == '}' && !skip_name(scanner, &name)))) {
            return false;
        }
    } while (depth > 0);
    return true;
}

/* The same, and `*value` is the value without the blanks before it. */
static inline bool take_value(struct scanner *scanner, struct gv_slice *value)
{
    skip_blanks(scanner);
    const uint8_t *from = scanner->at;
    if (!skip_value(scanner)) {
        return false;
    }
    *value = since(scanner, from);
    return true;
}

/* The members of an object, one after the other. Only `scanner` is set at first. */
struct members {
    struct scanner scanner;
    const uint8_t *comma;  /* before the last member that was read; NULL: it is the first */
    struct gv_slice whole; /* that member, from its name to the end of its value */
    struct gv_slice name;
    struct gv_slice value;
};

static bool next_member(struct members *members)
{
    struct scanner scanner = members->scanner;
    bool is_first = members->whole.len == 0;
    if (!match_token(&scanner, is_first ? '{' : ',')) {
        return false;
    }
    members->comma = is_first ? NULL : scanner.at - 1;
    if (!skip_name(&scanner, &members->name) || !take_value(&scanner, &members->value)) {
        return false;
    }
    members->whole = since(&scanner, members->name.data - 1);
    members->scanner.at = scanner.at;
    return true;
}

/* After the last member: was the object valid? */
static bool is_closed(struct members *members)
{
    return (members->whole.len > 0 || match_token(&members->scanner, '{')) &&
           match_token(&members->scanner, '}');
}

/* The same, and nothing follows it. */
static bool is_all(struct members *members)
{
    return is_closed(members) && gv_splice_trim(rest_of(&members->scanner)).len == 0;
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

enum gv_err gv_splice(struct gv_slice body, const struct gv_splice_field *fields, size_t count,
                      struct gv_buf *out)
{
    struct members members = {.scanner = scanner_of(body)};
    const uint8_t *kept_to = NULL; /* the end of the previous member, if that was kept */
    size_t had = out->len;
    enum gv_err err = gv_buf_append_text(out, "{");
    err = err == GV_OK ? append_fields(fields, count, out) : err;
    while (err == GV_OK && next_member(&members)) {
        bool is_kept = !is_replaced(members.name, fields, count);
        struct gv_slice pieces[] = {
            gv_slice_of(",", kept_to == NULL && out->len > had + 1 ? 1 : 0),
            since(&members.scanner, kept_to != NULL ? kept_to : members.whole.data)};
        err = gv_splice_append(pieces, is_kept ? 2 : 0, out);
        kept_to = is_kept ? members.scanner.at : NULL;
    }
    if (err == GV_OK) {
        err = is_all(&members) ? gv_buf_append_text(out, "}") : GV_EINVAL;
    }
    out->len = err == GV_OK ? out->len : had; /* no incomplete output */
    return err;
}

enum gv_err gv_splice_front(struct gv_slice body, struct gv_buf *fields, struct gv_slice *rest)
{
    struct scanner scanner = scanner_of(body);
    struct gv_slice added = gv_buf_slice(fields);
    GV_ASSERT(added.len > 2 && added.data[0] == '{' && added.data[added.len - 1] == '}');
    bool is_object = match_token(&scanner, '{');
    GV_ASSERT(is_object);
    skip_blanks(&scanner);
    *rest = rest_of(&scanner);
    fields->len -= 1; /* the closing brace */
    return match(&scanner, '"') ? gv_buf_append_text(fields, ",") : GV_OK;
}

enum gv_err gv_splice_add_last(struct gv_buf *object, const char *name, struct gv_slice value)
{
    struct gv_slice text = gv_splice_trim(gv_buf_slice(object));
    if (text.len < 2 || text.data[text.len - 1] != '}') {
        return GV_EINVAL;
    }
    size_t brace_at = (size_t)(text.data - gv_buf_slice(object).data) + text.len - 1;
    struct gv_slice pieces[] = {gv_slice_text(gv_splice_is_empty(text) ? "\"" : ",\""),
                                gv_slice_text(name), GV_SLICE("\":"), value, GV_SLICE("}")};
    size_t bytes = strlen(name) + value.len + strlen(",\"\":}");
    object->max_bytes += bytes;
    enum gv_err err = gv_buf_fit(object, bytes);
    if (err != GV_OK) {
        return err;
    }
    object->len = brace_at;
    return gv_splice_append(pieces, sizeof pieces / sizeof pieces[0], object);
}

/* A member goes with the comma behind it. If it is the last, the comma behind the last member that
 * stays goes instead. */
bool gv_splice_blank(uint8_t *data, size_t len, gv_splice_choose_fn is_chosen, void *owner)
{
    struct members members = {.scanner = scanner_of(gv_slice_of(data, len))};
    const uint8_t *kept_comma = NULL;
    bool was_chosen = false;
    while (next_member(&members)) {
        if (was_chosen) {
            data[members.comma - data] = ' ';
        } else {
            kept_comma = members.comma;
        }
        was_chosen = is_chosen(owner, members.name, members.value);
        if (was_chosen) {
            memset(data + (members.whole.data - data), ' ', members.whole.len);
        }
    }
    if (was_chosen && kept_comma != NULL) {
        data[kept_comma - data] = ' ';
    }
    return is_all(&members);
}

struct names {
    const char *const *items;
    size_t count;
};

static bool is_named(void *owner, struct gv_slice name, struct gv_slice value)
{
    const struct names *names = owner;
    bool found = false;
    (void)value;
    for (size_t i = 0; i < names->count && !found; i++) {
        found = gv_escape_equals(name, names->items[i]);
    }
    return found;
}

bool gv_splice_blank_named(struct gv_buf *body, const char *name)
{
    return gv_splice_blank(body->data + body->start, body->len, is_named,
                           &(struct names){&name, 1});
}

enum gv_err gv_splice_take(struct gv_buf *body, const char *const *names, size_t count,
                           struct gv_buf *taken)
{
    struct members members = {.scanner = scanner_of(gv_buf_slice(body))};
    struct names wanted = {names, count};
    size_t had = taken->len;
    enum gv_err err = GV_OK;
    while (err == GV_OK && next_member(&members)) {
        if (is_named(&wanted, members.name, members.value)) {
            err = gv_buf_append_text(taken, taken->len > had ? "," : "{");
            err = err == GV_OK ? gv_buf_append(taken, members.whole) : err;
        }
    }
    bool is_found = taken->len > had;
    if (err == GV_OK) {
        err = is_all(&members) ? gv_buf_append_text(taken, is_found ? "}" : "{}") : GV_EINVAL;
    }
    if (err == GV_OK && is_found) {
        (void)gv_splice_blank(body->data + body->start, body->len, is_named, &wanted);
    }
    taken->len = err == GV_OK ? taken->len : had;
    return err;
}

bool gv_splice_find(struct gv_slice object, const char *name, struct gv_slice *value)
{
    struct members members = {.scanner = scanner_of(object)};
    bool found = false;
    while (next_member(&members)) {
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

struct gv_slice gv_splice_trim(struct gv_slice text)
{
    struct scanner scanner = scanner_of(text);
    skip_blanks(&scanner);
    while (scanner.end > scanner.at && is_blank(scanner.end[-1])) {
        scanner.end -= 1;
    }
    return rest_of(&scanner);
}

bool gv_splice_is_empty(struct gv_slice value)
{
    struct scanner scanner = scanner_of(value);
    return match(&scanner, '"')   ? match(&scanner, '"')
           : match(&scanner, '[') ? match_token(&scanner, ']')
                                  : match(&scanner, '{') && match_token(&scanner, '}');
}

size_t gv_splice_visit(struct gv_slice text, gv_splice_visit_fn visit, void *owner)
{
    struct scanner scanner = scanner_of(text);
    scanner.visit = visit;
    scanner.owner = owner;
    bool is_valid = skip_value(&scanner);
    if (is_valid) {
        skip_blanks(&scanner);
    }
    return is_valid && scanner.at == scanner.end ? SIZE_MAX : since(&scanner, text.data).len;
}

bool gv_splice_next(struct gv_slice *array, struct gv_slice *element)
{
    struct scanner scanner = scanner_of(*array);
    if (!(match_token(&scanner, '[') || match(&scanner, ',')) || !take_value(&scanner, element)) {
        return false;
    }
    *array = rest_of(&scanner);
    return true;
}

bool gv_splice_next_member(struct gv_slice *object, struct gv_slice *name, struct gv_slice *value)
{
    struct scanner scanner = scanner_of(*object);
    if (!(match_token(&scanner, '{') || match(&scanner, ',')) || !skip_name(&scanner, name) ||
        !take_value(&scanner, value)) {
        return false;
    }
    *object = rest_of(&scanner);
    return true;
}
