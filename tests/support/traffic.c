#include "support/traffic.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PROMPT_BYTES 1200

struct client {
    struct gv_test_traffic *traffic;
    int fd;       /* -1: not connected */
    size_t node;  /* where it is connected, or connects next */
    int requests; /* on this connection */
};

static void change_node(struct client *client)
{
    if (client->fd >= 0) {
        close(client->fd);
    }
    client->fd = -1;
    client->requests = 0;
    client->node = (client->node + 1) % client->traffic->node_count;
}

/* Has the node closed the connection? Connection pools check this before they reuse one. */
static bool has_ended(int fd)
{
    char byte;
    ssize_t got = recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
    return got == 0 || (got < 0 && errno != EAGAIN && errno != EWOULDBLOCK);
}

static void connect_somewhere(struct client *client)
{
    if (client->fd >= 0 && has_ended(client->fd)) {
        change_node(client);
    }
    uint64_t until_ms = gv_test_now_ms() + GV_PROCESS_DEADLINE_MS;
    while (client->fd < 0) {
        if (gv_test_now_ms() > until_ms) {
            gv_test_end_suite("no node accepts the connections of the background traffic");
        }
        client->fd = gv_talk_connect(client->traffic->ports[client->node]);
        if (client->fd < 0) {
            atomic_fetch_add(&client->traffic->failovers, 1);
            change_node(client);
            gv_test_pause();
        }
    }
}

static bool send_request(int fd, long number)
{
    char prompt[PROMPT_BYTES];
    char head[200];
    long conversation =
        number % GV_TRAFFIC_CONVERSATIONS + GV_TRAFFIC_CONVERSATIONS * (number / GV_TRAFFIC_WINDOW);
    gv_world_prompt(prompt, sizeof prompt, (int)conversation);
    char *body = gv_world_chat_body(prompt, number % 2 == 1);
    snprintf(head, sizeof head,
             "POST /v1/chat/completions HTTP/1.1\r\nHost: router\r\nContent-Type: "
             "application/json\r\nContent-Length: %zu\r\n\r\n",
             strlen(body));
    bool sent = gv_talk_send_text(fd, head) && gv_talk_send_text(fd, body);
    free(body);
    return sent;
}

static void count_lost(struct client *client, const struct gv_reply *reply, long number,
                       bool had_stopped)
{
    struct gv_test_traffic *traffic = client->traffic;
    int stopping = atomic_load(&traffic->stopping_node);
    atomic_fetch_add(&traffic->lost, 1);
    if (stopping != (int)client->node || had_stopped || reply->status > 200) {
        atomic_fetch_add(&traffic->unexpected_losses, 1);
        printf("request %ld lost on node %zu: %d%s %.200s\n", number, client->node, reply->status,
               reply->status != 0 && !reply->whole ? ", cut" : "", reply->body);
    }
}

static void check_worker(struct gv_test_traffic *traffic, const struct gv_reply *reply,
                         int removed_at, size_t node)
{
    char worker[600] = "";
    bool forbidden = removed_at == GV_TRAFFIC_ANY_NODE || removed_at == (int)node;
    (void)gv_reply_header(reply, "x-grapevine-worker", worker, sizeof worker);
    if (forbidden && strcmp(worker, traffic->removed_worker) == 0) {
        atomic_fetch_add(&traffic->removed_worker_requests, 1);
    }
}

/* Send a request once, to the first node that accepts a connection. */
static void send_one(struct client *client, long number)
{
    struct gv_test_traffic *traffic = client->traffic;
    char connection[32] = "";
    connect_somewhere(client);
    int removed_at = atomic_load(&traffic->removed_at);
    bool had_stopped = atomic_load(&traffic->has_stopped);
    (void)send_request(client->fd, number); /* after a failure there is no answer */
    struct gv_reply reply = gv_talk_read(client->fd);
    bool served = reply.status == 200 && reply.whole;
    if (served) {
        check_worker(traffic, &reply, removed_at, client->node);
        atomic_fetch_add(&traffic->answered, 1);
    } else {
        count_lost(client, &reply, number, had_stopped);
    }
    (void)gv_reply_header(&reply, "connection", connection, sizeof connection);
    client->requests += 1;
    if (!served || strcmp(connection, "close") == 0 ||
        client->requests == GV_TRAFFIC_PER_CONNECTION) {
        change_node(client);
    }
    gv_reply_deinit(&reply);
}

static void *run(void *owner)
{
    struct client *client = owner;
    struct gv_test_traffic *traffic = client->traffic;
    for (;;) {
        long number = atomic_load(&traffic->next);
        if (number >= atomic_load(&traffic->limit)) {
            break;
        }
        if (atomic_compare_exchange_strong(&traffic->next, &number, number + 1)) {
            send_one(client, number);
        }
    }
    if (client->fd >= 0) {
        close(client->fd);
    }
    free(client);
    return NULL;
}

void gv_traffic_start(struct gv_test_traffic *traffic, const struct gv_world *world, long from,
                      long limit)
{
    memset(traffic, 0, sizeof *traffic);
    for (size_t i = 0; i < world->node_count; i++) {
        traffic->ports[i] = world->nodes[i].port;
    }
    traffic->node_count = world->node_count;
    atomic_store(&traffic->next, from);
    atomic_store(&traffic->limit, limit);
    atomic_store(&traffic->stopping_node, -1);
    atomic_store(&traffic->removed_at, -1);
    for (size_t i = 0; i < GV_TRAFFIC_CLIENTS; i++) {
        struct client *client = calloc(1, sizeof *client);
        if (client == NULL) {
            exit(2);
        }
        *client = (struct client){.traffic = traffic, .fd = -1, .node = i % traffic->node_count};
        if (pthread_create(&traffic->threads[i], NULL, run, client) != 0) {
            exit(2);
        }
    }
}

void gv_traffic_finish(struct gv_test_traffic *traffic, long least)
{
    long now = atomic_load(&traffic->next) +
               GV_TRAFFIC_CLIENTS; /* clients may have taken so many numbers meanwhile */
    long limit = now > least ? now : least;
    atomic_store(&traffic->limit,
                 (limit + GV_TRAFFIC_WINDOW - 1) / GV_TRAFFIC_WINDOW * GV_TRAFFIC_WINDOW);
}

long gv_traffic_await(struct gv_test_traffic *traffic)
{
    for (size_t i = 0; i < GV_TRAFFIC_CLIENTS; i++) {
        pthread_join(traffic->threads[i], NULL);
    }
    return atomic_load(&traffic->next);
}

struct goal {
    struct gv_test_traffic *traffic;
    long count;
};

static bool is_answered(void *owner)
{
    const struct goal *goal = owner;
    return atomic_load(&goal->traffic->answered) >= goal->count;
}

bool gv_traffic_await_answered(struct gv_test_traffic *traffic, long count)
{
    struct goal goal = {.traffic = traffic, .count = count};
    return gv_test_await(is_answered, &goal, 0);
}
