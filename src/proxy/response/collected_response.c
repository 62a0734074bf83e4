/* collected_response.c - see collected_response.h. */
#include "proxy/response/collected_response.h"

#include "grapevine/api/description.h"

/* The engine's headers are about a body that the client does not get. */
static void set_json_head(struct gv_head *answer)
{
    static const struct gv_header type = {GV_SLICE("Content-Type"), GV_SLICE("application/json")};
    answer->headers = &type;
    answer->header_count = 1;
}

void gv_collected_response_begin(struct gv_request *request, const struct gv_head *head)
{
    gv_buf_clear(&request->collected);
    if (request->client->asks_description) {
        request->rewritten.answer = *head;
        set_json_head(&request->rewritten.answer);
        request->is_collecting = true;
    } else if (gv_api_get(request->client->api)->rewrite != NULL && head->status == 200) {
        request->is_collecting = gv_head_find(head, "content-encoding").data == NULL &&
                                 gv_buffered_response_head(&request->rewritten, head) == GV_OK;
    }
}

enum gv_err gv_collected_response_body(struct gv_request *request, struct gv_slice bytes)
{
    return gv_buf_append(&request->collected, bytes);
}

enum gv_err gv_collected_response_end(struct gv_request *request, struct gv_buf *out)
{
    struct gv_slice body = gv_buf_slice(&request->collected);
    enum gv_err err =
        request->client->asks_description
            ? gv_description_answer(&request->rewritten.answer.status, body, out)
            : gv_api_get(request->client->api)
                  ->rewrite(gv_buf_slice(&request->body), body, request->client->request_id,
                            gv_clock_wall_ms() / 1000, out);
    request->rewritten.answer.chunked = false;
    request->rewritten.answer.has_content_length = true;
    request->rewritten.answer.content_length = out->len;
    return err;
}

void gv_collected_response_replace(struct gv_buffered_response *buffered)
{
    set_json_head(&buffered->answer);
    gv_buf_clear(&buffered->body); /* only errors are buffered, and their text is not used */
    if (gv_description_answer(&buffered->answer.status, gv_slice_of(NULL, 0), &buffered->body) !=
        GV_OK) {
        gv_buf_clear(&buffered->body);
    }
}
