/*
 * fuzz_response.c - responses of workers, which are not trusted either, see parse_twice.h.
 */
#include "driver.h"
#include "parse_twice.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    parse_twice(GV_PARSER_RESPONSE, gv_slice_of(data, size));
    return 0;
}
