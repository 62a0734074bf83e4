/* duration.c - see duration.h. */
#include "grapevine/http/duration.h"

#define NS_PER_MS UINT64_C(1000000)
#define NS_PER_S  (1000 * NS_PER_MS)
#define MAX_NS    (GV_DURATION_MAX_MS * NS_PER_MS)

static bool is_numeric(uint8_t byte)
{
    return (byte >= '0' && byte <= '9') || byte == '.';
}

/* Take the bytes off the front of `*text` for which is_numeric() is `numeric`. */
static struct gv_slice take_run(struct gv_slice *text, bool numeric)
{
    struct gv_slice run = gv_slice_of(text->data, 0);
    while (run.len < text->len && is_numeric(text->data[run.len]) == numeric) {
        run.len++;
    }
    *text = gv_slice_of(text->data + run.len, text->len - run.len);
    return run;
}

/* 0: there is no such unit. */
static uint64_t unit_ns(struct gv_slice name)
{
    static const struct {
        const char *name;
        uint64_t ns;
    } units[] = {{"h", 3600 * NS_PER_S}, {"m", 60 * NS_PER_S}, {"s", NS_PER_S}, {"ms", NS_PER_MS},
                 {"us", 1000},           {"\xc2\xb5s", 1000},  {"ns", 1}};
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (gv_slice_is(name, units[i].name)) {
            return units[i].ns;
        }
    }
    return 0;
}

static uint64_t at_most_max(uint64_t ns)
{
    return ns < MAX_NS ? ns : MAX_NS;
}

/* Add `number` times `unit` to `*sum_ns`. false: it has no digit, or two points. */
static bool add_part(struct gv_slice number, uint64_t unit, uint64_t *sum_ns)
{
    uint64_t ns = 0;
    bool has_point = false;
    for (size_t i = 0; i < number.len; i++) {
        if (number.data[i] == '.') {
            if (has_point) {
                return false;
            }
            has_point = true;
        } else {
            unit /= has_point ? 10 : 1;
            ns = at_most_max(ns * (has_point ? 1 : 10) + (uint64_t)(number.data[i] - '0') * unit);
        }
    }
    *sum_ns = at_most_max(*sum_ns + ns);
    return number.len > (has_point ? 1u : 0u);
}

bool gv_duration_parse(struct gv_slice text, uint64_t *ms)
{
    uint64_t sum_ns = 0;
    size_t whole_len = text.len;
    if (whole_len == 0) {
        return false;
    }
    while (text.len > 0) {
        struct gv_slice number = take_run(&text, true);
        uint64_t unit = number.len == whole_len ? NS_PER_S : unit_ns(take_run(&text, false));
        if (unit == 0 || !add_part(number, unit, &sum_ns)) {
            return false;
        }
    }
    *ms = (sum_ns + NS_PER_MS - 1) / NS_PER_MS;
    return true;
}

bool gv_duration_parse_ms(struct gv_slice text, uint64_t *ms)
{
    uint64_t ns = 0;
    if (text.len == 0 || !add_part(take_run(&text, true), NS_PER_MS, &ns) || text.len > 0) {
        return false;
    }
    *ms = (ns + NS_PER_MS - 1) / NS_PER_MS;
    return true;
}
