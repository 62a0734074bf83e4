/* mask.c - see mask.h. */
#include "grapevine/http/mask.h"

#include "grapevine/http/escape.h"

/* Some encoders escape the "/", "+" or "=" of a key. */
static void mask_escaped(struct gv_buf *text, const char *secret)
{
    struct gv_slice all = gv_buf_slice(text);
    if (strlen(secret) < GV_MASK_SECRET_BYTES_MIN || !gv_escape_hides(all, secret)) {
        return;
    }
    for (size_t at = 0; at < all.len; at++) {
        size_t len = gv_escape_match(gv_slice_of(all.data + at, all.len - at), secret);
        memset(text->data + text->start + at, '*', len != SIZE_MAX ? len : 0);
    }
}

void gv_mask(struct gv_buf *text, struct gv_slice secret)
{
    struct gv_slice rest = gv_buf_slice(text);
    const uint8_t *found;
    while (secret.len >= GV_MASK_SECRET_BYTES_MIN &&
           (found = gv_slice_find(rest, secret)) != nullptr) {
        memset(text->data + (found - text->data), '*', secret.len);
        rest = gv_slice_of(found + secret.len, rest.len - (size_t)(found - rest.data) - secret.len);
    }
    mask_escaped(text, (const char *)secret.data);
}
