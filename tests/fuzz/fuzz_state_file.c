/* fuzz_state_file.c - routing.state with right checksums and any content. What is read of it is
 * written as a sound file. */
#include "../support/state_node.h"
#include "driver.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    uint8_t *bytes = gv_mem_new(GV_MEM_GENERAL, size);
    GV_ASSERT(bytes != NULL);
    memcpy(bytes, data, size);
    state_node_seal(bytes, size);
    struct gv_state_file *file = state_node_new(65536);
    (void)state_node_read(file, bytes, size);
    FILE *stream = state_node_save(file);
    GV_ASSERT(gv_state_file_read(file, stream) == NULL);
    (void)fclose(stream);
    state_node_free(file);
    gv_mem_free(GV_MEM_GENERAL, bytes);
    return 0;
}
