/*
 * ports.c - engines on one host whose KV pulls or KV cache events have one port; see observers.h.
 *
 * --kv-pulls and --kv-events give all workers the same port, which suits one engine on each host.
 */
#include "admin/observers/observers.h"

#include "grapevine/http/uri.h"

#include <stdio.h>

/* The addresses of one purpose, and the URL of the first worker that has each. */
struct claims {
    enum gv_finding_id problem;
    json_t *urls; /* owned */
    gv_discovery_report_fn *report;
    void *owner;
};

static void claim(const struct claims *claims, const char *url, const char *host, unsigned port)
{
    char address[GV_WORKER_URL_MAX + sizeof " 65535"];
    (void)snprintf(address, sizeof address, "%s %u", host, port);
    const char *first = json_string_value(json_object_get(claims->urls, address));
    if (first == NULL) {
        json_object_set_new(claims->urls, address, json_string(url));
        return;
    }
    char detail[GV_WORKER_URL_MAX + 32];
    (void)snprintf(detail, sizeof detail, "it shares port %u with %s", port, first);
    claims->report(claims->owner, claims->problem, url, detail);
}

struct gv_kv_ports gv_findings_event_ports(const struct gv_proxy_shared *shared,
                                           const struct gv_worker *target)
{
    struct gv_kv_ports option = {.events = 0};
    (void)gv_kv_ports_parse(gv_slice_text(shared->config->kv_events), &option);
    struct gv_cache_told told = gv_engine_cache_told(gv_load_cache(shared->load, target->index));
    return gv_kv_ports_choose(target, option, told.ports, told.first_rank);
}

void gv_findings_diagnose_ports(const struct gv_proxy_shared *shared,
                                const struct gv_registry_view *view, gv_discovery_report_fn *report,
                                void *owner)
{
    const struct claims pulls = {GV_FINDING_SAME_PULLS_PORT, json_object(), report, owner};
    const struct claims events = {GV_FINDING_SAME_EVENTS_PORT, json_object(), report, owner};
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        struct gv_uri uri;
        if (worker->state != GV_WORKER_READY ||
            gv_uri_parse(gv_slice_text(worker->url), &uri) != GV_OK) {
            continue;
        }
        GV_EACH_TARGET(worker, target)
        {
            uint16_t peer_port =
                gv_engine_cache_told(gv_load_cache(shared->load, target->index)).peer_port;
            if (peer_port != 0) {
                claim(&pulls, worker->url, uri.host, peer_port);
            }
            struct gv_kv_ports ports = gv_findings_event_ports(shared, target);
            /* Events that do not arrive mislead nobody, as at engines behind one proxy. */
            if (ports.events != 0 &&
                gv_load_belief(shared->load, target->index).events > GV_EVENTS_SILENT) {
                claim(&events, worker->url, uri.host,
                      ports.replay != 0 ? ports.replay : ports.events);
            }
        }
    }
    json_decref(pulls.urls);
    json_decref(events.urls);
}
