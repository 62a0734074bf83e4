/*
 * fuzz_coding.c - gv_coding_unpack() with arbitrary bodies in each coding. A failure leaves the
 * body as it was, and what unpacks does so at exactly its size and at no smaller limit.
 */
#include "driver.h"
#include "grapevine/http/coding.h"

#define UNPACKED_BYTES_MAX ((size_t)1 << 18)

/* Returns the unpacked size; SIZE_MAX: it has failed. */
static size_t unpack(enum gv_coding coding, struct gv_slice packed, size_t max_bytes)
{
    struct gv_buf body;
    const char *why = NULL;
    gv_buf_init(&body, GV_MEM_BUFFER, SIZE_MAX / 2);
    GV_ASSERT(gv_buf_fit(&body, packed.len) == GV_OK && gv_buf_append(&body, packed) == GV_OK);
    enum gv_err err = gv_coding_unpack(coding, &body, max_bytes, &why);
    GV_ASSERT(err == GV_OK || err == GV_ETOOBIG || (err == GV_EINVAL && why != NULL));
    GV_ASSERT(err == GV_OK ? body.len <= max_bytes && body.room <= max_bytes + 1
                           : gv_slice_equal(gv_buf_slice(&body), packed));
    size_t len = err == GV_OK ? body.len : SIZE_MAX;
    gv_buf_deinit(&body);
    GV_ASSERT(gv_mem_used(GV_MEM_BUFFER) == 0);
    return len;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct gv_slice packed = gv_slice_of(data, size);
    for (enum gv_coding coding = GV_CODING_GZIP; coding < GV_CODING_UNKNOWN; coding++) {
        size_t len = unpack(coding, packed, UNPACKED_BYTES_MAX);
        if (len != SIZE_MAX && len > 0) {
            GV_ASSERT(unpack(coding, packed, len) == len);
            GV_ASSERT(unpack(coding, packed, len - 1) == SIZE_MAX);
        }
    }
    return 0;
}
