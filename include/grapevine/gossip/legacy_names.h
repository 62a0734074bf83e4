/*
 * legacy_names.h - workers.json names its records as releases up to 0.4.0 did on the wire, so that
 * a node can be rolled back to one of them. src/gossip/legacy/ has those names.
 */
#ifndef GV_GOSSIP_LEGACY_NAMES_H
#define GV_GOSSIP_LEGACY_NAMES_H

#include "grapevine/gossip/records.h"

#define GV_LEGACY_NAME_BYTES (GV_RECORD_KEY_MAX + 16)

/** The "url" of a worker, a drain, a removal or a departed model. Returns its "pool". */
uint32_t gv_legacy_name(const struct gv_shared_record *record, char name[GV_LEGACY_NAME_BYTES]);

/** The kind of the record with that name; `*key` points into it. */
uint32_t gv_legacy_parse_name(struct gv_slice name, struct gv_slice *key);

#endif
