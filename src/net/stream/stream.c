/*
 * stream.c - opening and closing of TCP connections.
 *
 * A failed write does not close the stream immediately, because data that the peer sent before may
 * still be unread, for example an early response. Reading continues until the kernel reports the
 * end, and on_closed then gets the error of the write. Only a paused stream closes immediately.
 */
#include "grapevine/net/stream.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "net/stream/stream_internal.h"
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

/* A connection is closed when 3 keep-alive probes in 30 s are not answered. More frequent probes
 * would close idle connections in a short network outage, and would cost much on a host with tens
 * of thousands of them. */
#define KEEPALIVE_AGAIN_S 10
#define KEEPALIVE_COUNT   3
#define END_WAIT_MS       500 /* how long to wait for the FIN of the peer after our own */

/* What gv_stream_finish() needs. It would be a quarter of each stream. */
struct gv_stream_linger {
    uv_timer_t timer;
    uv_shutdown_t shutdown;
    uint64_t until_ms;
    bool has_shut_down; /* uv_shutdown() was called */
};

/* ---- closing ---- */

static void on_handles_closed(struct gv_resource *resource)
{
    struct gv_stream *stream = (struct gv_stream *)(void *)resource;
    gv_queue_drop(&stream->queue, false);
    GV_ASSERT(stream->queue.bytes == 0);
    enum gv_err why = stream->tls == NULL ? stream->why : gv_stream_tls_why(stream, stream->why);
    if (!stream->is_silent && stream->events != NULL && stream->events->on_closed != NULL) {
        stream->events->on_closed(stream->owner, why);
    }
    gv_stream_tls_free(stream);
    gv_mem_free(GV_MEM_NET, stream->linger);
}

void gv_stream_close_with(struct gv_stream *stream, enum gv_err why)
{
    if (stream->resource.closed) {
        return;
    }
    stream->resource.closed = true;
    stream->why = why;
    gv_list_remove(&stream->paused_link);
    gv_list_remove(&stream->held_link);
    gv_list_remove(&stream->next_turn.link);
    gv_resource_close_handle(&stream->resource, &stream->tcp);
    if (stream->linger != NULL) {
        gv_resource_close_handle(&stream->resource, &stream->linger->timer);
    }
    if (stream->tls != NULL) {
        gv_stream_tls_close(stream);
    }
}

static void close_resource(struct gv_resource *resource)
{
    gv_stream_close_with((struct gv_stream *)(void *)resource, GV_OK);
}

void gv_stream_close(struct gv_stream *stream)
{
    if (stream->tls != NULL && !stream->is_finishing) {
        gv_stream_tls_send_close_notify(stream);
    }
    gv_stream_send_held(stream); /* data of earlier calls is not dropped */
    gv_stream_close_with(stream, GV_OK);
}

void gv_stream_reset(struct gv_stream *stream)
{
    uv_os_fd_t fd;
    gv_stream_send_held(stream);
    if (!stream->resource.closed && uv_fileno((uv_handle_t *)&stream->tcp, &fd) == 0) {
        struct linger at_once = {.l_onoff = 1, .l_linger = 0};
        (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
    }
    gv_stream_close_with(stream, GV_OK);
}

/* ---- finishing ---- */

static void on_linger_over(uv_timer_t *timer)
{
    struct gv_stream *stream = timer->data;
    gv_stream_close_with(stream, stream->queue.bytes == 0 ? GV_OK : GV_ETIMEOUT);
}

static void wait_at_most(struct gv_stream *stream, uint64_t delay_ms)
{
    int failed = uv_timer_start(&stream->linger->timer, on_linger_over, delay_ms, 0);
    GV_ASSERT(failed == 0);
}

/* Our FIN is sent. If the peer still sends data, closing now would cause a reset, which can destroy
 * data that the peer has not read yet. So wait a moment for its FIN. */
static void on_shutdown(uv_shutdown_t *request, int status)
{
    struct gv_stream *stream = ((uv_handle_t *)request->handle)->data;
    if (stream->resource.closed) {
        return;
    }
    if (status != 0 || stream->has_ended) {
        gv_stream_close_with(stream, status == 0 ? GV_OK : gv_net_err(status));
        return;
    }
    uint64_t now_ms = gv_loop_now_ms(stream->resource.loop);
    uint64_t left_ms = stream->linger->until_ms > now_ms ? stream->linger->until_ms - now_ms : 0;
    wait_at_most(stream, left_ms < END_WAIT_MS ? left_ms : END_WAIT_MS);
}

void gv_stream_finish_if_sent(struct gv_stream *stream)
{
    if (stream->resource.closed || !stream->is_open || stream->queue.bytes > 0 ||
        (stream->tls != NULL && gv_stream_tls_is_in_handshake(stream))) {
        return;
    }
    if (!stream->linger->has_shut_down) {
        stream->linger->has_shut_down = true;
        int failed =
            uv_shutdown(&stream->linger->shutdown, (uv_stream_t *)&stream->tcp, on_shutdown);
        if (failed != 0) {
            gv_stream_close_with(stream, GV_OK);
        }
    } else if (stream->has_ended) {
        gv_stream_close_with(stream, GV_OK);
    }
}

void gv_stream_finish(struct gv_stream *stream, uint64_t linger_ms)
{
    if (stream->resource.closed || stream->is_finishing) {
        return;
    }
    gv_stream_send_held(stream);
    if (linger_ms == 0 || stream->write_failure != GV_OK) {
        gv_stream_close_with(stream, stream->write_failure);
        return;
    }
    struct gv_loop *loop = stream->resource.loop;
    if (stream->tls != NULL) {
        gv_stream_tls_send_close_notify(stream);
        if (stream->resource.closed) {
            return;
        }
    }
    stream->linger = gv_mem_new(GV_MEM_NET, sizeof *stream->linger);
    if (stream->linger == NULL) {
        gv_stream_close_with(stream, GV_ENOMEM);
        return;
    }
    stream->is_finishing = true;
    stream->linger->until_ms = gv_loop_now_ms(loop) + linger_ms;
    int failed = uv_timer_init(&loop->uv, &stream->linger->timer);
    GV_ASSERT(failed == 0);
    gv_resource_add_handle(&stream->resource, &stream->linger->timer);
    wait_at_most(stream, linger_ms);
    gv_stream_resume(stream);
    gv_stream_finish_if_sent(stream);
}

/* ---- beginning ---- */

static enum gv_err make(struct gv_loop *loop, unsigned family, struct gv_stream **stream)
{
    struct gv_stream *made = gv_mem_new(GV_MEM_NET, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    gv_resource_init(&made->resource, loop, close_resource, on_handles_closed);
    gv_queue_init(&made->queue);
    int failed = uv_tcp_init_ex(&loop->uv, &made->tcp, family);
    if (failed != 0) {
        gv_resource_discard(&made->resource);
        return gv_net_err(failed) == GV_EFULL ? GV_EFULL : GV_EIO;
    }
    gv_resource_add_handle(&made->resource, &made->tcp);
    *stream = made;
    return GV_OK;
}

static void set_options(struct gv_stream *stream)
{
    (void)uv_tcp_nodelay(&stream->tcp, 1);
    int fd;
    int idle = (int)stream->resource.loop->keepalive_s;
    if (idle > 0 && uv_fileno((const uv_handle_t *)&stream->tcp, &fd) == 0) {
        int on = 1, again = KEEPALIVE_AGAIN_S, count = KEEPALIVE_COUNT;
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof idle);
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &again, sizeof again);
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &count, sizeof count);
        (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    }
}

static enum gv_err refuse(struct gv_stream *stream, enum gv_err err)
{
    stream->is_silent = true;
    gv_stream_close_with(stream, err);
    return err;
}

static void on_connected(uv_connect_t *request, int status)
{
    struct gv_stream *stream = ((uv_handle_t *)request->handle)->data;
    if (stream->resource.closed) {
        return;
    }
    if (status != 0) {
        enum gv_err err = gv_net_err(status);
        gv_stream_close_with(stream, err == GV_EREFUSED || err == GV_ETIMEOUT ? err : GV_EIO);
        return;
    }
    gv_loop_begin_turn(stream->resource.loop);
    stream->is_open = true;
    gv_stream_start_reading(stream);
    if (stream->tls != NULL) {
        gv_stream_tls_begin(stream); /* on_open comes after the handshake */
        return;
    }
    if (!stream->resource.closed && stream->events->on_open != NULL) {
        stream->events->on_open(stream->owner);
    }
    if (!stream->resource.closed && !stream->is_writing) {
        gv_stream_flush(stream);
    }
    if (!stream->resource.closed && stream->is_finishing) {
        gv_stream_finish_if_sent(stream);
    }
}

enum gv_err gv_stream_connect(struct gv_loop *loop, const struct gv_addr *addr,
                              const struct gv_stream_events *events, void *owner,
                              struct gv_stream_limits limits, struct gv_stream **stream)
{
    if (loop->is_freeing || addr->family == 0) {
        return GV_EIO;
    }
    struct gv_stream *made;
    enum gv_err err = make(loop, addr->family == 4 ? AF_INET : AF_INET6, &made);
    if (err != GV_OK) {
        return err;
    }
    set_options(made);
    made->events = events;
    made->owner = owner;
    made->limits = limits;
    made->peer = *addr;
    struct sockaddr_storage to;
    gv_net_to_sockaddr(addr, false, &to);
    int failed =
        uv_tcp_connect(&made->connect, &made->tcp, (const struct sockaddr *)&to, on_connected);
    if (failed != 0) {
        return refuse(made, gv_net_err(failed) == GV_EFULL ? GV_EFULL : GV_EIO);
    }
    *stream = made;
    return GV_OK;
}

enum gv_err gv_stream_accept(struct gv_loop *loop, int fd, const struct gv_addr *peer,
                             struct gv_stream **stream)
{
    struct gv_stream *made;
    enum gv_err err = make(loop, AF_UNSPEC, &made);
    if (err != GV_OK) {
        (void)close(fd);
        return err;
    }
    int failed = uv_tcp_open(&made->tcp, fd);
    if (failed != 0) {
        (void)close(fd);
        return refuse(made, GV_EIO);
    }
    set_options(made);
    made->peer = *peer;
    made->is_open = true;
    *stream = made;
    return GV_OK;
}

bool gv_stream_is_adopted(const struct gv_stream *stream)
{
    return stream->events != NULL || stream->resource.closed;
}

void gv_stream_adopt(struct gv_stream *stream, const struct gv_stream_events *events, void *owner,
                     struct gv_stream_limits limits)
{
    GV_ASSERT(stream->events == NULL && !stream->resource.closed);
    stream->events = events;
    stream->owner = owner;
    stream->limits = limits;
    gv_stream_start_reading(stream);
}

void gv_stream_hand_over(struct gv_stream *stream, const struct gv_stream_events *events,
                         void *owner)
{
    GV_ASSERT(stream->events != NULL);
    stream->events = events;
    stream->owner = owner;
}

struct gv_addr gv_stream_peer(const struct gv_stream *stream)
{
    return stream->peer;
}

struct gv_addr gv_stream_local(const struct gv_stream *stream)
{
    struct sockaddr_storage at;
    int len = sizeof at;
    return uv_tcp_getsockname(&stream->tcp, (struct sockaddr *)&at, &len) == 0
               ? gv_net_from_sockaddr((const struct sockaddr *)&at)
               : (struct gv_addr){};
}
