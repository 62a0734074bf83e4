/* test_stored.c - the id of a stored response is found in reads of any size, within its limits. */
#include "grapevine/api/stored.h"
#include "support/suite.h"
#include <stdio.h>

#define FAR_BYTES 20000

/* How often an id of `id_bytes` is found that ends `to` bytes into an answer, with its quote. */
static int times_found(int id_bytes, int to, size_t piece)
{
    char text[2 * FAR_BYTES];
    struct gv_new_id new_id = {0};
    int count = 0;
    size_t len =
        (size_t)snprintf(text, sizeof text, "%*s%0*d\",\"item\":{\"id\":\"2\"}}", to - id_bytes - 1,
                         "{\"of\":{\"id\":\"1\"},\"id\": \"", id_bytes, 1);
    for (size_t at = 0; at < len; at += piece) {
        struct gv_slice bytes = gv_slice_of(text + at, len - at < piece ? len - at : piece);
        struct gv_slice id;
        if (gv_stored_read_id(&new_id, bytes, &id)) {
            CU_ASSERT(gv_slice_equal(id, gv_slice_of(text + to - id_bytes - 1, (size_t)id_bytes)));
            count += 1;
        }
    }
    return count;
}

static void the_id_of_the_response_is_found_anywhere_up_to_its_limit(void)
{
    for (size_t piece = 1; piece < 10000; piece += 1 + piece / 8) {
        CU_ASSERT_EQUAL(times_found(GV_STORED_ID_BYTES_MAX, 2 * GV_STORED_ID_BYTES_MAX, piece), 1);
        CU_ASSERT_EQUAL(times_found(GV_STORED_ID_BYTES_MAX + 1, 2 * GV_STORED_ID_BYTES_MAX, piece),
                        0);
        CU_ASSERT_EQUAL(times_found(8, FAR_BYTES, piece), 1);
    }
}

GV_SUITE("api/stored", GV_CASE(the_id_of_the_response_is_found_anywhere_up_to_its_limit))
