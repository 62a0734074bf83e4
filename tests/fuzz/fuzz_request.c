/*
 * fuzz_request.c - requests of clients, see parse_twice.h.
 */
#include "driver.h"
#include "parse_twice.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    parse_twice(GV_PARSER_REQUEST, gv_slice_of(data, size));
    return 0;
}
