/*
 * harness.h - the harness of the integration tests: a client, engines, and a router between them.
 *
 * A case runs the router as real processes in `world`, or, if it has to reach into the proxy,
 * inside the test program in `rig`. Cases run one after another, and each ends what it has started
 * with gv_world_end() or gv_rig_stop(). The parts are in these headers:
 *
 *     world.h              real routers, for whatever flags, the API, logs and metrics can show;
 *                          and mockworker, an engine with realistic timing and a prefix cache
 *     rig.h                a proxy whose registry, queues or memory a case reads or sets
 *     engine.h, answers.h  a scripted engine: fixed responses, streams that fail at a chosen byte
 *     fake.h, replies.h    responses that no engine gives, such as broken HTTP
 *     talk.h, h2_talk.h    clients that send exact bytes; replies need not be freed
 *     hosts.h, lan.h       hosts in network namespaces, for cut links, DNS and wrong clocks
 *     test_mesh.h          mesh nodes without a proxy, whose state a case reads
 */
#ifndef GV_TESTS_SUPPORT_HARNESS_H
#define GV_TESTS_SUPPORT_HARNESS_H

#include "integration/clock.h"
#include "support/engine.h"
#include "support/files.h"
#include "support/ports.h"
#include "support/replies.h"
#include "support/rig.h"
#include "support/suite.h"
#include "support/talk.h"
#include "support/world.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define CHAT GV_RIG_CHAT
#define JSON "Content-Type: application/json\r\n"
#define FORM "Content-Type: multipart/form-data; boundary=xx\r\n"

/* With this fault, mockworker answers no request until it is reset. */
#define NEVER "{\"kind\":\"hang_before_head\",\"count\":0}"

/* A list of flags, which lives until the end of the enclosing block. */
#define ARGS(...) ((const char *const[]){__VA_ARGS__, NULL})

extern struct gv_world world;
extern struct gv_rig rig;

#endif
