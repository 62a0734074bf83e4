/* leg_ranks.c - see leg_ranks.h. */
#include "proxy/place/leg_ranks.h"

#include "grapevine/api/steering.h"
#include "grapevine/http/splice.h"
#include "grapevine/routing/health/outlier.h"

struct gv_rank_terms gv_rank_terms_read(enum gv_api api, struct gv_slice header,
                                        struct gv_slice body)
{
    static const char *const fields[] = {"routed_dp_rank", "data_parallel_rank"};
    struct gv_slice named = header;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0] && named.len == 0 && body.len > 0;
         i++) {
        struct gv_slice value;
        if (gv_splice_find(body, fields[i], &value) && !gv_slice_is(value, "null")) {
            named = value;
        }
    }
    uint64_t rank = 0;
    if (named.len > 0 && (!gv_slice_to_u64(named, &rank) || rank > UINT32_MAX)) {
        return (struct gv_rank_terms){.api = 0};
    }
    return (struct gv_rank_terms){
        .api = gv_api_get(api)->rank_api, .is_named = named.len > 0, .named = (uint32_t)rank};
}

static struct gv_slice find_header(const struct gv_request *request)
{
    return gv_rank_header_counts(request->proxy->shared->config,
                                 request->client->steering == GV_STEERING_TENANT)
               ? gv_head_find(&request->client->head, "x-data-parallel-rank")
               : gv_slice_of(NULL, 0);
}

struct gv_rank_terms gv_rank_terms_of(struct gv_request *request)
{
    struct gv_placing *placing = &request->placing;
    if (!placing->has_rank_terms && request->proxy->view->has_ranks) {
        bool computes = request->route->work != GV_WORK_NONE && !request->upload.is_open;
        struct gv_slice body =
            request->prompt.has_router_fields ? gv_buf_slice(&request->body) : gv_slice_of(NULL, 0);
        struct gv_slice header = find_header(request);
        placing->rank_terms = computes ? gv_rank_terms_read(request->client->api, header, body)
                                       : (struct gv_rank_terms){.api = 0};
        placing->has_rank_terms = true;
    }
    return placing->omits_ranks ? (struct gv_rank_terms){.api = 0} : placing->rank_terms;
}

void gv_leg_ranks_give_up(struct gv_request *request, const struct gv_leg *leg)
{
    (void)gv_outlier_request_probe(request->proxy->shared->load, gv_leg_target(leg));
    request->placing.omits_ranks = true;
}
