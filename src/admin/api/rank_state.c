/* rank_state.c - see rank_state.h. */
#include "admin/api/rank_state.h"

#include "grapevine/api/api.h"

uint32_t gv_rank_state_count(const struct gv_proxy_shared *shared, const struct gv_worker *worker)
{
    return worker->rank_count > 0
               ? worker->rank_count
               : gv_engine_cache_told(gv_load_cache(shared->load, worker->index)).rank_count;
}

struct gv_report_line_list gv_rank_state_ignored_apis(struct gv_report_memory *memory,
                                                      const struct gv_worker *worker)
{
    static const struct {
        enum gv_rank_api api;
        const char *name;
    } apis[] = {{GV_RANK_API_COMPLETIONS, "chat"},
                {GV_RANK_API_COMPLETIONS, "completions"},
                {GV_RANK_API_RESPONSES, "responses"},
                {GV_RANK_API_MESSAGES, "messages"}};
    bool is_tested = worker->rank_routing == GV_RANK_ROUTING_ON ||
                     worker->rank_routing == GV_RANK_ROUTING_IGNORED;
    struct gv_report_line_list names = {};
    for (size_t i = 0; is_tested && i < sizeof apis / sizeof apis[0]; i++) {
        if ((worker->rank_apis & apis[i].api) == 0) {
            gv_report_add_line(memory, &names, apis[i].name);
        }
    }
    return names;
}
