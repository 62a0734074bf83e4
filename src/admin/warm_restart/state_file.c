/* state_file.c - writes routing.state; see state_file.h. */
#include "admin/warm_restart/state_file.h"

#include "grapevine/base/map.h"
#include "grapevine/mesh/operations.h"
#include "grapevine/mesh/state_dir.h"
#include "grapevine/routing/estimation/measurements.h"
#include "grapevine/routing/sessions/saved_turns.h"
#include <errno.h>

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "numbers are copied as they are");
static_assert(sizeof(struct gv_state_header) == 40 && sizeof(struct gv_state_worker) == 152,
              "another layout needs another version");

struct writer {
    struct gv_buf content; /* owned */
    int fd;
    int error;         /* the first errno */
    size_t room_bytes; /* for records other than the end */
    uint64_t checksum;
};

void gv_state_file_deinit(struct gv_state_file *file)
{
    for (uint32_t i = 0; i < GV_WORKERS_MAX; i++) {
        gv_mem_free(GV_MEM_GENERAL, file->runs[i]);
    }
    gv_buf_deinit(&file->workers);
}

struct gv_known_run *gv_state_file_run(struct gv_state_file *file, uint32_t worker, const char *url)
{
    if (file->runs[worker] == NULL) {
        file->runs[worker] = gv_mem_new(GV_MEM_GENERAL, sizeof(struct gv_known_run));
    }
    struct gv_known_run *known = file->runs[worker];
    if (known != NULL && strcmp(known->url, url) != 0) {
        *known = (struct gv_known_run){.is_from_file = false};
        (void)gv_slice_copy_text(gv_slice_text(url), known->url, sizeof known->url);
    }
    return known;
}

uint64_t gv_state_checksum(uint64_t before, uint32_t kind, struct gv_slice content)
{
    return gv_siphash((const uint64_t[]){before, kind}, content);
}

/* ---- workers ---- */

/* In `workers`, the content of each record follows its length. */
static bool capture_worker(struct gv_state_file *file, uint32_t index, const char *url)
{
    const struct gv_known_run *known = gv_state_file_run(file, index, url);
    if (known == NULL) {
        return false;
    }
    const struct gv_engine_run *run = &known->run;
    struct gv_state_worker worker = {.index = index,
                                     .url_bytes = (uint32_t)strlen(url),
                                     .uptime_ms = run->uptime_ms,
                                     .prompt_tokens =
                                         run->has_prompt_tokens ? run->prompt_tokens : -1};
    (void)gv_slice_copy_text(gv_slice_text(run->id), worker.run_id, sizeof worker.run_id);
    (void)gv_slice_copy_text(gv_slice_text(run->nonce), worker.nonce, sizeof worker.nonce);
    struct gv_buf *out = &file->workers;
    size_t start = out->len;
    size_t bytes = 0;
    if (gv_buf_append(out, gv_slice_of(&bytes, sizeof bytes)) != GV_OK ||
        gv_buf_append(out, gv_slice_of(&worker, sizeof worker)) != GV_OK ||
        gv_buf_append_text(out, url) != GV_OK ||
        gv_measurements_encode(file->state.swapper.load, index, out) != GV_OK) {
        return false;
    }
    bytes = out->len - start - sizeof bytes;
    memcpy(out->data + start, &bytes, sizeof bytes);
    return true;
}

bool gv_state_file_capture(struct gv_state_file *file)
{
    char url[GV_WORKER_URL_MAX];
    gv_buf_deinit(&file->workers);
    gv_buf_init(&file->workers, GV_MEM_GENERAL, GV_STATE_FILE_BYTES_MAX);
    uint32_t end = gv_registry_index_end(file->state.registry);
    for (uint32_t i = 0; i < GV_WORKERS_MAX; i++) {
        bool is_used = i < end && gv_registry_url(file->state.registry, i, url);
        if (is_used && !capture_worker(file, i, url)) {
            gv_buf_deinit(&file->workers);
            return false;
        }
        if (!is_used && file->runs[i] != NULL) {
            gv_mem_free(GV_MEM_GENERAL, file->runs[i]);
            file->runs[i] = NULL;
        }
    }
    return true;
}

/* ---- records ---- */

static bool is_open(const struct writer *writer)
{
    return writer->error == 0 && writer->room_bytes > 0;
}

static void note_result(struct writer *writer, enum gv_err err)
{
    writer->error = writer->error == 0 && err != GV_OK ? ENOMEM : writer->error;
}

/* Watermarks precede entries, so a file that is cut at its limit revives nothing. */
static void put(struct writer *writer, enum gv_state_kind kind, struct gv_slice content)
{
    size_t bytes = kind == GV_STATE_END ? 0 : sizeof(struct gv_state_frame) + content.len;
    if (writer->error != 0 || bytes > writer->room_bytes) {
        writer->room_bytes = 0;
        return;
    }
    writer->room_bytes -= bytes;
    writer->checksum = gv_state_checksum(writer->checksum, kind, content);
    struct gv_state_frame frame = {kind, (uint32_t)content.len, writer->checksum};
    if (!gv_state_dir_write(writer->fd, gv_slice_of(&frame, sizeof frame)) ||
        !gv_state_dir_write(writer->fd, content)) {
        writer->error = errno != 0 ? errno : EIO;
    }
}

static void put_content(struct writer *writer, enum gv_state_kind kind)
{
    put(writer, kind, gv_buf_slice(&writer->content));
    gv_buf_clear(&writer->content);
}

static void put_workers(struct writer *writer, struct gv_slice workers)
{
    size_t bytes = 0;
    for (size_t at = 0; at < workers.len; at += sizeof bytes + bytes) {
        memcpy(&bytes, workers.data + at, sizeof bytes);
        put(writer, GV_STATE_WORKER, gv_slice_of(workers.data + at + sizeof bytes, bytes));
    }
}

/* Requests need the lock under which this runs, so it does not wait for the disk. */
static void collect_spending(void *owner, const struct gv_token_limiter_report *report)
{
    struct writer *writer = owner;
    struct gv_state_spending spending = {report->id, report->origin, report->spent,
                                         report->expiries};
    note_result(writer, gv_buf_append(&writer->content, gv_slice_of(&spending, sizeof spending)));
}

static void put_spending(struct writer *writer, const struct gv_state_file *file)
{
    const size_t bytes = sizeof(struct gv_state_spending);
    gv_token_limiter_export(file->state.token_limiter, file->now_ms, collect_spending, writer);
    for (; writer->content.len > 0; gv_buf_consume(&writer->content, bytes)) {
        put(writer, GV_STATE_SPENDING, gv_slice_of(gv_buf_slice(&writer->content).data, bytes));
    }
}

static void put_tries(struct writer *writer, const struct gv_routing_state *state)
{
    struct gv_operation_reader reader = {.registry = state->registry,
                                         .tries = state->swapper.tries};
    struct gv_chunk_cursor cursor = {.is_done = false};
    while (is_open(writer) && !cursor.is_done) {
        note_result(writer, gv_operations_encode(&reader, &cursor, &writer->content));
        put_content(writer, GV_STATE_CHUNK);
    }
}

static void put_turns(struct writer *writer, struct gv_turn_table *sessions)
{
    uint8_t turn[GV_SAVED_TURN_BYTES];
    for (uint32_t at = 0;
         sessions != NULL && is_open(writer) && gv_saved_turns_get(sessions, at, turn); at++) {
        if (writer->content.len + sizeof turn > GV_STATE_RECORD_BYTES_MAX) {
            put_content(writer, GV_STATE_TURNS_V2);
        }
        note_result(writer, gv_buf_append(&writer->content, gv_slice_of(turn, sizeof turn)));
    }
    put_content(writer, GV_STATE_TURNS_V2);
}

bool gv_state_file_write(void *owner, int fd)
{
    const struct gv_state_file *file = owner;
    struct gv_turn_table *sessions = gv_tries_sessions(file->state.swapper.tries);
    struct writer writer = {.fd = fd,
                            .room_bytes = file->max_bytes - sizeof(struct gv_state_frame)};
    const struct gv_state_header header = {.magic = GV_STATE_FILE_MAGIC,
                                           .version = GV_STATE_FILE_VERSION,
                                           .block_bytes = file->state.swapper.block_bytes,
                                           .key_id = file->state.key_id,
                                           .stamp = gv_stamp_from_wall_ms(file->wall_ms)};
    gv_buf_init(&writer.content, GV_MEM_GENERAL, GV_STATE_FILE_BYTES_MAX);
    put(&writer, GV_STATE_HEADER, gv_slice_of(&header, sizeof header));
    put_workers(&writer, gv_buf_slice(&file->workers));
    put_spending(&writer, file);
    put_tries(&writer, &file->state);
    put_turns(&writer, sessions);
    put(&writer, GV_STATE_END, gv_slice_text(""));
    gv_buf_deinit(&writer.content);
    errno = writer.error;
    return writer.error == 0;
}
