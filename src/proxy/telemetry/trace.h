/*
 * trace.h - the spans of one request.
 *
 *     POST /v1/chat/completions     from the last byte of the request to the last of its answer
 *       wait                        for admission
 *       decide                      reading the body, and the first choice of a worker
 *       attempt                     one for each leg; in a pair "prefill" and "decode"
 *         connect
 *         first_byte
 *         stream
 *
 * A span is made when it has ended, from the times that requests keep anyway. All functions but the
 * first are for requests whose `trace` is set.
 *
 * One thread.
 */
#ifndef GV_PROXY_TRACE_H
#define GV_PROXY_TRACE_H

#include "proxy/request/request_internal.h"

/** Decide whether a new request is sampled; if so, set request->trace. */
void gv_trace_begin(struct gv_request *request);

/** Must this header field of the client be left out, because gv_trace_append_header() replaces it?
 */
bool gv_trace_replaces_header(const struct gv_trace *trace, struct gv_slice name);

/** Append the traceparent for the worker of `leg` to its head. Errors: as gv_writer_header(). */
GV_MUST_USE enum gv_err gv_trace_append_header(struct gv_request *request, struct gv_leg *leg);

/** Export the spans of a leg. Once per attempt, before its upstream is cancelled. */
void gv_trace_end_leg(struct gv_request *request, const struct gv_leg *leg);

/** Export the spans of the request itself. The caller frees request->trace (GV_MEM_REQUEST) when
 * all legs have ended. */
void gv_trace_end(struct gv_request *request, const struct gv_access_record *record);

/** A copy for another attempt that runs at the same time; NULL: there is no memory. */
struct gv_trace *gv_trace_copy(const struct gv_trace *trace);

#endif
