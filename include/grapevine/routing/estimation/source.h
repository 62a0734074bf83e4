/* source.h - where an estimate of an engine's cache size, batch limit or speed comes from. Pure. */
#ifndef GV_ROUTING_SOURCE_H
#define GV_ROUTING_SOURCE_H

enum gv_source {
    GV_SOURCE_DEFAULT = 0, /* nothing is known, so a typical engine is assumed */
    GV_SOURCE_PEERS,       /* the other workers of its model */
    GV_SOURCE_OPERATOR,    /* an option */
    GV_SOURCE_ENGINE,      /* what the engine states about itself */
    GV_SOURCE_MEASURED,    /* its responses and counters */
    GV_SOURCE_EVENTS       /* its KV cache events */
};

static inline const char *gv_source_name(enum gv_source source)
{
    static const char *const names[] = {"default", "peers",    "operator",
                                        "engine",  "measured", "events"};
    return names[source];
}

#endif
