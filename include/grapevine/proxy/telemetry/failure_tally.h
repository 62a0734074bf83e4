/*
 * failure_tally.h - why requests got no whole answer, whose fault that was, and who was involved.
 *
 * The status alone does not say it: a stream breaks after its 200, and an engine's 401 may be no
 * fault of the client. Metrics count failures by fault and cause. Workers, senders
 * and models would be too many labels, so they are tallied here until the admin API takes them,
 * about once a second. A good request takes no lock. One tally for the process; any thread.
 */
#ifndef GV_PROXY_FAILURE_TALLY_H
#define GV_PROXY_FAILURE_TALLY_H

#include "grapevine/base/addr.h"
#include "grapevine/routing/workers/worker.h"

/* Limit of monitoring: Combinations of cause, worker, sender and model that a node tells apart
 * among the failures of one second. Beyond: Further failures count for their cause only. */
#define GV_FAILURE_ROWS_MAX 256u
/* A client that leaves before any answer after this long has run into its timeout. */
#define GV_FAILURE_GAVE_UP_MS 5000u
/* For so long after a good answer, a worker is known to accept some key that clients bring. */
#define GV_FAILURE_ACCEPTS_S 30u
#define GV_SENDER_NAME_BYTES 96

struct gv_access_record;

enum gv_fault {
    GV_FAULT_NONE = 0,
    GV_FAULT_SERVICE,  /* a node, an engine or their configuration is broken */
    GV_FAULT_CAPACITY, /* nothing is broken, but there was no room in time */
    GV_FAULT_CLIENT    /* the request is wrong, or exceeds a limit of its tenant */
};

struct gv_failure_row {
    enum gv_fault fault;
    uint16_t status;
    const char *cause; /* static; see gv_http_faults_total */
    uint64_t count;
    char worker[GV_WORKER_URL_MAX]; /* "" none, as the next two */
    char sender[GV_SENDER_NAME_BYTES];
    char model[GV_WORKER_MODEL_MAX];
};

const char *gv_fault_name(enum gv_fault fault);

/** Name a sender by the best that is known: "tenant NAME", "key NAME" or "address IP". `api_key`
 * is the key's name or digest; it and `tenant` may be NULL or empty. */
void gv_sender_name(const char *tenant, const char *api_key, const struct gv_addr *address,
                    char name[GV_SENDER_NAME_BYTES]);

/** Whose fault it is if a request for a worker got no whole answer. */
enum gv_fault gv_fault_of(const struct gv_access_record *record, uint64_t now_ms);

/** Count the request if it has failed. */
void gv_failure_tally_add(const struct gv_access_record *record, uint64_t now_ms);

/** Move out the rows since the last call; the caller frees them (GV_MEM_GENERAL). May be NULL. */
struct gv_failure_row *gv_failure_tally_take(uint32_t *count);

#endif
