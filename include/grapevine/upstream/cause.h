/* cause.h - why a request to a worker has failed. */
#ifndef GV_UPSTREAM_CAUSE_H
#define GV_UPSTREAM_CAUSE_H

enum gv_cause {
    GV_CAUSE_NONE = 0,
    GV_CAUSE_CONNECT, /* refused, unreachable, no address */
    GV_CAUSE_TLS,     /* the handshake failed: the worker's certificate, the router's, or else */
    GV_CAUSE_TIMEOUT, /* of the connection, of the first byte, or between bytes */
    GV_CAUSE_CLOSED,  /* the answer ended before it was complete, or the engine has stopped */
    GV_CAUSE_BAD,     /* the response is not valid HTTP */
    GV_CAUSE_SILENT,  /* the engine sends nothing to any request */
    GV_CAUSE_STATUS,  /* the response is an error that another attempt may not get */
    GV_CAUSE_DRAINED, /* the worker is being removed; no failure */
    GV_CAUSE_KEY,     /* the engine refuses the API key that the node has chosen for it */
    GV_CAUSE_COUNT
};

/** "connect", "timeout", ...: the label in metrics and logs. */
const char *gv_cause_name(enum gv_cause cause);

#endif
