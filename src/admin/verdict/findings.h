/*
 * findings.h - the findings that follow from a node's own state and from the traffic.
 *
 * Each file of this folder looks at one subject. grapevine/diagnosis/ has the catalogue and the
 * judge. Service thread.
 */
#ifndef GV_ADMIN_VERDICT_FINDINGS_H
#define GV_ADMIN_VERDICT_FINDINGS_H

#include "admin/admin_internal.h"
#include "admin/json_input.h"
#include "admin/verdict/tally.h"
#include "grapevine/admin/discovery.h"
#include "grapevine/diagnosis/judge.h"
#include "grapevine/proxy/telemetry/failure_tally.h"

#define GV_FINDINGS_FAILED_SHARE 0.01 /* of requests; fewer failures are no finding */
#define GV_FINDINGS_LARGE_SHARE  0.05 /* as in the alert GrapevineHighErrorRate */
#define GV_FINDINGS_REQUESTS_MIN 5    /* fewer requests are no large share, however idle the rest */

struct gv_engine_flag;
struct gv_mesh_view;
struct gv_wait_row;

/* ---- findings.c ---- */

/** A sentence made of `clause`, followed by the sentences `more`. */
const char *gv_findings_sentence(struct gv_report_memory *memory, const char *clause,
                                 const char *more);

/** Add those of a node's `reported` findings whose subjects are new. */
void gv_findings_merge(struct gv_findings *findings,
                       const struct gv_report_named_finding_list *reported);

/* ---- failures.c ---- */

/** Move the proxy's latest failures into the tally {FAULT: {CAUSE: {"count", "statuses", "workers",
 * "senders", "models"}}}. */
void gv_findings_take_failures(json_t *causes);

/** Add the tally `causes` of a node to `sum`, in which each cause also has its "nodes". */
void gv_findings_add_failures(json_t *sum, json_t *causes, const char *node);

/** The failures of this fault that clients got from the worker. */
double gv_findings_count_failures(const json_t *causes, enum gv_fault fault, const char *url);

/** Judge such a tally of `request_count` requests, of which `failed_share` failed by the fault of
 * the service. Returns whether that share is large. */
bool gv_findings_of_failures(struct gv_findings *findings, json_t *causes, double request_count,
                             double failed_share);

/* ---- waits.c ---- */

/** Add a row of the census to the tally {MODEL: {PLACE: {"count", "longest_ms", "senders"}}}. */
void gv_findings_count_waits(json_t *waits, const struct gv_wait_row *row);

/** Set `unanswered` and `longest_wait_ms` of `traffic`, for one model or, with NULL, for all. */
void gv_findings_describe_waits(json_t *waits, const char *model,
                                struct gv_report_traffic *traffic);

/** Saturated models, and long waits that no saturation explains. */
void gv_findings_of_waits(struct gv_findings *findings, const struct gv_report_overview *overview,
                          json_t *waits);

/* ---- missed_targets.c ---- */

/** Models that miss the operator's TTFT target. */
void gv_findings_of_targets(struct gv_findings *findings,
                            const struct gv_report_attainment_list *attainment);

/* ---- waste.c ---- */

/** Senders that waste prefill, and engines that miss their caches. */
void gv_findings_of_prefill(struct gv_findings *findings, const struct gv_report_prefill *prefill);

/** `prefill` is that of one among `node_count` nodes, which sees only a part of each sender's
 * requests. Mark the senders as wasteful that would be so if all nodes saw the same. */
void gv_findings_extrapolate_prefill(struct gv_report_prefill *prefill, uint32_t node_count);

/* ---- engines.c ---- */

/** As gv_observation(). `flag` is the engine's flag that mends the problem, or NULL. One
 * without a name makes it a note, since an operator can do nothing about it. */
struct gv_report_observation gv_findings_observe_engine(struct gv_report_memory *memory,
                                                        enum gv_finding_id id,
                                                        const struct gv_engine_flag *flag,
                                                        const char *subject, const char *detail);

/** What this node has seen its engines lack. `report` has the fields of its window. */
void gv_findings_of_engines(struct gv_findings *findings, const struct gv_admin_parts *parts,
                            const struct gv_registry_view *view,
                            const struct gv_report_part *report);

/* ---- pairs.c ---- */

#define GV_FINDINGS_PROTOCOL_BYTES 96

/** Does the worker's kind contradict the PD protocol `name`? Then `detail` says how. */
bool gv_findings_has_other_protocol(const struct gv_worker *worker, const char *name,
                                    char detail[GV_FINDINGS_PROTOCOL_BYTES]);

/** Call `report` for each prefill or decode worker that transfers no KV cache. */
void gv_findings_diagnose_pairs(const struct gv_proxy_shared *shared,
                                const struct gv_registry_view *view, gv_discovery_report_fn *report,
                                void *owner);

/* ---- ports.c ---- */

/** The ports at which nodes listen to the KV cache events of a worker or a rank. */
struct gv_kv_ports gv_findings_event_ports(const struct gv_proxy_shared *shared,
                                           const struct gv_worker *target);

/** Call `report` for each worker that has the host and a KV port of an earlier one. */
void gv_findings_diagnose_ports(const struct gv_proxy_shared *shared,
                                const struct gv_registry_view *view, gv_discovery_report_fn *report,
                                void *owner);

/* ---- ranks.c ---- */

/** Call `report` for each frozen rank, and for each engine whose ranks the node would choose among,
 * but cannot. */
void gv_findings_diagnose_ranks(const struct gv_proxy_shared *shared,
                                const struct gv_registry_view *view, gv_discovery_report_fn *report,
                                void *owner);

/* ---- providers.c ---- */

void gv_findings_of_providers(struct gv_findings *findings, const struct gv_proxy_shared *shared);

/* ---- setup.c ---- */

/** The problems of service discovery, and those of pairs.c, ports.c and ranks.c. */
void gv_findings_of_setup(struct gv_findings *findings, const struct gv_admin_parts *parts,
                          const struct gv_registry_view *view);

/* ---- membership.c ---- */

/** That this node is alone, and why. */
void gv_findings_of_mesh(struct gv_findings *findings, const struct gv_config *config,
                         const struct gv_mesh_view *view);

/** That nodes which this one takes for dead seem to be serving. The overview does not ask them,
 * because their addresses may be another host's by now, which must not get the viewer's key. */
void gv_findings_of_partition(struct gv_findings *findings, const struct gv_proxy_shared *shared,
                              const struct gv_mesh_view *view, uint64_t now_ms);

#endif
