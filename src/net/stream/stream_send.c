/*
 * stream_send.c - sending on a stream.
 *
 * Data that the kernel accepts immediately is never copied. The rest is queued in chunks. While the
 * queue is not empty, one uv_write() of the first chunk waits for space in the socket buffer, and
 * its callback sends as many further chunks as fit. So the number of queued bytes is always exact.
 *
 * Small pieces that on_data callbacks send are held back until the loop has read what is ready, or
 * a batch of it (stream_read.c). All events in a packet from a worker then take one write. And
 * writes to different streams follow each other directly: each costs less, because the code is in
 * the cache and receivers on this host are still awake. Nothing is held while the loop waits.
 */
#include "grapevine/base/assert.h"
#include "net/stream/stream_internal.h"
#include <errno.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#define WRITE_BUFS_MAX 16
#define HELD_BYTES_MAX (32 * 1024) /* held back per stream */

static void on_written(uv_write_t *request, int status);

static void fail_write(struct gv_stream *stream, enum gv_err err)
{
    stream->write_failure = err;
    gv_queue_drop(&stream->queue, stream->is_writing); /* libuv still holds the first */
    if (stream->is_paused || stream->has_ended || stream->is_finishing) {
        gv_stream_close_with(stream, err);
    }
}

/* As uv_try_write(), which calls write(). send() spares the checks of the kernel's file layer. */
static int try_send(struct gv_stream *stream, uv_buf_t *buffers, unsigned count)
{
    GV_ASSERT(!stream->is_writing);
    uv_os_fd_t fd;
    int failed = uv_fileno((uv_handle_t *)&stream->tcp, &fd);
    if (failed != 0) {
        return failed;
    }
    /* libuv guarantees that uv_buf_t has the layout of struct iovec. */
    struct msghdr message = {.msg_iov = (struct iovec *)(void *)buffers, .msg_iovlen = count};
    ssize_t taken = count == 1 ? send(fd, buffers[0].base, buffers[0].len, MSG_NOSIGNAL)
                               : sendmsg(fd, &message, MSG_NOSIGNAL);
    if (taken >= 0) {
        return (int)taken;
    }
    return errno == EINTR || errno == ENOBUFS ? UV_EAGAIN : uv_translate_sys_error(errno);
}

/* Pass the first chunk to libuv, which writes it when the socket buffer has space. */
static void wait_for_room(struct gv_stream *stream)
{
    uv_buf_t buffer;
    size_t bytes;
    unsigned count = gv_queue_peek(&stream->queue, &buffer, 1, &bytes);
    int failed = uv_write(&stream->write, (uv_stream_t *)&stream->tcp, &buffer, count, on_written);
    if (failed != 0) {
        fail_write(stream, gv_net_err(failed));
    } else {
        stream->is_writing = true;
    }
}

void gv_stream_flush(struct gv_stream *stream)
{
    while (stream->queue.bytes > 0) {
        uv_buf_t buffers[WRITE_BUFS_MAX];
        size_t offered;
        unsigned count = gv_queue_peek(&stream->queue, buffers, WRITE_BUFS_MAX, &offered);
        int taken = try_send(stream, buffers, count);
        if (taken < 0 && taken != UV_EAGAIN) {
            fail_write(stream, gv_net_err(taken));
            return;
        }
        gv_queue_consume(&stream->queue, taken > 0 ? (size_t)taken : 0);
        if (taken < 0 || (size_t)taken < offered) {
            wait_for_room(stream);
            return;
        }
    }
}

void gv_stream_send_held(struct gv_stream *stream)
{
    if (stream->resource.closed || !stream->is_held) {
        return;
    }
    GV_ASSERT(stream->is_open && !stream->is_writing && stream->queue.bytes > 0);
    gv_list_remove(&stream->held_link);
    stream->is_held = false;
    gv_stream_flush(stream);
    if (stream->is_finishing) {
        gv_stream_finish_if_sent(stream);
    }
}

void gv_streams_send_held(struct gv_loop *loop)
{
    struct gv_list *at;
    while ((at = gv_list_first(&loop->held)) != NULL) {
        gv_stream_send_held(GV_CONTAINER(at, struct gv_stream, held_link));
    }
    loop->batch_read_count = 0;
    loop->batch_read_bytes = 0;
}

static bool can_hold(const struct gv_stream *stream, size_t bytes)
{
    const struct gv_loop *loop = stream->resource.loop;
    size_t total = stream->queue.bytes + bytes;
    return loop->is_reading && stream->is_open && !stream->is_writing && total <= HELD_BYTES_MAX &&
           total <= stream->limits.high_mark_bytes;
}

static enum gv_err queue_both(struct gv_stream *stream, struct gv_slice bytes, struct gv_slice more)
{
    if (gv_queue_add(&stream->queue, bytes, more, stream->is_writing) != GV_OK) {
        gv_stream_close_with(stream, GV_ENOMEM);
        return GV_ENOMEM;
    }
    return GV_OK;
}

static enum gv_err hold(struct gv_stream *stream, struct gv_slice bytes, struct gv_slice more)
{
    enum gv_err err = queue_both(stream, bytes, more);
    if (err == GV_OK && stream->queue.bytes > 0 && !stream->is_held) {
        gv_list_add(&stream->resource.loop->held, &stream->held_link);
        stream->is_held = true;
    }
    return err;
}

void gv_stream_notify_drain(struct gv_stream *stream)
{
    if (stream->wants_drain && stream->queue.bytes <= stream->limits.low_mark_bytes) {
        stream->wants_drain = false;
        if (stream->events->on_drain != NULL) {
            stream->events->on_drain(stream->owner);
        }
    }
}

static void on_written(uv_write_t *request, int status)
{
    struct gv_stream *stream = ((uv_handle_t *)request->handle)->data;
    gv_loop_begin_turn(stream->resource.loop);
    stream->is_writing = false;
    if (stream->resource.closed) {
        return;
    }
    if (status != 0) {
        fail_write(stream, gv_net_err(status));
        return;
    }
    gv_queue_consume(&stream->queue, gv_queue_first_bytes(&stream->queue));
    if (stream->write_failure == GV_OK) {
        gv_stream_flush(stream);
    }
    if (stream->resource.closed || stream->write_failure != GV_OK) {
        return;
    }
    if (stream->is_finishing) {
        gv_stream_finish_if_sent(stream);
    } else {
        gv_stream_notify_drain(stream);
    }
}

static size_t cut_front(struct gv_slice *bytes, size_t count)
{
    size_t part = count < bytes->len ? count : bytes->len;
    if (part > 0) {
        *bytes = gv_slice_of(bytes->data + part, bytes->len - part);
    }
    return count - part;
}

/* Has the stream sent its share of this turn of the loop? A peer that reads as fast as we write
 * never fills the socket buffer, so that its sender would go on and on. */
static bool has_sent_its_share(struct gv_stream *stream, size_t bytes)
{
    uint64_t phase = stream->resource.loop->clock->phase;
    if (stream->send_phase != phase) {
        stream->send_phase = phase;
        stream->phase_sent_bytes = 0;
    }
    stream->phase_sent_bytes += bytes;
    return stream->phase_sent_bytes > GV_STREAM_TURN_SENT_BYTES;
}

static void begin_next_turn(struct gv_deferral *deferral)
{
    struct gv_stream *stream = GV_CONTAINER(deferral, struct gv_stream, next_turn);
    if (stream->write_failure == GV_OK && !stream->is_finishing) {
        gv_stream_notify_drain(stream);
    }
}

enum gv_err gv_stream_send_raw(struct gv_stream *stream, struct gv_slice bytes,
                               struct gv_slice more)
{
    size_t total = bytes.len + more.len;
    if (can_hold(stream, bytes.len + more.len)) {
        return hold(stream, bytes, more);
    }
    gv_stream_send_held(stream);
    if (stream->resource.closed || stream->write_failure != GV_OK) {
        return GV_ECLOSED;
    }
    if (bytes.len + more.len > 0 && stream->is_open && stream->queue.bytes == 0) {
        uv_buf_t buffers[2];
        unsigned count = 0;
        if (bytes.len > 0) {
            buffers[count++] = (uv_buf_t){.base = (char *)(uintptr_t)bytes.data, .len = bytes.len};
        }
        if (more.len > 0) {
            buffers[count++] = (uv_buf_t){.base = (char *)(uintptr_t)more.data, .len = more.len};
        }
        int taken = try_send(stream, buffers, count);
        if (taken < 0 && taken != UV_EAGAIN) {
            fail_write(stream, gv_net_err(taken));
            return GV_ECLOSED;
        }
        size_t rest = cut_front(&bytes, taken > 0 ? (size_t)taken : 0);
        rest = cut_front(&more, rest);
        GV_ASSERT(rest == 0);
    }
    if (queue_both(stream, bytes, more) != GV_OK) {
        return GV_ENOMEM;
    }
    if (stream->queue.bytes > 0 && stream->is_open && !stream->is_writing) {
        wait_for_room(stream);
        if (stream->write_failure != GV_OK) {
            return GV_ECLOSED;
        }
    }
    if (gv_stream_queued_bytes(stream) > stream->limits.high_mark_bytes) {
        stream->wants_drain = true;
        return GV_EFULL;
    }
    if (has_sent_its_share(stream, total)) {
        stream->wants_drain = true;
        gv_loop_defer(stream->resource.loop, &stream->next_turn, begin_next_turn);
        return GV_EFULL;
    }
    return GV_OK;
}

enum gv_err gv_stream_send2(struct gv_stream *stream, struct gv_slice bytes, struct gv_slice more)
{
    if (stream->resource.closed || stream->is_finishing || stream->write_failure != GV_OK) {
        return GV_ECLOSED;
    }
    return stream->tls == NULL ? gv_stream_send_raw(stream, bytes, more)
                               : gv_stream_tls_send(stream, bytes, more);
}

enum gv_err gv_stream_send(struct gv_stream *stream, struct gv_slice bytes)
{
    return gv_stream_send2(stream, bytes, gv_slice_of(NULL, 0));
}

size_t gv_stream_queued_bytes(const struct gv_stream *stream)
{
    size_t buffered = stream->tls == NULL ? 0 : gv_stream_tls_buffered_bytes(stream);
    if (!stream->is_writing || stream->queue.bytes == 0) {
        return buffered + stream->queue.bytes;
    }
    return buffered + stream->queue.bytes - gv_queue_first_bytes(&stream->queue) +
           uv_stream_get_write_queue_size((const uv_stream_t *)&stream->tcp);
}

bool gv_stream_is_delivered(const struct gv_stream *stream)
{
    uv_os_fd_t fd;
    int unacknowledged = 0;
    return !stream->resource.closed && uv_fileno((const uv_handle_t *)&stream->tcp, &fd) == 0 &&
           (ioctl(fd, TIOCOUTQ, &unacknowledged) != 0 || unacknowledged == 0);
}
