/* fuzz_json.c - both JSON scanners agree with simdjson about the input; see json_check.h. */
#include "driver.h"
#include "json_check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    (void)gv_json_check(gv_slice_of(data, size));
    return 0;
}
