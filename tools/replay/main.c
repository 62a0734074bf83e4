/*
 * replay - sends the requests of a trace through one or several routers and measures cache hits and
 * latency.
 *
 * It is an open loop: requests are sent at the trace's times (or at a rate), independent of the
 * answers. The hit rate is the one that the engines report, compared with that of a single cache
 * that never evicts. The exit code is 0 if the verdict is good.
 */
#include "common/flags.h"
#include "lab/lab.h"
#include "replay.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

static struct options options = {.request_max = SIZE_MAX,
                                 .speed = 1,
                                 .stream = true,
                                 .concurrency_max = 4096,
                                 .seed = 1,
                                 .bytes_per_token = 4,
                                 .output_max = 4096,
                                 .model = "mock-model",
                                 .timeout_s = 300,
                                 .quiet_ms = 1000,
                                 .session_spread_s = 600};
static uint32_t output_format;

/* Cuts the argument in place: argv lives as long as the program. */
static bool read_routers(char *list)
{
    char *rest = NULL;
    for (char *at = strtok_r(list, ",", &rest); at != NULL; at = strtok_r(NULL, ",", &rest)) {
        if (options.router_count == REPLAY_ROUTERS_MAX) {
            flags_refuse("too many routers: %s", at);
        }
        struct gv_uri *uri = &options.routers[options.router_count++].uri;
        if (gv_uri_parse(gv_slice_text(at), uri) != GV_OK || strcmp(uri->scheme, "http") != 0) {
            flags_refuse("--routers takes http://host:port; not: %s", at);
        }
    }
    return true;
}

static const struct flag flags[] = {
    {"--trace FILE", "the trace: one JSON object per line", .text = &options.trace_file},
    {"--format F", "auto, conversation, agentic or text (auto)", .u32 = &options.format,
     FLAG_NAMES("auto", "conversation", "agentic", "text")},
    {"--routers URL[,URL...]", "http://host:port of each router", .read = read_routers},
    {"--requests N", "only the first N; 0 sends none (all)", .u64 = &options.request_max},
    {"--rate R", "R requests per second instead of the trace's times", .real = &options.rate,
     .min = 1e-9},
    {"--speed X", "the trace's times, X times as fast (1)", .real = &options.speed, .min = 1e-9},
    {"--endpoint E", "chat, completions or generate (chat)", .u32 = &options.endpoint,
     FLAG_NAMES("chat", "completions", "generate")},
    {"--stream", "ask for streams, as by default", .on = &options.stream},
    {"--no-stream", "ask for whole answers", .off = &options.stream},
    {"--spread S", "round-robin over the routers, or hash: a session keeps its router",
     .u32 = &options.spread, FLAG_NAMES("round-robin", "hash")},
    {"--model NAME", "the model asked for (mock-model)", .text = &options.model},
    {"--api-key KEY", "sent as Authorization: Bearer", .text = &options.api_key},
    {"--bytes-per-token X", "length of a token's text; smaller scales the work down (4)",
     .real = &options.bytes_per_token, .min = 1e-9},
    {"--prompt-max N", "cut longer prompts to so many tokens; not for text (0: none)",
     .u32 = &options.prompt_max},
    {"--output-max N", "output tokens asked for at most (4096)", .u32 = &options.output_max,
     .min = 1},
    {"--concurrency-max N", "in flight at most (4096)", .u32 = &options.concurrency_max, .min = 1},
    {"--timeout-s N", "for one request (300)", .u64 = &options.timeout_s, .min = 1, .max = 86400},
    {"--session-spread-s N", "agentic: sessions start within so many seconds (600)",
     .real = &options.session_spread_s},
    {"--seed S", "of everything drawn at random (1)", .u64 = &options.seed},
    {"--pool-tokens N", "also tell what one cache of N trace tokens would have had",
     .u64 = &options.pool_tokens},
    {"--workers N", "workers there are, for the spread (those that answered)",
     .u32 = &options.worker_count, .max = REPLAY_WORKERS_MAX},
    {"--agreement N", "then ask every router to explain N prompts: same worker?",
     .u32 = &options.agreement_count},
    {"--quiet-ms N", "before that (1000)", .u64 = &options.quiet_ms, .max = 3600000},
    {"--hit-at-least X", "verdict: a lower hit rate is bad (0)", .real = &options.hit_at_least},
    {"-o FORMAT", "table or json (table)", .u32 = &output_format, FLAG_NAMES("table", "json")},
    {.name = NULL}};

static void read_options(char **argv)
{
    flags_read("replay",
               "drives a trace through one or several routers\n"
               "replay lab - simulates routers and engines in virtual time (replay lab --help)",
               flags, argv);
    options.json = output_format == 1;
    if (options.trace_file == NULL) {
        flags_refuse("--trace is needed");
    }
    if (options.request_max == 0) {
        options.dry = true;
        options.request_max = SIZE_MAX;
    }
    if (options.router_count == 0 && (!options.dry || options.agreement_count > 0)) {
        flags_refuse("--routers is needed");
    }
}

/* One replay: resolve the routers' names, send the trace, check agreement. */
struct replay {
    struct gv_loop *loop;         /* owned */
    struct gv_resolver *resolver; /* owned */
    struct trace trace;
    struct possible possible;
    struct measured measured;
    size_t resolved_count;
    bool broken; /* a message was printed */
};

static void stop(void *owner)
{
    struct replay *replay = owner;
    gv_loop_stop(replay->loop);
}

static void fail_replay(struct replay *replay, const char *what)
{
    (void)fprintf(stderr, "replay: cannot go on: %s\n", what);
    replay->broken = true;
    gv_loop_stop(replay->loop);
}

static void on_drive_done(void *owner)
{
    struct replay *replay = owner;
    if (options.agreement_count == 0) {
        stop(replay);
    } else if (agree_start(replay->loop, &options, &replay->trace, &replay->measured, stop,
                           replay) != GV_OK) {
        fail_replay(replay, "out of memory");
    }
}

static void resolve_next(struct replay *replay);

static void on_resolved(void *owner, enum gv_err err, const struct gv_addr *addrs, size_t count,
                        uint32_t ttl_s)
{
    (void)ttl_s;
    struct replay *replay = owner;
    struct router *router = &options.routers[replay->resolved_count];
    if (err != GV_OK || count == 0) {
        (void)fprintf(stderr, "replay: no address of %s\n", router->uri.host);
        fail_replay(replay, gv_err_text(err == GV_OK ? GV_ENOTFOUND : err));
        return;
    }
    const struct gv_destination destination = {.uri = router->uri, .addr = addrs[0]};
    if (gv_http_client_add(options.client, &destination, &router->endpoint) != GV_OK) {
        fail_replay(replay, "out of memory");
        return;
    }
    replay->resolved_count += 1;
    resolve_next(replay);
}

static void resolve_next(struct replay *replay)
{
    if (replay->resolved_count < options.router_count) {
        struct router *router = &options.routers[replay->resolved_count];
        if (gv_resolve(replay->resolver, router->uri.host, router->uri.port, on_resolved, replay) !=
            GV_OK) {
            fail_replay(replay, "cannot look up names");
        }
        return;
    }
    if (options.dry) {
        on_drive_done(replay);
    } else if (drive_start(replay->loop, &options, &replay->trace, &replay->measured, on_drive_done,
                           replay) != GV_OK) {
        fail_replay(replay, "out of memory");
    }
}

static void run(struct replay *replay)
{
    if (gv_loop_new("replay", &replay->loop) != GV_OK) {
        (void)fprintf(stderr, "replay: no event loop\n");
        replay->broken = true;
        return;
    }
    if (gv_resolver_open(replay->loop, &replay->resolver) != GV_OK ||
        gv_http_client_open(replay->loop, NULL, NULL, &options.client) != GV_OK) {
        (void)fprintf(stderr, "replay: no resolver\n");
        replay->broken = true;
    } else {
        resolve_next(replay);
        gv_loop_run(replay->loop);
    }
    gv_http_client_close(options.client);
    gv_resolver_close(replay->resolver);
    gv_loop_free(replay->loop);
}

int main(int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], "lab") == 0) {
        return lab_main(argv + 1);
    }
    struct replay *replay = gv_mem_new(GV_MEM_GENERAL, sizeof *replay);
    if (replay == NULL) {
        return 2;
    }
    read_options(argv);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)gv_raise_file_limit();
    gv_hist_init(&replay->measured.first_us);
    gv_hist_init(&replay->measured.total_us);
    bool good = trace_read(&replay->trace, &options);
    if (good && !possible_count(&replay->trace, &options, &replay->possible)) {
        (void)fprintf(stderr, "replay: out of memory\n");
        good = false;
    }
    if (good && options.router_count > 0) {
        run(replay);
        good = !replay->broken;
    }
    if (good && replay->measured.holders != NULL &&
        !possible_count_routed(&replay->trace, replay->measured.holders, &replay->possible)) {
        (void)fprintf(stderr, "replay: out of memory\n");
        good = false;
    }
    int code = 2;
    if (good) {
        code = report_print(&options, &replay->trace, &replay->possible, &replay->measured);
    }
    trace_free(&replay->trace);
    gv_mem_free(GV_MEM_GENERAL, replay->measured.holders);
    gv_mem_free(GV_MEM_GENERAL, replay);
    return code;
}
