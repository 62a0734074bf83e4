/*
 * stream_read.c - receiving on a stream, and detecting the end of a paused one.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* POLLRDHUP */
#endif
#include "grapevine/base/assert.h"
#include "net/stream/stream_internal.h"
#include <errno.h>
#include <poll.h>
#include <sys/socket.h>

#define PAUSED_CHECK_MS 200
#define PAUSED_BATCH    64
#define END_LINGER_MS   5000 /* to send the queue after the peer's end, without on_end */

/* Held data waits for no more reads than these: a fraction of a millisecond. */
#define BATCH_READ_COUNT 32
#define BATCH_READ_BYTES (64 * 1024)

/* Has the stream received its share of this turn of the loop? */
static bool has_had_its_turn(struct gv_stream *stream)
{
    uint64_t phase = stream->resource.loop->clock->phase;
    if (stream->read_phase != phase) {
        stream->read_phase = phase;
        stream->phase_bytes = 0;
    }
    return stream->phase_bytes >= GV_STREAM_TURN_BYTES;
}

/* libuv reads up to 32 times in a row while the peer sends faster. Without a buffer it stops, and
 * reads on in the next turn. */
static void lend_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *buffer)
{
    (void)suggested;
    struct gv_stream *stream = handle->data;
    gv_loop_begin_turn(stream->resource.loop);
    if (has_had_its_turn(stream)) {
        *buffer = uv_buf_init(NULL, 0);
        return;
    }
    size_t room = stream->limits.read_bytes;
    room = room > 0 && room < GV_LOOP_READ_BYTES ? room : GV_LOOP_READ_BYTES;
    *buffer = uv_buf_init((char *)stream->resource.loop->read_buffer, (unsigned)room);
}

void gv_stream_end(struct gv_stream *stream)
{
    if (stream->write_failure != GV_OK) {
        gv_stream_close_with(stream, stream->write_failure);
        return;
    }
    stream->has_ended = true;
    gv_list_remove(&stream->paused_link);
    (void)uv_read_stop((uv_stream_t *)&stream->tcp);
    if (stream->is_finishing) {
        gv_stream_finish_if_sent(stream);
    } else if (stream->events->on_end != NULL) {
        stream->events->on_end(stream->owner);
    } else if (stream->queue.bytes == 0) {
        gv_stream_close_with(stream, GV_OK);
    } else {
        gv_stream_finish(stream, END_LINGER_MS);
    }
}

void gv_stream_deliver(struct gv_stream *stream, struct gv_slice bytes)
{
    struct gv_loop *loop = stream->resource.loop;
    loop->read_number += 1;
    loop->is_reading = true;
    stream->events->on_data(stream->owner, bytes);
    loop->is_reading = false;
}

bool gv_stream_keep(struct gv_stream *stream, struct gv_slice tail, struct gv_buf *buf)
{
    struct gv_loop *loop = stream->resource.loop;
    GV_ASSERT(loop->is_reading && buf->len == 0 && buf->kind == GV_MEM_BUFFER);
    if (stream->tls != NULL || tail.len < GV_LOOP_READ_BYTES / 2 || tail.len > buf->max_bytes) {
        return false;
    }
    size_t start = (size_t)(tail.data - loop->read_buffer);
    GV_ASSERT(start + tail.len == loop->read_bytes); /* it is the end of the received data */
    uint8_t *other = gv_mem_resize(GV_MEM_BUFFER, NULL, GV_LOOP_READ_BYTES);
    if (other == NULL) {
        return false;
    }
    gv_buf_reset(buf);
    buf->data = loop->read_buffer;
    buf->start = start;
    buf->len = tail.len;
    buf->room = GV_LOOP_READ_BYTES;
    loop->read_buffer = other;
    loop->read_bytes = 0;
    return true;
}

/* The kernel reports the end of the connection. */
static void receive_end(struct gv_stream *stream)
{
    if (stream->tls == NULL || gv_stream_tls_receive_end(stream)) {
        gv_stream_end(stream);
    }
}

/*
 * libuv reports UV_EOF for every hang-up that follows a short read, also for a reset. A truncated
 * response that ends with the connection would then look complete, so the socket is asked for its
 * error. EPIPE means a reset after a regular end.
 */
static enum gv_err why_ended(const struct gv_stream *stream)
{
    uv_os_fd_t fd;
    int why = 0;
    socklen_t len = sizeof why;
    if (uv_fileno((const uv_handle_t *)&stream->tcp, &fd) != 0 ||
        getsockopt(fd, SOL_SOCKET, SO_ERROR, &why, &len) != 0 || why == 0 || why == EPIPE) {
        return GV_OK;
    }
    return gv_net_err(-why);
}

/* `bytes` are about to be processed. Held data is sent first, if it would wait too long. */
static void join_batch(const struct gv_stream *stream, size_t bytes)
{
    struct gv_loop *loop = stream->resource.loop;
    bool is_handshake = stream->tls != NULL && gv_stream_tls_is_in_handshake(stream);
    if (is_handshake || loop->batch_read_count == BATCH_READ_COUNT ||
        loop->batch_read_bytes + bytes > BATCH_READ_BYTES) {
        gv_streams_send_held(loop);
    }
    loop->batch_read_count += 1;
    loop->batch_read_bytes += bytes;
}

static void on_read(uv_stream_t *handle, ssize_t count, const uv_buf_t *buffer)
{
    struct gv_stream *stream = handle->data;
    if (count > 0) {
        join_batch(stream, (size_t)count);
    } else if (count < 0) {
        gv_stream_send_held(stream); /* before the stream may be closed */
    }
    if (stream->resource.closed || count == 0 || count == UV_ENOBUFS) {
        return;
    }
    stream->phase_bytes += count > 0 ? (size_t)count : 0;
    enum gv_err reset = count == UV_EOF ? why_ended(stream) : GV_OK;
    if (reset != GV_OK) {
        gv_stream_close_with(stream, reset);
    } else if (count == UV_EOF) {
        receive_end(stream);
    } else if (count < 0) {
        gv_stream_close_with(stream, gv_net_err((int)count));
    } else if (stream->tls != NULL) {
        gv_stream_tls_receive(stream, gv_slice_of(buffer->base, (size_t)count));
    } else if (!stream->is_finishing) { /* data that comes after gv_stream_finish() is dropped */
        stream->resource.loop->read_bytes = (size_t)count;
        gv_stream_deliver(stream, gv_slice_of(buffer->base, (size_t)count));
    }
}

void gv_stream_start_reading(struct gv_stream *stream)
{
    if (stream->resource.closed || !stream->is_open || stream->is_paused || stream->has_ended) {
        return;
    }
    int failed = uv_read_start((uv_stream_t *)&stream->tcp, lend_buffer, on_read);
    if (failed != 0 && failed != UV_EALREADY) {
        gv_stream_close_with(stream, gv_net_err(failed));
    }
}

/*
 * libuv does not poll a paused stream. Instead a timer checks all paused streams of the loop by one
 * poll() every PAUSED_CHECK_MS. It finds a reset, and an end that no unread data precedes. With
 * unread data the end has to wait for gv_stream_resume(), because on_end must come after the data.
 */
static void check_paused(struct gv_stream *stream, int fd)
{
    char byte;
    ssize_t got = recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
    if (got == 0) {
        receive_end(stream);
    } else if (got < 0 && errno != EAGAIN && errno != EINTR) {
        gv_stream_close_with(stream, gv_net_err(-errno));
    }
}

bool gv_stream_has_news(const struct gv_stream *stream)
{
    uv_os_fd_t fd;
    char byte;
    if (stream->resource.closed || uv_fileno((const uv_handle_t *)&stream->tcp, &fd) != 0 ||
        (stream->tls != NULL && gv_stream_tls_has_partial_record(stream))) {
        return true;
    }
    return recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) >= 0 || (errno != EAGAIN && errno != EINTR);
}

/* Check a batch from the front of the list and move it to the end. Returns its size. */
static size_t check_paused_batch(struct gv_loop *loop)
{
    struct gv_stream *streams[PAUSED_BATCH];
    struct pollfd fds[PAUSED_BATCH];
    struct gv_list *last = loop->paused.prev;
    size_t taken = 0;
    nfds_t count = 0;
    bool was_last = gv_list_is_empty(&loop->paused);
    while (taken < PAUSED_BATCH && !was_last) {
        struct gv_list *at = gv_list_first(&loop->paused);
        was_last = at == last;
        gv_list_remove(at);
        gv_list_add(&loop->paused, at);
        taken += 1;
        struct gv_stream *stream = GV_CONTAINER(at, struct gv_stream, paused_link);
        uv_os_fd_t fd;
        if (stream->is_open && uv_fileno((uv_handle_t *)&stream->tcp, &fd) == 0) {
            streams[count] = stream;
            fds[count++] = (struct pollfd){.fd = fd, .events = POLLRDHUP};
        }
    }
    if (count == 0 || poll(fds, count, 0) <= 0) {
        return taken;
    }
    for (nfds_t i = 0; i < count; i++) {
        /* A callback may have closed another stream of the batch. Its memory is still valid,
         * because libuv frees handles only at the end of an iteration. */
        if (fds[i].revents != 0 && streams[i]->is_paused && !streams[i]->resource.closed) {
            check_paused(streams[i], fds[i].fd);
        }
    }
    return taken;
}

static void on_paused_check(uv_timer_t *timer)
{
    struct gv_loop *loop = timer->data;
    size_t count = 0;
    GV_LIST_EACH(&loop->paused, at, following)
    {
        count += 1;
    }
    for (size_t checked = 0; checked < count;) {
        size_t some = check_paused_batch(loop);
        if (some == 0) {
            break;
        }
        checked += some;
    }
    if (gv_list_is_empty(&loop->paused)) {
        (void)uv_timer_stop(&loop->paused_check);
    }
}

void gv_stream_pause(struct gv_stream *stream)
{
    if (stream->resource.closed || stream->is_paused || stream->has_ended || stream->is_finishing) {
        return;
    }
    stream->is_paused = true;
    if (stream->is_open) {
        (void)uv_read_stop((uv_stream_t *)&stream->tcp);
    }
    if (stream->write_failure != GV_OK) {
        gv_stream_close_with(stream, stream->write_failure);
        return;
    }
    struct gv_loop *loop = stream->resource.loop;
    gv_list_add(&loop->paused, &stream->paused_link);
    if (!uv_is_active((uv_handle_t *)&loop->paused_check)) {
        int failed =
            uv_timer_start(&loop->paused_check, on_paused_check, PAUSED_CHECK_MS, PAUSED_CHECK_MS);
        GV_ASSERT(failed == 0);
    }
}

void gv_stream_resume(struct gv_stream *stream)
{
    if (!stream->is_paused) {
        return;
    }
    stream->is_paused = false;
    gv_list_remove(&stream->paused_link);
    gv_stream_start_reading(stream);
}
