/*
 * charset.h - makes UTF-8 of a JSON body that was saved in another way.
 *
 * Programs on Windows save JSON in UTF-16, and in UTF-8 with a byte-order mark. Engines take such
 * bodies, because Python's JSON decoder does. The router converts them, so that everything behind,
 * the engine too, gets plain UTF-8. Pure; any thread.
 */
#ifndef GV_HTTP_CHARSET_H
#define GV_HTTP_CHARSET_H

#include "grapevine/base/buf.h"

/** Does this JSON text have neither a byte-order mark nor the NULs of UTF-16? */
bool gv_charset_is_plain(struct gv_slice text);

/** Is this JSON text in UTF-32? It is not converted, but an error can name it. */
bool gv_charset_is_utf32(struct gv_slice text);

/** Does `text` begin as a JSON object does, in UTF-8 or UTF-16, with or without a mark? */
bool gv_charset_begins_object(struct gv_slice text);

/**
 * Remove the byte-order mark of `body`, and convert it if it is UTF-16. Any other body stays as it
 * is and is not copied.
 * Errors: GV_ETOOBIG the text is longer in UTF-8 than the buffer may be; GV_ENOMEM. `body` is
 *         unchanged then.
 */
GV_MUST_USE enum gv_err gv_charset_to_utf8(struct gv_buf *body);

#endif
