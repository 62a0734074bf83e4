/*
 * json.cc - implements json.h by simdjson's on-demand interface. The only C++ file.
 *
 * simdjson is used because every request body is parsed here, and a body can have megabytes: it
 * visits single values and builds no tree. jansson, which does build one, reads the small texts of
 * the admin API and of engine metadata. simdjson is compiled without exceptions and allocates by
 * nothrow new, so that no exception can reach the C code.
 */
#define SIMDJSON_EXCEPTIONS         0
#define SIMDJSON_DEVELOPMENT_CHECKS 0

/* Some C++ warnings are disabled for our headers, which are written for C, and for simdjson. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#pragma GCC diagnostic ignored "-Wpedantic"
#if defined(__clang__)
#pragma GCC diagnostic ignored "-Wc++20-designator"
#pragma GCC diagnostic ignored "-Wc99-extensions"
#else
#pragma GCC diagnostic ignored "-Wc++20-extensions"
#endif
#include "api/request/json.h"
extern "C" {
#include "grapevine/base/mem.h"
#include "grapevine/base/mem_limit.h"
}
#include <simdjson.h>
#pragma GCC diagnostic pop

#include <cstring>
#include <new>
#include <string_view>

namespace ondemand = simdjson::ondemand;

namespace
{

/* A reader that needed more than this for one large text frees its memory afterwards. */
constexpr size_t keep_bytes = size_t(8) << 20;
constexpr size_t smallest_bytes = size_t(64) << 10;
/* For a longer text, the parser's memory counts against the process's limit (mem_limit.h). */
constexpr size_t unreserved_bytes = size_t(1) << 20;

bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\n' || c == '\t' || c == '\r';
}

gv_slice slice_of(std::string_view text)
{
    while (!text.empty() && is_blank(uint8_t(text.back()))) {
        text.remove_suffix(1);
    }
    return gv_slice_of(text.data(), text.size());
}

/* The next quote from `at` on that no backslash escapes, or the end of the text. */
size_t find_quote(std::string_view text, size_t at)
{
    for (; (at = text.find('"', at)) != std::string_view::npos; at++) {
        size_t backslashes = 0;
        while (backslashes < at && text[at - 1 - backslashes] == '\\') {
            backslashes += 1;
        }
        if (backslashes % 2 == 0) {
            return at;
        }
    }
    return text.size();
}

/* Return an upper bound on the memory that parsing `text` makes resident. simdjson allocates almost
 * six times the text's length, but writes only four bytes per JSON token, and the member names.
 * Every byte outside strings is counted as a token. */
size_t most_bytes_written(std::string_view text)
{
    size_t bytes = 0;
    for (size_t at = 0; at < text.size();) {
        size_t open = find_quote(text, at);
        size_t close = find_quote(text, open + 1);
        size_t behind = text.find_first_not_of(" \n\t\r", close + 1);
        bool is_name = behind != std::string_view::npos && text[behind] == ':';
        bytes += (open - at + 1) * sizeof(uint32_t) + (is_name ? close - open : 0);
        at = close + 1;
    }
    return bytes;
}

ondemand::value &value_of(gv_json_value *value)
{
    return *reinterpret_cast<ondemand::value *>(value);
}

gv_json_value *handle_of(ondemand::value &value)
{
    return reinterpret_cast<gv_json_value *>(&value);
}

enum gv_json_kind kind_of(uint8_t c)
{
    switch (c) {
    case '{':
        return GV_JSON_OBJECT;
    case '[':
        return GV_JSON_ARRAY;
    case '"':
        return GV_JSON_STRING;
    case 't':
    case 'f':
        return GV_JSON_BOOL;
    case 'n':
        return GV_JSON_NULL;
    case '-':
        return GV_JSON_NUMBER;
    default:
        return c >= '0' && c <= '9' ? GV_JSON_NUMBER : GV_JSON_BROKEN;
    }
}

/* What a client can do something about. */
const char *trouble_of(simdjson::error_code code)
{
    switch (code) {
    case simdjson::EMPTY:
        return "it is empty";
    case simdjson::UTF8_ERROR:
        return "it is not UTF-8";
    case simdjson::UNCLOSED_STRING:
        return "the quote that ends a string is missing";
    default:
        return "";
    }
}

/* The bytes from the start of a value to the next structural character. */
std::string_view token_of(ondemand::value &value)
{
    return value.raw_json_token();
}

gv_err walk_members(ondemand::object &object, gv_json_member_fn on_member, void *owner)
{
    for (auto field : object) {
        std::string_view name;
        ondemand::value value;
        if (field.unescaped_key().get(name) != simdjson::SUCCESS ||
            field.value().get(value) != simdjson::SUCCESS) {
            return GV_EINVAL;
        }
        gv_err err = on_member(owner, gv_slice_of(name.data(), name.size()), handle_of(value));
        if (err != GV_OK) {
            return err;
        }
    }
    return GV_OK;
}

} // namespace

struct gv_json {
    ondemand::parser parser;
    uint8_t *text = nullptr;       /* owned: the padded copy */
    const uint8_t *base = nullptr; /* the text being parsed: `text`, or memory of the caller */
    const char *trouble = "";      /* see gv_json_trouble() */
    size_t room = 0; /* length for which the parser, and `text` without padding, have memory */
    size_t reserved_bytes = 0; /* reserved for the parser with gv_mem_limit_reserve() */
};

static void shrink(gv_json *json)
{
    gv_mem_free(GV_MEM_BUFFER, json->text);
    json->text = nullptr;
    json->room = 0;
    json->parser = ondemand::parser();
    gv_mem_limit_release(json->reserved_bytes);
    json->reserved_bytes = 0;
}

/* Reserve the parser's memory for a large text. Errors: GV_ENOMEM; GV_ETOOBIG the text and that
 * memory could never fit into the limit together. */
static gv_err reserve(gv_json *json, gv_slice text)
{
    if (text.len <= unreserved_bytes) {
        return GV_OK;
    }
    size_t bytes = most_bytes_written({reinterpret_cast<const char *>(text.data), text.len});
    if (bytes <= json->reserved_bytes) {
        return GV_OK;
    }
    if (text.len + bytes > gv_mem_limit() / 8 * GV_MEM_LIMIT_NEW_EIGHTHS) {
        return GV_ETOOBIG;
    }
    gv_err err = gv_mem_limit_reserve(bytes - json->reserved_bytes);
    json->reserved_bytes = err == GV_OK ? bytes : json->reserved_bytes;
    return err;
}

/* Allocate memory to parse a text of `len` bytes, and with `copies` also for a copy of it. */
static gv_err make_room(gv_json *json, size_t len, bool copies)
{
    if (json->room > keep_bytes && len <= keep_bytes) {
        shrink(json);
    }
    if (len > json->room) {
        size_t room = json->room < smallest_bytes ? smallest_bytes : json->room;
        while (room < len) {
            room = len > keep_bytes ? len : room * 2;
        }
        shrink(json);
        if (json->parser.allocate(room) != simdjson::SUCCESS) {
            shrink(json);
            return GV_ENOMEM;
        }
        json->room = room;
    }
    if (copies && json->text == nullptr) {
        json->text = static_cast<uint8_t *>(
            gv_mem_resize(GV_MEM_BUFFER, nullptr, json->room + simdjson::SIMDJSON_PADDING));
    }
    return copies && json->text == nullptr ? GV_ENOMEM : GV_OK;
}

/* Set `base` to the text with padding behind it, and copy the text if it has none. */
static gv_err pad(gv_json *json, gv_slice text, size_t spare)
{
    bool copies = spare < simdjson::SIMDJSON_PADDING;
    gv_err err = make_room(json, text.len, copies);
    err = err == GV_OK ? reserve(json, text) : err;
    if (err != GV_OK) {
        return err;
    }
    json->base = text.data;
    if (copies) {
        std::memcpy(json->text, text.data, text.len);
        std::memset(json->text + text.len, 0, simdjson::SIMDJSON_PADDING);
        json->base = json->text;
    }
    return GV_OK;
}

extern "C" {

enum gv_err gv_json_new(struct gv_json **json)
{
    void *memory = gv_mem_new(GV_MEM_BUFFER, sizeof(gv_json));
    if (memory == nullptr) {
        return GV_ENOMEM;
    }
    *json = new (memory) gv_json();
    return GV_OK;
}

void gv_json_free(struct gv_json *json)
{
    if (json != nullptr) {
        shrink(json);
        json->~gv_json();
        gv_mem_free(GV_MEM_BUFFER, json);
    }
}

enum gv_err gv_json_read(struct gv_json *json, struct gv_slice text, size_t spare,
                         gv_json_member_fn on_member, void *owner)
{
    json->trouble = text.len == 0 ? "it is empty" : "";
    if (text.len == 0) {
        return GV_EINVAL;
    }
    gv_err err = pad(json, text, spare);
    if (err != GV_OK) {
        return err;
    }
    ondemand::document document;
    simdjson::error_code code =
        json->parser.iterate(json->base, text.len, text.len + simdjson::SIMDJSON_PADDING)
            .get(document);
    if (code != simdjson::SUCCESS) {
        json->trouble = trouble_of(code);
        return code == simdjson::MEMALLOC ? GV_ENOMEM : GV_EINVAL;
    }
    size_t first = 0;
    while (first < text.len && is_blank(json->base[first])) {
        first += 1;
    }
    if (first == text.len || kind_of(json->base[first]) == GV_JSON_BROKEN) {
        return GV_EINVAL;
    }
    ondemand::object object;
    if (json->base[first] != '{') {
        return GV_EMISMATCH;
    }
    if (document.get_object().get(object) != simdjson::SUCCESS) {
        return GV_EINVAL;
    }
    err = walk_members(object, on_member, owner);
    if (err == GV_OK && document.current_location().error() != simdjson::OUT_OF_BOUNDS) {
        err = GV_EINVAL; /* data behind the object */
    }
    return err;
}

const char *gv_json_trouble(const struct gv_json *json)
{
    return json->trouble;
}

enum gv_json_kind gv_json_kind_of(struct gv_slice raw)
{
    return raw.len == 0 ? GV_JSON_BROKEN : kind_of(raw.data[0]);
}

size_t gv_json_offset(const struct gv_json *json, struct gv_slice raw)
{
    return size_t(raw.data - json->base);
}

enum gv_json_kind gv_json_kind(struct gv_json_value *value)
{
    std::string_view token = token_of(value_of(value));
    return token.empty() ? GV_JSON_BROKEN : kind_of(uint8_t(token[0]));
}

enum gv_json_kind gv_json_first_kind(struct gv_json_value *value)
{
    /* the token of an array is its '[' and the whitespace behind; the padding ends the text */
    std::string_view token = token_of(value_of(value));
    const uint8_t *at = reinterpret_cast<const uint8_t *>(token.data()) + 1;
    while (is_blank(*at)) {
        at += 1;
    }
    return kind_of(*at);
}

enum gv_err gv_json_members(struct gv_json_value *value, gv_json_member_fn on_member, void *owner)
{
    ondemand::object object;
    if (value_of(value).get_object().get(object) != simdjson::SUCCESS) {
        return GV_EINVAL;
    }
    return walk_members(object, on_member, owner);
}

enum gv_err gv_json_items(struct gv_json_value *value, gv_json_item_fn on_item, void *owner)
{
    ondemand::array array;
    if (value_of(value).get_array().get(array) != simdjson::SUCCESS) {
        return GV_EINVAL;
    }
    for (auto item : array) {
        ondemand::value inner;
        if (item.get(inner) != simdjson::SUCCESS) {
            return GV_EINVAL;
        }
        gv_err err = on_item(owner, handle_of(inner));
        if (err != GV_OK) {
            return err;
        }
    }
    return GV_OK;
}

enum gv_err gv_json_string(struct gv_json_value *value, struct gv_slice *raw)
{
    gv_slice token = slice_of(token_of(value_of(value)));
    if (token.len < 2 || token.data[0] != '"' || token.data[token.len - 1] != '"') {
        return GV_EINVAL;
    }
    *raw = gv_slice_of(token.data + 1, token.len - 2);
    return GV_OK;
}

enum gv_err gv_json_raw(struct gv_json_value *value, struct gv_slice *raw)
{
    std::string_view text;
    ondemand::array array;
    ondemand::object object;
    simdjson::error_code code = simdjson::SUCCESS;
    enum gv_json_kind kind = gv_json_kind(value);
    if (kind == GV_JSON_ARRAY) {
        code = value_of(value).get_array().get(array);
        code = code == simdjson::SUCCESS ? array.raw_json().get(text) : code;
    } else if (kind == GV_JSON_OBJECT) {
        code = value_of(value).get_object().get(object);
        code = code == simdjson::SUCCESS ? object.raw_json().get(text) : code;
    } else {
        text = token_of(value_of(value));
    }
    if (code != simdjson::SUCCESS || kind == GV_JSON_BROKEN) {
        return GV_EINVAL;
    }
    *raw = slice_of(text);
    return GV_OK;
}

enum gv_err gv_json_bool(struct gv_json_value *value, bool *result)
{
    return value_of(value).get_bool().get(*result) == simdjson::SUCCESS ? GV_OK : GV_EINVAL;
}
}
