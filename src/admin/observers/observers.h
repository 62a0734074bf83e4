/*
 * observers.h - the problems that only a node's live state shows, for its report and the doctor.
 *
 * Each file of this folder looks at one subject. What follows from reports is judged in
 * grapevine/diagnosis/, which also has the catalogue. Service thread.
 */
#ifndef GV_ADMIN_OBSERVERS_H
#define GV_ADMIN_OBSERVERS_H

#include "admin/admin_internal.h"
#include "admin/json_input.h"
#include "grapevine/admin/discovery.h"
#include "grapevine/diagnosis/traffic.h"

struct gv_engine_flag;
struct gv_mesh_view;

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
