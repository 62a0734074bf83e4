/*
 * checked_text.c - the events of a stream, as a function of the seed, the stream's id and the
 * event's number. Engines and clients generate them independently.
 */
#include "checked.h"

#include <stdio.h>
#include <string.h>

#define FILLER_BYTES 4096

uint64_t checked_draw(uint64_t id, uint64_t purpose)
{
    uint64_t x =
        checked.seed + id * UINT64_C(0x9E3779B97F4A7C15) + purpose * UINT64_C(0xBF58476D1CE4E5B9);
    x = (x ^ (x >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
    x = (x ^ (x >> 27)) * UINT64_C(0x94D049BB133111EB);
    return x ^ (x >> 31);
}

/* Most answers are short, one in eight is long. */
struct checked_text checked_text_of(uint64_t id)
{
    uint64_t draw = checked_draw(id, 1);
    uint32_t most = draw % 8 == 0 ? 1500 : 250;
    uint32_t count = checked.holds ? 1 : 1 + (uint32_t)((draw >> 8) % most);
    return (struct checked_text){.id = id, .count = count, .is_open = checked.holds};
}

static const char *filler(void)
{
    static char text[FILLER_BYTES];
    if (text[0] == '\0') {
        for (size_t i = 0; i < sizeof text; i++) {
            text[i] = "abcdefghijklmnopqrstuvwxyz 0123456789,.\\n"[checked_draw(0, 1000 + i) % 40];
        }
    }
    return text;
}

static char *put_hex(char *at, uint64_t value, int digits)
{
    for (int i = digits - 1; i >= 0; i--) {
        *at++ = "0123456789abcdef"[(value >> (4 * i)) & 15];
    }
    return at;
}

/* It is of no API, so that a router cannot continue a stream that was cut. */
static size_t put_random_event(uint64_t id, uint32_t number, char *into)
{
    static const char begin[] = "data: {\"stream\":\"";
    static const char between[] = "\",\"event\":\"";
    static const char text[] = "\",\"text\":\"";
    static const char end[] = "\"}\n\n";
    uint64_t draw = checked_draw(id, 16 + (uint64_t)number);
    size_t len = draw % 16 == 0 ? draw / 16 % 200 : draw / 16 % 60;
    char *at = into;
    memcpy(at, begin, sizeof begin - 1);
    at = put_hex(at + sizeof begin - 1, id, 16);
    memcpy(at, between, sizeof between - 1);
    at = put_hex(at + sizeof between - 1, number, 8);
    memcpy(at, text, sizeof text - 1);
    at += sizeof text - 1;
    memcpy(at, filler() + (draw >> 32) % (FILLER_BYTES - 200), len);
    at += len;
    memcpy(at, end, sizeof end - 1);
    return (size_t)(at - into) + sizeof end - 1;
}

/* A token of a chat, which a router keeps in order to continue the stream. */
static size_t put_chat_event(uint64_t id, uint32_t number, char *into)
{
    static const char end[] = "\",\"finish_reason\":null}]}\n\n";
    size_t end_at = SCRIPT_EVENT_BYTES - (sizeof end - 1);
    int len = snprintf(into, end_at,
                       "data: {\"id\":\"chatcmpl-%llu\",\"object\":\"chat.completion.chunk\","
                       "\"created\":1700000000,\"model\":\"bench-model\",\"choices\":[{\"index\":0,"
                       "\"delta\":{\"content\":\" %04u\"},\"padding\":\"",
                       (unsigned long long)id, number);
    memset(into + len, 'a', end_at - (size_t)len);
    memcpy(into + end_at, end, sizeof end);
    return SCRIPT_EVENT_BYTES;
}

size_t checked_event(const struct checked_text *text, uint32_t number, char into[CHECKED_EVENT_MAX])
{
    if (number >= text->count) {
        return 0;
    }
    if (!checked.holds) {
        return put_random_event(text->id, number, into);
    }
    return text->is_open || number + 1 < text->count
               ? put_chat_event(text->id, number, into)
               : (size_t)snprintf(into, CHECKED_EVENT_MAX, "data: [DONE]\n\n");
}

uint64_t checked_total_bytes(const struct checked_text *text)
{
    char event[CHECKED_EVENT_MAX];
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < text->count; i++) {
        bytes += checked_event(text, i, event);
    }
    return bytes;
}

const char *checked_compare(struct checked_stream *stream, struct gv_slice bytes)
{
    char event[CHECKED_EVENT_MAX];
    for (size_t done = 0; done < bytes.len;) {
        size_t left = checked_event(&stream->text, stream->number, event) - stream->at;
        size_t part = left < bytes.len - done ? left : bytes.len - done;
        if (part == 0 || memcmp(bytes.data + done, event + stream->at, part) != 0) {
            return part == 0 ? "more came than was sent" : "other bytes than were sent";
        }
        done += part;
        stream->at += (uint32_t)part;
        if (part == left) {
            stream->at = 0;
            stream->number += 1;
            checked.events += 1;
        }
    }
    return NULL;
}

const char *checked_compare_end(const struct checked_stream *stream)
{
    bool is_whole = !stream->text.is_open && stream->number == stream->text.count;
    return is_whole ? NULL : "an answer ended early, as if it were whole";
}
