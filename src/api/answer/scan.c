/* scan.c - see scan.h. */
#include "grapevine/api/scan.h"
#include "api/slices.h"

/* Continue to match a name that the end of a read has split. Returns false if no name matches. */
static bool read_name(struct gv_scan *scan, const struct gv_scan_names *names,
                      struct gv_slice *bytes)
{
    size_t had = scan->bytes;
    for (uint32_t i = 0; i < GV_SCAN_NAMES_MAX; i++) {
        struct gv_slice name = names->names[i];
        if (name.len <= had ||
            (had > 0 && memcmp(name.data, names->names[scan->name].data, had) != 0)) {
            continue;
        }
        size_t len = name.len - had < bytes->len ? name.len - had : bytes->len;
        if (memcmp(name.data + had, bytes->data, len) == 0) {
            bool is_whole = had + len == name.len;
            *scan = (struct gv_scan){is_whole ? GV_SCAN_BEHIND_NAME : GV_SCAN_IN_NAME, i,
                                     (uint32_t)(had + len)};
            gv_slice_skip(bytes, len);
            return true;
        }
    }
    return false;
}

/* Advance `*bytes` past the next complete name. Returns false if there is none. */
static bool find_name(struct gv_scan *scan, const struct gv_scan_names *names,
                      struct gv_slice *bytes)
{
    const uint8_t *end = bytes->data + bytes->len;
    for (const uint8_t *at = bytes->data;
         (at = memchr(at, names->ending.data[0], (size_t)(end - at))) != NULL; at++) {
        size_t to = (size_t)(at - bytes->data) + names->ending.len;
        if (to > bytes->len || bytes->data[to - 1] != '"' || at[1] != names->ending.data[1]) {
            continue;
        }
        for (uint32_t i = 0; i < GV_SCAN_NAMES_MAX; i++) {
            struct gv_slice name = names->names[i];
            if (name.len > 0 && name.len <= to && bytes->data[to - name.len] == '"' &&
                memcmp(bytes->data + to - name.len, name.data, name.len) == 0) {
                *scan = (struct gv_scan){.state = GV_SCAN_BEHIND_NAME, .name = i};
                gv_slice_skip(bytes, to);
                return true;
            }
        }
    }
    return false;
}

/* `bytes` contain no complete name, but one may start at their last quote and continue in the next
 * read. Most reads of a stream end with a line break, which ends this search at once. */
static void note_cut_name(struct gv_scan *scan, const struct gv_scan_names *names,
                          struct gv_slice bytes)
{
    for (size_t len = 1; len <= bytes.len && len < GV_SCAN_NAME_BYTES_MAX; len++) {
        struct gv_slice tail = gv_slice_of(bytes.data + bytes.len - len, len);
        if (tail.data[0] == '"') {
            scan->bytes = 0;
            (void)read_name(scan, names, &tail);
            return;
        }
        if (tail.data[0] == '\n') {
            return;
        }
    }
}

static void find_value(struct gv_scan *scan, bool is_text, struct gv_slice *bytes)
{
    uint8_t c = bytes->data[0];
    if (c == ':' || c == ' ') {
        gv_slice_skip(bytes, 1);
    } else if (is_text ? c == '"' : gv_is_digit(c)) {
        scan->state = GV_SCAN_IN_VALUE;
        scan->bytes = 0;
        gv_slice_skip(bytes, is_text ? 1 : 0);
    } else {
        scan->state = GV_SCAN_SEARCHING;
    }
}

static struct gv_scan_part read_value(struct gv_scan *scan, bool is_text, struct gv_slice *bytes)
{
    size_t len = 0;
    while (len < bytes->len &&
           (is_text ? bytes->data[len] != '"' : gv_is_digit(bytes->data[len]))) {
        len += 1;
    }
    struct gv_scan_part part = {gv_slice_of(bytes->data, len), scan->name, scan->bytes,
                                len < bytes->len};
    scan->state = part.is_last ? GV_SCAN_SEARCHING : GV_SCAN_IN_VALUE;
    scan->bytes += (uint32_t)len;
    gv_slice_skip(bytes, len);
    return part;
}

bool gv_scan_next(struct gv_scan *scan, const struct gv_scan_names *names, struct gv_slice *bytes,
                  struct gv_scan_part *part)
{
    while (bytes->len > 0) {
        switch (scan->state) {
        case GV_SCAN_SEARCHING:
            if (!find_name(scan, names, bytes)) {
                note_cut_name(scan, names, *bytes);
                return false;
            }
            break;
        case GV_SCAN_IN_NAME:
            if (!read_name(scan, names, bytes)) {
                scan->state = GV_SCAN_SEARCHING;
            }
            break;
        case GV_SCAN_BEHIND_NAME:
            find_value(scan, names->are_texts, bytes);
            break;
        case GV_SCAN_IN_VALUE:
            *part = read_value(scan, names->are_texts, bytes);
            return true;
        }
    }
    return false;
}
