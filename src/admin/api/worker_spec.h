/*
 * worker_spec.h - reads a WorkerSpec, which is how the reference product describes a worker in a
 * request.
 *
 * The readers return NULL, or a text that names the wrong field.
 */
#ifndef GV_ADMIN_WORKER_SPEC_H
#define GV_ADMIN_WORKER_SPEC_H

#include "admin/admin_internal.h"

/** Read the URL, in canonical form. */
const char *gv_worker_spec_read_url(const json_t *spec, struct gv_worker *worker);

/** The id of the worker that `segment` of a path names. That is `segment` itself, unless it is an
 * escaped URL, as sglang-router takes it before 0.3. Then the id is borrowed from `named`. */
const char *gv_worker_spec_id(const char *segment, struct gv_worker *named);

/** Read all other fields into `worker`; fields that are absent stay as they are. */
const char *gv_worker_spec_read(const json_t *spec, struct gv_worker *worker);

/* Limit of administration: Unknown fields of a worker that are named in `warnings`. Beyond: Further
 * ones are not named. */
#define GV_WORKER_SPEC_WARNINGS_MAX 16

/** Log each field that the readers ignore, up to that limit, and return these warnings. */
struct gv_report_line_list gv_worker_spec_warn(struct gv_report_memory *memory, const char *url,
                                               json_t *spec);

/** `worker` is to replace `old`. If that was given on loopback, keep it on its host, whichever node
 * replaces it and by whichever of its URLs. Returns what is wrong (static), or NULL. */
const char *gv_worker_spec_keep_host(const struct gv_worker *old, struct gv_worker *worker);

#endif
