/* media.c - see media.h. */
#include "api/request/media.h"
#include "api/slices.h"

#include "grapevine/http/splice.h"

/* ---- lists ---- */

/* Take the next value from `*list`, a string without its quotes. At the end its data is NULL. */
static struct gv_slice next_item(struct gv_slice *list)
{
    struct gv_slice item = {NULL, 0};
    bool is_string = gv_splice_next(list, &item) && item.data[0] == '"';
    return is_string ? gv_slice_of(item.data + 1, item.len - 2) : item;
}

static bool is_list(struct gv_slice media)
{
    return media.len > 0 && media.data[0] == '[';
}

struct gv_slice gv_media_of_prompt(struct gv_slice media, uint32_t index)
{
    if (!is_list(media)) {
        return media;
    }
    struct gv_slice item = next_item(&media);
    for (uint32_t i = 0; i < index && item.data != NULL; i++) {
        item = next_item(&media);
    }
    return gv_slice_is(item, "null") ? gv_slice_of(NULL, 0) : item;
}

/* The media of one kind that are not written yet. */
struct queue {
    struct gv_slice media;
    bool is_list;
    uint32_t count;              /* in all */
    struct gv_slice placeholder; /* empty: none was found */
};

/* Take the next one; nothing when all are taken. */
static struct gv_slice take(struct queue *queue)
{
    if (queue->is_list) {
        return next_item(&queue->media);
    }
    struct gv_slice item = queue->media;
    queue->media = gv_slice_of(NULL, 0);
    return item;
}

static struct queue queue_of(struct gv_slice media)
{
    struct queue queue = {.media = media, .is_list = is_list(media)};
    struct queue counted = queue;
    while (take(&counted).data != NULL) {
        queue.count += 1;
    }
    return queue;
}

/* ---- placeholders ---- */

#define NAME_BYTES_MAX 32 /* of a placeholder in a text */

/* The next token id at or behind `at`. Equal ones in a row are one: engines accept a placeholder
 * for each token that an image becomes, too. */
static struct gv_slice next_token(struct gv_slice prompt, size_t at, struct gv_slice last)
{
    while (at < prompt.len) {
        while (at < prompt.len && !gv_is_digit(prompt.data[at])) {
            at += 1;
        }
        size_t from = at;
        while (at < prompt.len && gv_is_digit(prompt.data[at])) {
            at += 1;
        }
        struct gv_slice token = gv_slice_of(prompt.data + from, at - from);
        if (!gv_slice_equal(token, last)) {
            return token;
        }
    }
    return gv_slice_of(NULL, 0);
}

static bool has_word(struct gv_slice name, const char *word)
{
    size_t len = strlen(word);
    for (size_t at = 0; at + len <= name.len; at++) {
        if (gv_slice_equal_nocase(gv_slice_of(name.data + at, len), gv_slice_text(word))) {
            return true;
        }
    }
    return false;
}

/* <image>, <|image_pad|>, <start_of_image>, [IMG], <|audio|>, <|video_pad|> */
static bool names_media(struct gv_slice name)
{
    return has_word(name, "image") || has_word(name, "img") || has_word(name, "audio") ||
           has_word(name, "video");
}

/* The next placeholder of a text at or behind `at`. */
static struct gv_slice next_name(struct gv_slice prompt, size_t at)
{
    for (; at < prompt.len; at++) {
        uint8_t open = prompt.data[at];
        if (open != '<' && open != '[') {
            continue;
        }
        size_t left = prompt.len - at < NAME_BYTES_MAX ? prompt.len - at : NAME_BYTES_MAX;
        const uint8_t *close = memchr(prompt.data + at, open == '<' ? '>' : ']', left);
        size_t len = close == NULL ? 0 : (size_t)(close - prompt.data) - at + 1;
        struct gv_slice name = gv_slice_of(prompt.data + at, len);
        bool is_innermost = len > 2 && memchr(name.data + 1, open, len - 1) == NULL;
        if (is_innermost && names_media(name)) {
            return name;
        }
    }
    return gv_slice_of(NULL, 0);
}

/* What may be a placeholder, behind `last`, which is empty at the start; nothing at the end. */
static struct gv_slice next_mark(enum gv_tag tag, struct gv_slice prompt, struct gv_slice last)
{
    size_t at = last.len == 0 ? 0 : (size_t)(last.data - prompt.data) + last.len;
    return tag == GV_TAG_TOKENS ? next_token(prompt, at, last) : next_name(prompt, at);
}

/* The highest marks, the highest first, with how often they occur. Special tokens are among them.
 * A mark that has given way to higher ones never returns, so all counts are complete. */
#define HIGHEST_MAX 16

struct highest {
    struct gv_slice marks[HIGHEST_MAX];
    uint32_t counts[HIGHEST_MAX];
    uint32_t len;
};

/* Order numbers by their value. */
static int compare(struct gv_slice a, struct gv_slice b)
{
    return a.len != b.len ? (a.len < b.len ? -1 : 1) : memcmp(a.data, b.data, a.len);
}

static void count_mark(struct highest *highest, struct gv_slice mark)
{
    uint32_t place = highest->len;
    while (place > 0 && compare(highest->marks[place - 1], mark) < 0) {
        place -= 1;
    }
    if (place > 0 && gv_slice_equal(highest->marks[place - 1], mark)) {
        highest->counts[place - 1] += 1;
        return;
    }
    if (place == HIGHEST_MAX) {
        return;
    }
    highest->len += highest->len < HIGHEST_MAX ? 1 : 0;
    for (uint32_t i = highest->len - 1; i > place; i--) {
        highest->marks[i] = highest->marks[i - 1];
        highest->counts[i] = highest->counts[i - 1];
    }
    highest->marks[place] = mark;
    highest->counts[place] = 1;
}

/* Two kinds that occur equally often get different placeholders. */
static void find_placeholders(enum gv_tag tag, struct gv_slice prompt,
                              struct queue queues[GV_MEDIA_COUNT])
{
    struct highest highest = {.len = 0};
    struct gv_slice mark = gv_slice_of(NULL, 0);
    while ((mark = next_mark(tag, prompt, mark)).len > 0) {
        count_mark(&highest, mark);
    }
    for (uint32_t kind = 0; kind < GV_MEDIA_COUNT; kind++) {
        for (uint32_t i = 0; i < highest.len && queues[kind].count > 0; i++) {
            if (highest.counts[i] == queues[kind].count) {
                queues[kind].placeholder = highest.marks[i];
                highest.counts[i] = 0;
                break;
            }
        }
    }
}

/* ---- the prompt ---- */

static enum gv_err interleave(struct gv_buf *text, enum gv_tag tag, struct gv_slice prompt,
                              struct queue queues[GV_MEDIA_COUNT], uint32_t *padded_count)
{
    find_placeholders(tag, prompt, queues);
    enum gv_err err = GV_OK;
    const uint8_t *from = prompt.data; /* of what is not written yet */
    struct gv_slice mark = gv_slice_of(NULL, 0);
    while (err == GV_OK && (mark = next_mark(tag, prompt, mark)).len > 0) {
        for (uint32_t kind = 0; kind < GV_MEDIA_COUNT && err == GV_OK; kind++) {
            if (!gv_slice_equal(mark, queues[kind].placeholder)) {
                continue;
            }
            err = gv_canonical_append(text, tag, gv_slice_of(from, (size_t)(mark.data - from)));
            from = mark.data;
            if (err == GV_OK) {
                err = gv_canonical_append_media(text, GV_TAG_MEDIA, take(&queues[kind]),
                                                padded_count);
            }
        }
    }
    if (err == GV_OK && prompt.data != NULL) {
        size_t written = (size_t)(from - prompt.data);
        err = gv_canonical_append(text, tag, gv_slice_of(from, prompt.len - written));
    }
    for (uint32_t kind = 0; kind < GV_MEDIA_COUNT; kind++) {
        struct gv_slice item;
        while (err == GV_OK && queues[kind].placeholder.len == 0 &&
               (item = take(&queues[kind])).data != NULL) {
            err = gv_canonical_append_media(text, GV_TAG_MEDIA, item, padded_count);
        }
    }
    return err;
}

enum gv_err gv_media_append_prompt(struct gv_buf *text, enum gv_tag tag, struct gv_slice prompt,
                                   const struct gv_slice media[GV_MEDIA_COUNT],
                                   uint32_t *padded_count)
{
    struct queue queues[GV_MEDIA_COUNT];
    uint32_t count = 0;
    for (uint32_t kind = 0; kind < GV_MEDIA_COUNT; kind++) {
        queues[kind] = queue_of(media[kind]);
        count += queues[kind].count;
    }
    if (count == 0) {
        return gv_canonical_append(text, tag, prompt);
    }
    /* Placeholders are searched in the normal form, since Go's encoder escapes their brackets. */
    uint8_t *normal = prompt.len > 0 ? gv_mem_resize(text->kind, NULL, prompt.len) : NULL;
    if (normal != NULL) {
        prompt = gv_slice_of(normal, gv_escape_normalise(prompt, normal, prompt.len));
    } else if (prompt.len > 0) {
        return GV_ENOMEM;
    }
    enum gv_err err = interleave(text, tag, prompt, queues, padded_count);
    gv_mem_free(text->kind, normal);
    return err;
}
