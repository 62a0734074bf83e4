/*
 * peers.c - GET /grapevine/v1/overview: asks the other nodes for their reports.
 */
#include "admin/dashboard/dashboard.h"
#include "admin/dashboard/overview.h"
#include "admin/other_nodes.h"

#include <stdio.h>

#define PATH_BYTES (sizeof GV_LOCAL_REPORT_PATH + 64 + (size_t)3 * GV_PREFILL_PATTERN_BYTES)

struct survey {
    struct gv_other_nodes *peers; /* owned */
    bool with_history;
    struct gv_prefill_query prefill_query;
};

static void deinit_survey(void *survey)
{
    gv_mem_free(GV_MEM_GENERAL, ((struct survey *)survey)->peers);
}

static void finish(struct gv_fan_out *fan_out, struct gv_response *response)
{
    const struct survey *survey = fan_out->plan.state;
    const struct gv_fan_out_reply *reply = fan_out->replies;
    struct gv_overview overview;
    if (gv_overview_init(&overview, fan_out->parts, fan_out->view) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return;
    }
    struct gv_report_memory *memory = &overview.memory;
    for (uint32_t i = 0; i < survey->peers->count; i++) {
        const struct gv_other_node *peer = &survey->peers->nodes[i];
        char why[GV_OTHER_NODES_WHY_BYTES] = "";
        if (peer->is_self) {
            struct gv_report_part own = gv_dashboard_own_report(memory, fan_out->parts);
            gv_dashboard_add_details(memory, fan_out->parts, &survey->prefill_query,
                                     survey->with_history, &own);
            gv_overview_add(&overview, &peer->member, &own, "");
        } else if (peer->why_not_asked != NULL) {
            gv_overview_add(&overview, &peer->member, NULL, peer->why_not_asked);
        } else {
            json_t *json = gv_other_nodes_read(memory, reply++, peer, why);
            struct gv_report_part report = GV_REPORT_DECODE(memory, part, json);
            gv_overview_add(&overview, &peer->member, json != nullptr ? &report : nullptr, why);
        }
    }
    struct gv_report_overview result = gv_overview_describe(&overview, &survey->prefill_query);
    gv_response_json(response, 200, GV_REPORT_ENCODE(memory, overview, &result));
    gv_overview_deinit(&overview);
}

static void write_path(const struct survey *survey, char path[PATH_BYTES])
{
    const struct gv_prefill_query *query = &survey->prefill_query;
    /* With this precision, 0 has no digit. */
    int len = snprintf(path, PATH_BYTES, GV_LOCAL_REPORT_PATH "?history=%d%s%.0u%s",
                       survey->with_history, query->window_s > 0 ? "&prefill_secs=" : "",
                       query->window_s, query->sender[0] != '\0' ? "&prefill_sender=" : "");
    for (const char *at = query->sender; *at != '\0'; at++) {
        len += snprintf(path + len, PATH_BYTES - (size_t)len, "%%%02x", (unsigned char)*at);
    }
}

struct gv_fan_out *gv_dashboard_overview(const struct gv_admin_parts *parts,
                                         const struct gv_admin_request *request,
                                         struct gv_response *response)
{
    const struct gv_config *config = parts->shared->config;
    struct gv_prefill_query query;
    if (!gv_dashboard_prefill_query(request, &query, response)) {
        return NULL;
    }
    struct gv_other_nodes *peers = gv_other_nodes_new(parts, request, config->dashboard_max_peers);
    struct survey *survey = peers != NULL ? gv_mem_new(GV_MEM_GENERAL, sizeof *survey) : NULL;
    if (survey == NULL) {
        gv_mem_free(GV_MEM_GENERAL, peers);
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return NULL;
    }
    *survey = (struct survey){peers, gv_dashboard_wants_history(request), query};
    char path[PATH_BYTES];
    write_path(survey, path);
    const struct gv_fan_out_plan plan = {.method = "GET",
                                         .path = path,
                                         .timeout_ms = config->dashboard_timeout_ms,
                                         .finish = finish,
                                         .state = survey,
                                         .deinit = deinit_survey};
    return gv_other_nodes_ask(parts, peers, plan, response);
}
