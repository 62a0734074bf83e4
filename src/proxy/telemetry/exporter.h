/*
 * exporter.h - sends the spans of one loop to an OpenTelemetry collector, by OTLP over HTTP.
 *
 * Spans are encoded into batches, which are sent one at a time when they are full or half a second
 * old. A batch that fails for a transient reason is sent again, with exponential backoff and not
 * before the collector's Retry-After. No request
 * ever waits for the collector: while the queue is full, new spans are dropped and counted.
 *
 * Each data loop has an exporter and a connection of its own, so nothing is locked. One thread.
 */
#ifndef GV_PROXY_EXPORTER_H
#define GV_PROXY_EXPORTER_H

#include "grapevine/proxy/proxy.h"
#include "proxy/telemetry/otlp.h"

struct gv_exporter;

/** The configuration and the TLS context of `shared` are borrowed. Errors: GV_ENOMEM; as
 * gv_http_client_open(). */
GV_MUST_USE enum gv_err gv_exporter_open(struct gv_loop *loop, const struct gv_proxy_shared *shared,
                                         struct gv_exporter **exporter);

/** Drop what was not sent, and free the exporter. NULL is fine. */
void gv_exporter_close(struct gv_exporter *exporter);

/** Queue a copy of a span that has ended. */
void gv_exporter_add(struct gv_exporter *exporter, const struct gv_otlp_span *span);

/** Send what is due. NULL is fine. */
void gv_exporter_tick(struct gv_exporter *exporter);

/** No more spans will come: send the rest now. Call it until it returns true: all is sent, or two
 * seconds have passed since the first call. NULL is fine. */
bool gv_exporter_flush(struct gv_exporter *exporter);

#endif
