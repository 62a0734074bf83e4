/* session_id.h - the id of a session as operators see it in logs, spans and the admin API. Pure. */
#ifndef GV_BASE_SESSION_ID_H
#define GV_BASE_SESSION_ID_H

#include "grapevine/base/text.h"

#include <stdlib.h>
#include <string.h>

#define GV_SESSION_ID_DIGITS 8
#define GV_SESSION_ID_BYTES  (GV_SESSION_ID_DIGITS + 1)

/** Write `id` in hexadecimal digits, or "" for 0, and return `text`. */
static inline const char *gv_session_id_format(uint32_t id, char text[GV_SESSION_ID_BYTES])
{
    size_t len = id != 0 ? GV_SESSION_ID_DIGITS : 0;
    gv_text_hex(id, len, text);
    text[len] = '\0';
    return text;
}

/** The id that `text` stands for; 0: it is none. */
static inline uint32_t gv_session_id_parse(const char *text)
{
    bool is_id = strspn(text, "0123456789abcdefABCDEF") == GV_SESSION_ID_DIGITS &&
                 text[GV_SESSION_ID_DIGITS] == '\0';
    return is_id ? (uint32_t)strtoul(text, NULL, 16) : 0;
}

#endif
