/*
 * node_table.h - the records of one node, with their values as they travel. Private to gossip.
 */
#ifndef GV_GOSSIP_NODE_TABLE_H
#define GV_GOSSIP_NODE_TABLE_H

#include "gossip/records/kinds.h"

struct gv_node_value {
    int64_t written_ms;   /* by this node's clock, which may have begun later */
    uint32_t lifetime_ms; /* 0: none */
    uint32_t len;         /* 0: the record is deleted */
    uint8_t bytes[];
};

struct gv_node_row {
    struct gv_node_value *value; /* owned; as the node has last sent it. NULL: not yet */
    uint64_t sequence;           /* of the message that brought it */
    struct gv_node_value *next;  /* owned; a change that this node has not sent yet, or NULL */
    bool is_minor;               /* that change can wait */
    bool is_forced;              /* it is sent soon, whatever changes follow */
    uint32_t kind;
    char key[];
};

/* All zero: it is empty. */
struct gv_node_table {
    struct gv_node_row **rows; /* owned; sorted by kind and key */
    uint32_t count, room;
    size_t bytes;           /* of memory, without changes that are not sent */
    uint64_t expires_at_ms; /* no value expires before; 0: none ever does */
};

void gv_node_table_deinit(struct gv_node_table *table);

/** The index of this row, or the index that it would have. */
uint32_t gv_node_table_search(const struct gv_node_table *table, uint32_t kind, struct gv_slice key,
                              bool *found);

/** The row, or NULL. */
struct gv_node_row *gv_node_table_find(const struct gv_node_table *table, uint32_t kind,
                                       struct gv_slice key);

/** Add a row without a value. At the limit of its kind, or at GV_NODE_RECORDS_MAX, it takes the
 * place of a deleted record of that kind. NULL: there is none, or out of memory. */
struct gv_node_row *gv_node_table_add(struct gv_node_table *table, uint32_t kind,
                                      struct gv_slice key);

/** Remove the row at this index. */
void gv_node_table_remove(struct gv_node_table *table, uint32_t at);

/** Give a row another value, which is moved. */
void gv_node_table_set(struct gv_node_table *table, struct gv_node_row *row,
                       struct gv_node_value *value);

/** A value with a copy of `packed`, for gv_mem_free(). NULL: out of memory. */
struct gv_node_value *gv_node_value_new(struct gv_slice packed, int64_t written_ms,
                                        uint32_t lifetime_ms);

/** Empty for NULL. */
struct gv_slice gv_node_value_bytes(const struct gv_node_value *value);

/** When the value expires, or its deletion is forgotten; 0: never, or `value` is NULL. */
uint64_t gv_node_value_end_ms(const struct gv_node_value *value);

/** Make the table's `expires_at_ms` no later than the end of this value. */
void gv_node_table_watch(struct gv_node_table *table, const struct gv_node_value *value);

#endif
