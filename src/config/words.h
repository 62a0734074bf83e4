/*
 * words.h - splits the text of a flag or variable into the items of a list.
 *
 * Commas, blanks and line ends separate items, except where the option's row says that they can be
 * part of one. Private to config/.
 */
#ifndef GV_CONFIG_WORDS_H
#define GV_CONFIG_WORDS_H

#include "grapevine/base/slice.h"
#include "grapevine/config/option.h"

#define GV_WIDE_COMMA_BYTES 3

/** Take the next item off `*rest`. It is empty if only separators or brackets were there. */
struct gv_slice gv_words_take(const struct gv_option *option, const char **rest);

/** The word without the brackets and quotes of a list that a template has printed as ["a", "b"]. */
struct gv_slice gv_words_unwrap(struct gv_slice word);

/** Does `text` begin with a full-width or ideographic comma, as keyboards for Chinese and Japanese
 * write them? */
bool gv_words_is_wide_comma(const char *text);

#endif
