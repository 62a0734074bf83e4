/*
 * state_file.h - the format of routing.state.
 *
 * A file is a sequence of records, from a header to an end. Each is a struct gv_state_frame and its
 * content. Numbers are little-endian. A checksum also covers all records before it, and the whole
 * file is checked before any of it is used. Records of unknown kinds are skipped, so adding a kind
 * needs no new version. The file has hashes of prompts, but none of their text.
 */
#ifndef GV_ADMIN_STATE_FILE_H
#define GV_ADMIN_STATE_FILE_H

#include "grapevine/admin/warm_restart.h"
#include "grapevine/base/buf.h"
#include <stdio.h>

#define GV_STATE_FILE_MAGIC   "grapevine-state"
#define GV_STATE_FILE_VERSION 1u
/* Limit of routing, in bytes: The size of `routing.state` in `--state-dir`. Beyond: The rest is not
 * saved, and a larger file is skipped. */
#define GV_STATE_FILE_BYTES_MAX 1073741824
/* Limit of routing, in seconds: The age of `routing.state` when a node starts. Beyond: It is
 * skipped. */
#define GV_STATE_FILE_AGE_MAX_S   86400
#define GV_STATE_RECORD_BYTES_MAX ((size_t)256 * 1024)

enum gv_state_kind {
    GV_STATE_HEADER = 0, /* struct gv_state_header */
    GV_STATE_WORKER,   /* struct gv_state_worker, its URL, and its measurements (measurements.h) */
    GV_STATE_SPENDING, /* struct gv_state_spending */
    GV_STATE_CHUNK,    /* a message of the mesh's snapshot (gossip/chunk.h) */
    GV_STATE_TURNS_V1, /* sessions as 0.5.0 wrote them (saved_turns.h); only read */
    GV_STATE_END,      /* empty */
    GV_STATE_TURNS_V2  /* an array of the records of saved_turns.h */
};

struct gv_state_frame {
    uint32_t kind, bytes;
    uint64_t checksum;
};

/* The first two fields are the same in all versions. */
struct gv_state_header {
    char magic[sizeof GV_STATE_FILE_MAGIC];
    uint32_t version, block_bytes;
    uint64_t key_id;
    uint32_t stamp;           /* when the writing began */
    uint32_t turn_slot_count; /* only 0.5.0 uses it */
};

struct gv_state_worker {
    uint32_t index, url_bytes;
    /* As in struct gv_engine_run; `prompt_tokens` is negative if it is not known. */
    char run_id[GV_ENGINE_RUN_ID_BYTES], nonce[GV_ENGINE_RUN_ID_BYTES];
    uint64_t uptime_ms;
    double prompt_tokens;
};

struct gv_state_spending {
    uint64_t id, origin, spent, expiries;
};

/* The run of a worker's engine, as last seen. */
struct gv_known_run {
    char url[GV_WORKER_URL_MAX]; /* an index may pass to another worker */
    struct gv_engine_run run;
    bool is_from_file;
    bool has_unchecked_measurements; /* from the file; the engine was not checked since */
};

/* The caller sets the first four fields and zeroes the rest. */
struct gv_state_file {
    struct gv_routing_state state;
    size_t max_bytes;
    uint64_t now_ms, wall_ms;                  /* of the present reading or writing */
    struct gv_known_run *runs[GV_WORKERS_MAX]; /* owned; by worker index; may be NULL */
    struct gv_buf workers;                     /* owned: the records of gv_state_file_capture() */
    uint32_t newest_stamp;                     /* of what was read */
};

void gv_state_file_deinit(struct gv_state_file *file);

/** The run of this worker, which is all zero at first. NULL: out of memory. */
struct gv_known_run *gv_state_file_run(struct gv_state_file *file, uint32_t worker,
                                       const char *url);

uint64_t gv_state_checksum(uint64_t before, uint32_t kind, struct gv_slice content);

/** Copy the runs and measurements of the workers, for the next writings. false: out of memory. */
bool gv_state_file_capture(struct gv_state_file *file);

/** Write the struct gv_state_file `owner` to `fd`. Any thread; only `runs` may change meanwhile.
 * false: errno has the reason. */
bool gv_state_file_write(void *owner, int fd);

/** Merge `stream` into the state. Returns NULL, or why it was skipped. */
const char *gv_state_file_read(struct gv_state_file *file, FILE *stream);

#endif
