/* words.c - see words.h. */
#include "config/words.h"

#include "grapevine/config/variable.h"
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

#define SEPARATORS ", \t\r\n"

/* Brackets without a quote belong to an IPv6 address. */
struct gv_slice gv_words_unwrap(struct gv_slice word)
{
    if (gv_slice_is(word, "[") || gv_slice_is(word, "]") || gv_slice_is(word, "[]")) {
        return gv_slice_of(word.data, 0);
    }
    if (gv_slice_starts_with(word, "[\"") || gv_slice_starts_with(word, "['")) {
        word = gv_slice_of(word.data + 1, word.len - 1);
    }
    if (word.len > 2 && word.data[word.len - 1] == ']' && word.data[word.len - 2] == word.data[0] &&
        (word.data[0] == '"' || word.data[0] == '\'')) {
        word.len -= 1;
    }
    return gv_variable_unquote(word);
}

bool gv_words_is_wide_comma(const char *text)
{
    return strncmp(text, "，", GV_WIDE_COMMA_BYTES) == 0 ||
           strncmp(text, "、", GV_WIDE_COMMA_BYTES) == 0;
}

/* The end of the word that follows the first `len` bytes behind one of `separators` and any spaces.
 * It is `len` if there is none. */
static size_t next_word_end(const char *text, size_t len, const char *separators)
{
    bool has_wide_comma =
        len >= GV_WIDE_COMMA_BYTES && gv_words_is_wide_comma(text + len - GV_WIDE_COMMA_BYTES);
    if (text[len] == '\0' || (strchr(separators, text[len]) == NULL && !has_wide_comma)) {
        return len;
    }
    size_t start = len + 1 + strspn(text + len + 1, " ");
    size_t word_len = strcspn(text + start, SEPARATORS);
    return word_len > 0 ? start + word_len : len;
}

/* Lengthen a NAME=VALUE by the words that follow, up to the next NAME=. */
static size_t value_len(const char *text, size_t len, const char *separators)
{
    size_t end = next_word_end(text, len, separators);
    while (end > len && memchr(text + len, '=', end - len) == NULL) {
        len = end;
        end = next_word_end(text, len, separators);
    }
    return len;
}

static bool is_file(struct gv_slice word)
{
    char path[PATH_MAX];
    struct stat status;
    return gv_slice_copy_text(gv_words_unwrap(word), path, sizeof path) &&
           stat(path, &status) == 0 && !S_ISDIR(status.st_mode);
}

/* Only the file system can tell "My Keys/ca.pem" from two paths. So a word that names no file is
 * lengthened until it does. If it never does, the word stays alone, and is reported as missing. */
static size_t path_len(const char *text, size_t first_len)
{
    size_t len = first_len;
    while (!is_file(gv_slice_of(text, len))) {
        size_t end = next_word_end(text, len, ", ");
        if (end == len || end >= PATH_MAX) {
            return first_len;
        }
        len = end;
    }
    return len;
}

struct gv_slice gv_words_take(const struct gv_option *option, const char **rest)
{
    const char *text = *rest + strspn(*rest, SEPARATORS);
    size_t len = strcspn(text, SEPARATORS);
    if (option->inner_separators != NULL) {
        len = value_len(text, len, option->inner_separators);
    } else if (option->has_paths) {
        len = path_len(text, len);
    }
    *rest = text + len;
    return gv_words_unwrap(gv_slice_of(text, len));
}
