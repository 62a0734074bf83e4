/*
 * fuzz_model_option.c - values of --model-alias and --model-split: what is accepted is within the
 * limits, and no byte of a name is lost.
 */
#include "driver.h"
#include "grapevine/base/assert.h"
#include "grapevine/config/model_option.h"
#include "grapevine/routing/workers/worker.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    for (int has_weight = 0; has_weight < 2; has_weight++) {
        struct gv_model_option option;
        if (!gv_model_option_parse(gv_slice_of(data, size), has_weight, &option)) {
            continue;
        }
        size_t end = option.name.len + 1 + option.target.len;
        GV_ASSERT(option.name.len > 0 && option.name.len < GV_WORKER_MODEL_MAX);
        GV_ASSERT(option.target.len > 0 && option.target.len < GV_WORKER_MODEL_MAX);
        GV_ASSERT(option.weight <= GV_NAMES_WEIGHT_MAX);
        GV_ASSERT(has_weight ? end < size && data[end] == ':' : end == size);
    }
    return 0;
}
