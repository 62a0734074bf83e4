/* keep_alive.c - see keep_alive.h. */
#include "proxy/relay/keep_alive.h"

#include "grapevine/api/quirk.h"

/* The keep-alive event for `client`. An SSE comment needs no blank line after it, and clients that
 * fail on an empty event get none. All others get one, because some split a stream at blank lines
 * and would skip the next event together with the comment. Clients that fail on a comment get only
 * line ends. These are two, so that the next event begins a block for those that split. */
static struct gv_slice event_for(const struct gv_client *client)
{
    struct gv_slice event = gv_verdict_keep_alive(client->api);
    bool is_comment = event.data[0] == ':';
    if (is_comment && gv_quirk_applies(GV_QUIRK_FAILS_ON_EMPTY_EVENT, &client->head)) {
        event.len -= 1;
    } else if (is_comment && gv_quirk_applies(GV_QUIRK_FAILS_ON_COMMENT, &client->head)) {
        event = gv_slice_text("\n\n");
    }
    return event;
}

/* Has nothing been sent to the client for --sse-keepalive-secs? */
static bool is_due(struct gv_request *request, uint64_t now_ms)
{
    struct gv_relay *relay = &request->relay;
    if (relay->quiet_bytes != relay->body_bytes) {
        relay->quiet_bytes = relay->body_bytes;
        relay->quiet_since_ms = now_ms;
    }
    uint64_t since_ms = relay->body_bytes > 0 ? relay->quiet_since_ms : request->client->since_ms;
    return now_ms >= since_ms + request->proxy->shared->config->sse_keepalive_ms;
}

void gv_keep_alive_tick(struct gv_request *request, uint64_t now_ms)
{
    struct gv_relay *relay = &request->relay;
    if (request->reading.job != NULL || !gv_keep_alive_is_on(request) || !is_due(request, now_ms) ||
        relay->stalled_since_ms > 0) {
        return;
    }
    const struct gv_leg *leg = gv_request_answer_leg(request);
    struct gv_slice event = event_for(request->client);
    bool has_response = request->retry.legs[request->retry.answer_leg].is_active &&
                        leg->head_at_ms > 0 && !request->retry.is_buffering;
    if (relay->started ? gv_relay_can_add_event(request) : !has_response) {
        gv_relay_own_event(request, event);
    } else if (!relay->started && gv_answer_is_stream(&leg->answer) &&
               !leg->answer.has_content_length) {
        gv_relay_keep_alive(request, event);
    } else {
        return; /* the client is in the middle of an event, or the response is not a stream */
    }
    relay->quiet_bytes = relay->body_bytes;
    relay->quiet_since_ms = now_ms;
}
