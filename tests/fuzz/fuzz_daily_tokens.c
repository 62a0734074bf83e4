/* fuzz_daily_tokens.c - the saved count of providers' tokens. What is read of it is written as a
 * sound text, which reads as the same count. */
#include "driver.h"
#include "grapevine/base/assert.h"
#include "grapevine/routing/tenants/daily_tokens.h"

static bool rewrite(struct gv_slice text, struct gv_buf *out)
{
    struct gv_daily_tokens *daily = NULL;
    gv_buf_init(out, GV_MEM_GENERAL, SIZE_MAX / 2);
    GV_ASSERT(gv_daily_tokens_new(1, &daily) == GV_OK);
    bool is_sound = gv_daily_tokens_decode(daily, text, GV_DAY_MS);
    GV_ASSERT(gv_daily_tokens_encode(daily, out) == GV_OK);
    gv_daily_tokens_free(daily);
    return is_sound;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct gv_buf first;
    struct gv_buf second;
    (void)rewrite(gv_slice_of(data, size), &first);
    GV_ASSERT(rewrite(gv_buf_slice(&first), &second));
    GV_ASSERT(gv_slice_equal(gv_buf_slice(&first), gv_buf_slice(&second)));
    gv_buf_deinit(&first);
    gv_buf_deinit(&second);
    return 0;
}
