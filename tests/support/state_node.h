/* state_node.h - the parts of a node that routing.state holds, without a process around them. */
#ifndef GV_TESTS_SUPPORT_STATE_NODE_H
#define GV_TESTS_SUPPORT_STATE_NODE_H

#include "admin/warm_restart/state_file.h"
#include "grapevine/routing/estimation/load.h"

#define STATE_WALL_MS UINT64_C(1800000000000)

static inline struct gv_state_file *state_node_new(size_t sessions_bytes)
{
    struct gv_state_file *file = gv_mem_new(GV_MEM_GENERAL, sizeof *file);
    const struct gv_tries_limits limits = {.max_bytes = 1 << 28,
                                           .max_keys = 8,
                                           .worker_blocks = 1 << 20,
                                           .max_ahead_s = 60,
                                           .sessions_bytes = sessions_bytes,
                                           .sightings_bytes = sessions_bytes,
                                           .block_bytes = 256};
    GV_ASSERT(file != NULL);
    GV_ASSERT(gv_registry_new(&file->state.registry) == GV_OK);
    GV_ASSERT(gv_tries_new(limits, &file->state.swapper.tries) == GV_OK);
    GV_ASSERT(gv_load_new(&file->state.swapper.load) == GV_OK);
    GV_ASSERT(gv_token_limiter_new(NULL, &file->state.token_limiter) == GV_OK);
    file->state.swapper.block_bytes = limits.block_bytes;
    file->max_bytes = GV_STATE_FILE_BYTES_MAX;
    file->wall_ms = STATE_WALL_MS;
    return file;
}

static inline void state_node_free(struct gv_state_file *file)
{
    gv_token_limiter_free(file->state.token_limiter);
    gv_load_free(file->state.swapper.load);
    gv_tries_free(file->state.swapper.tries);
    gv_registry_free(file->state.registry);
    gv_state_file_deinit(file);
    gv_mem_free(GV_MEM_GENERAL, file);
}

static inline uint32_t state_node_worker(struct gv_state_file *file, uint32_t number)
{
    char url[32];
    uint32_t index = 0;
    (void)snprintf(url, sizeof url, "http://engine-%u", number);
    GV_ASSERT(gv_registry_index(file->state.registry, gv_slice_text(url), &index) == GV_OK);
    return index;
}

/** A temporary file with the node's state. The caller closes it. */
static inline FILE *state_node_save(struct gv_state_file *file)
{
    FILE *stream = tmpfile();
    GV_ASSERT(stream != NULL && gv_state_file_capture(file));
    GV_ASSERT(gv_state_file_write(file, fileno(stream)));
    return stream;
}

static inline const char *state_node_read(struct gv_state_file *file, uint8_t *bytes, size_t len)
{
    FILE *stream = fmemopen(bytes, len, "rb");
    GV_ASSERT(stream != NULL);
    const char *why = gv_state_file_read(file, stream);
    (void)fclose(stream);
    return why;
}

/** Make the checksums of an edited file right again. */
static inline void state_node_seal(uint8_t *bytes, size_t len)
{
    struct gv_state_frame frame = {.checksum = 0};
    for (size_t at = 0; at + sizeof frame <= len; at += sizeof frame + frame.bytes) {
        uint64_t before = frame.checksum;
        memcpy(&frame, bytes + at, sizeof frame);
        if (frame.bytes > len - at - sizeof frame) {
            return;
        }
        frame.checksum = gv_state_checksum(before, frame.kind,
                                           gv_slice_of(bytes + at + sizeof frame, frame.bytes));
        memcpy(bytes + at, &frame, sizeof frame);
    }
}

#endif
