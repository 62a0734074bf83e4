/* relay.c - see relay.h. */
#include "proxy/response/relay.h"

#include "grapevine/base/assert.h"
#include "grapevine/http/writer.h"

static uint64_t framing_of(const struct gv_head *request, const struct gv_head *answer)
{
    if (answer->status == 204 || answer->status == 304) {
        return GV_WRITER_NO_BODY;
    }
    if (answer->has_content_length) {
        return answer->content_length;
    }
    if (request->method == GV_METHOD_HEAD) {
        return GV_WRITER_NO_BODY;
    }
    return request->version_minor == 0 ? GV_WRITER_UNTIL_CLOSE : GV_WRITER_CHUNKED;
}

enum gv_err gv_relay_start(struct gv_relay *relay, struct gv_client *client,
                           const struct gv_relay_start *start)
{
    GV_ASSERT(!relay->started);
    relay->client = client;
    relay->framing = framing_of(&client->head, start->answer);
    relay->close = gv_client_must_close(client) || relay->framing == GV_WRITER_UNTIL_CLOSE;
    relay->started = true;
    relay->body_bytes = start->first.len;
    struct gv_client_response response = {
        .status = start->answer->status,
        .worker = start->answer,
        .lines = start->extra,
        .framing = relay->framing,
        .close = relay->close,
    };
    bool has_body = relay->framing != GV_WRITER_NO_BODY;
    return client->protocol->send_head(
        client, &response, gv_slice_of(start->first.data, has_body ? start->first.len : 0));
}

enum gv_err gv_relay_body(struct gv_relay *relay, struct gv_slice bytes)
{
    GV_ASSERT(relay->started);
    relay->body_bytes += bytes.len;
    return relay->framing == GV_WRITER_NO_BODY
               ? GV_OK
               : relay->client->protocol->send_body(relay->client, relay->framing, bytes);
}

enum gv_err gv_relay_end(struct gv_relay *relay)
{
    GV_ASSERT(relay->started);
    return relay->client->protocol->send_end(relay->client, relay->framing);
}
