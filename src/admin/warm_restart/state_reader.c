/* state_reader.c - checks routing.state and merges it into a node; see state_file.h. */
#include "admin/warm_restart/state_file.h"

#include "grapevine/mesh/operations.h"
#include "grapevine/routing/estimation/measurements.h"
#include "grapevine/routing/sessions/saved_turns.h"

#define DAMAGED   "it is incomplete or damaged"
#define NO_MEMORY "out of memory"

struct reader {
    struct gv_state_file *file; /* borrowed, as the next */
    FILE *stream;
    struct gv_state_header header;
    struct gv_state_frame frame;
    uint32_t age_s;
    uint32_t back_s; /* by how much the file lies in the future; its stamps are lowered by that */
    struct gv_buf turns;              /* owned: the records of sessions so far */
    uint32_t workers[GV_WORKERS_MAX]; /* as for gv_saved_turns_restore() */
    uint8_t content[GV_STATE_RECORD_BYTES_MAX];
};

/* ---- records ---- */

static void restore_worker(struct reader *reader)
{
    struct gv_state_file *file = reader->file;
    struct gv_state_worker saved;
    char url[GV_WORKER_URL_MAX];
    uint32_t index = 0;
    memcpy(&saved, reader->content, sizeof saved);
    size_t used = sizeof saved + saved.url_bytes;
    if (used > reader->frame.bytes || saved.index >= GV_WORKERS_MAX ||
        !gv_slice_copy_text(gv_slice_of(reader->content + sizeof saved, saved.url_bytes), url,
                            sizeof url) ||
        url[0] == '\0' ||
        gv_registry_index(file->state.registry, gv_slice_text(url), &index) != GV_OK) {
        return;
    }
    reader->workers[saved.index] = index + 1;
    gv_measurements_decode(&file->state.swapper, index,
                           gv_slice_of(reader->content + used, reader->frame.bytes - used),
                           file->wall_ms);
    struct gv_known_run *known = gv_state_file_run(file, index, url);
    if (known == NULL) {
        return;
    }
    known->is_from_file = true;
    known->has_unchecked_measurements = true;
    known->run = (struct gv_engine_run){.uptime_ms = saved.uptime_ms,
                                        .has_prompt_tokens = saved.prompt_tokens >= 0,
                                        .prompt_tokens = saved.prompt_tokens};
    memcpy(known->run.id, saved.run_id, sizeof saved.run_id - 1);
    memcpy(known->run.nonce, saved.nonce, sizeof saved.nonce - 1);
    /* An engine that has run all the time has an uptime of at least the file's age. */
    if (saved.uptime_ms > 0 && reader->age_s > saved.uptime_ms / 1000 + 1) {
        known->run.uptime_ms = (uint64_t)(reader->age_s - 1) * 1000;
    }
}

static void restore_spending(const struct reader *reader)
{
    const struct gv_state_file *file = reader->file;
    struct gv_state_spending saved;
    /* Expiries wrap, so those of an old file would seem to lie ahead. */
    if (reader->frame.bytes < sizeof saved ||
        reader->age_s + reader->back_s > GV_TOKEN_LIMITER_DEPARTED_MAX_S) {
        return;
    }
    memcpy(&saved, reader->content, sizeof saved);
    struct gv_token_limiter_report report = {
        .id = saved.id, .origin = saved.origin, .spent = saved.spent, .expiries = saved.expiries};
    gv_token_limiter_set_time(file->state.token_limiter, file->now_ms, file->wall_ms);
    gv_token_limiter_inherit(file->state.token_limiter, &report, file->now_ms);
}

/* The tries count what they refuse, as they do for a peer. */
static void restore_operation(void *owner, struct gv_operation *operation)
{
    const struct reader *reader = owner;
    struct gv_state_file *file = reader->file;
    if (operation->stamp <= reader->back_s) {
        return;
    }
    operation->stamp -= reader->back_s;
    if (gv_tries_apply(file->state.swapper.tries, operation, file->wall_ms) == GV_OK &&
        operation->stamp > file->newest_stamp) {
        file->newest_stamp = operation->stamp;
    }
}

static const char *restore_record(struct reader *reader)
{
    struct gv_slice content = gv_slice_of(reader->content, reader->frame.bytes);
    const struct gv_operation_sink sink = {reader->file->state.registry, restore_operation, reader};
    switch (reader->frame.kind) {
    case GV_STATE_WORKER:
        restore_worker(reader);
        break;
    case GV_STATE_SPENDING:
        restore_spending(reader);
        break;
    case GV_STATE_CHUNK:
        return gv_operations_decode(sink, content) == GV_OK ? NULL : DAMAGED;
    case GV_STATE_TURNS_V1:
        return gv_saved_turns_migrate(content, &reader->turns) == GV_OK ? NULL : NO_MEMORY;
    case GV_STATE_TURNS_V2:
        return gv_buf_append(&reader->turns, content) == GV_OK ? NULL : NO_MEMORY;
    case GV_STATE_END:
        /* The chunks have left guesses of where prompts end. The saved records replace them. */
        gv_saved_turns_restore(gv_tries_sessions(reader->file->state.swapper.tries), &reader->turns,
                               reader->workers, reader->back_s);
        break;
    default: /* a number from the file, not an enum */
        break;
    }
    return NULL;
}

/* ---- the file ---- */

static bool read_record(struct reader *reader)
{
    struct gv_state_frame *frame = &reader->frame;
    uint64_t before = frame->checksum;
    return fread(frame, sizeof *frame, 1, reader->stream) == 1 &&
           frame->bytes <= sizeof reader->content &&
           fread(reader->content, 1, frame->bytes, reader->stream) == frame->bytes &&
           frame->checksum ==
               gv_state_checksum(before, frame->kind, gv_slice_of(reader->content, frame->bytes));
}

static const char *read_header(struct reader *reader)
{
    const struct gv_state_file *file = reader->file;
    struct gv_state_header *header = &reader->header;
    reader->frame.checksum = 0;
    if (fseek(reader->stream, 0, SEEK_SET) != 0 || !read_record(reader)) {
        return DAMAGED;
    }
    memcpy(header, reader->content, sizeof *header);
    if (reader->frame.kind != GV_STATE_HEADER || reader->frame.bytes < sizeof *header ||
        memcmp(header->magic, GV_STATE_FILE_MAGIC, sizeof header->magic) != 0 ||
        header->version != GV_STATE_FILE_VERSION) {
        return "it has another version";
    }
    if (header->key_id != file->state.key_id) {
        return "it was written with another key ring";
    }
    if (header->block_bytes != file->state.swapper.block_bytes) {
        return "it was written with another --block-bytes";
    }
    uint32_t now = gv_stamp_from_wall_ms(file->wall_ms);
    reader->age_s = now > header->stamp ? now - header->stamp : 0;
    reader->back_s = header->stamp > now ? header->stamp - now : 0;
    return reader->age_s + reader->back_s > GV_STATE_FILE_AGE_MAX_S ? "it is stale" : NULL;
}

static const char *read_all(struct reader *reader, bool restores)
{
    const char *why = read_header(reader);
    while (why == NULL && reader->frame.kind != GV_STATE_END) {
        why = read_record(reader) ? NULL : DAMAGED;
        why = why == NULL && restores ? restore_record(reader) : why;
    }
    return why;
}

const char *gv_state_file_read(struct gv_state_file *file, FILE *stream)
{
    if (fseek(stream, 0, SEEK_END) == 0 && ftell(stream) > (long)file->max_bytes) {
        return "it is too large";
    }
    struct reader *reader = gv_mem_new(GV_MEM_GENERAL, sizeof *reader);
    if (reader == NULL) {
        return NO_MEMORY;
    }
    reader->file = file;
    reader->stream = stream;
    gv_buf_init(&reader->turns, GV_MEM_GENERAL, (size_t)2 * GV_STATE_FILE_BYTES_MAX);
    const char *why = read_all(reader, false);
    if (why == NULL) {
        file->newest_stamp = reader->header.stamp - reader->back_s;
        why = read_all(reader, true);
    }
    gv_buf_deinit(&reader->turns);
    gv_mem_free(GV_MEM_GENERAL, reader);
    return why;
}
