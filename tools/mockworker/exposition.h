/*
 * exposition.h - serves samples in Prometheus's text format, as the engines' client libraries do.
 *
 * A typed parser, such as that of llm-d, reads a gauge without a TYPE line as 0.
 */
#ifndef MOCK_EXPOSITION_H
#define MOCK_EXPOSITION_H

#include "mock.h"

/** Respond with `samples`, which are whole lines in any order. They are grouped by metric, each
 * under its HELP and TYPE. A name that ends with _total is a counter, and any other a gauge. */
void exposition_reply(struct conn *conn, const char *content_type, struct gv_slice samples);

#endif
