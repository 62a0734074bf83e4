#include "support/talk.h"

#include "support/process.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#define READ_BYTES        65536u
#define PEER_BUFFER_BYTES 131072
#define PEER_FD_MAX       1024

int gv_talk_connect(uint16_t port)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_port = htons(port)};
    const struct timeval patience = {.tv_sec = GV_TEST_WAIT_MIN_MS / 1000};
    int on = 1;
    addr.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    while (connect(fd, (const struct sockaddr *)&addr, sizeof addr) != 0 && errno != EISCONN) {
        if (errno != EINTR) { /* See gv_talk_recv(). */
            close(fd);
            return -1;
        }
    }
    return fd;
}

int gv_talk_listen(int waiting, uint16_t *port)
{
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof addr;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    CU_ASSERT_EQUAL_FATAL(bind(fd, (struct sockaddr *)&addr, len), 0);
    CU_ASSERT_EQUAL_FATAL(listen(fd, waiting), 0);
    CU_ASSERT_EQUAL_FATAL(getsockname(fd, (struct sockaddr *)&addr, &len), 0);
    *port = ntohs(addr.sin_port);
    return fd;
}

ssize_t gv_talk_recv(int fd, void *into, size_t size, int flags)
{
    ssize_t got;
    do {
        got = recv(fd, into, size, flags);
    } while (got < 0 && errno == EINTR);
    return got;
}

bool gv_talk_send(int fd, const void *bytes, size_t len)
{
    const char *at = bytes;
    while (len > 0) {
        ssize_t sent = send(fd, at, len, MSG_NOSIGNAL);
        if (sent < 0 && errno == EINTR) {
            continue;
        }
        if (sent <= 0) {
            return false;
        }
        at += sent;
        len -= (size_t)sent;
    }
    return true;
}

bool gv_talk_send_text(int fd, const char *text)
{
    return gv_talk_send(fd, text, strlen(text));
}

bool gv_talk_read_until(int fd, const char *needle, char *into, size_t size)
{
    size_t len = 0;
    into[0] = '\0';
    while (strstr(into, needle) == NULL) {
        ssize_t got = len + 1 < size ? gv_talk_recv(fd, into + len, size - len - 1, 0) : 0;
        if (got <= 0) {
            return false;
        }
        len += (size_t)got;
        into[len] = '\0';
    }
    return true;
}

bool gv_talk_read_end(int fd)
{
    char bytes[4096];
    ssize_t got;
    while ((got = gv_talk_recv(fd, bytes, sizeof bytes, 0)) > 0) {
    }
    return got == 0 || errno == ECONNRESET;
}

bool gv_talk_has_arrived(int fd)
{
    char byte;
    return recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) >= 0;
}

/* The local and the remote port of a connection; 0: `fd` is none. */
static uint32_t ports_of(int fd, bool is_reversed)
{
    struct sockaddr_in local = {0}, remote = {0};
    socklen_t local_len = sizeof local, remote_len = sizeof remote;
    if (getsockname(fd, (struct sockaddr *)&local, &local_len) != 0 ||
        getpeername(fd, (struct sockaddr *)&remote, &remote_len) != 0 ||
        local.sin_family != AF_INET) {
        return 0;
    }
    return is_reversed ? (uint32_t)remote.sin_port << 16 | local.sin_port
                       : (uint32_t)local.sin_port << 16 | remote.sin_port;
}

bool gv_talk_limit_peer_buffer(int fd)
{
    uint32_t wanted = ports_of(fd, true);
    int size = PEER_BUFFER_BYTES;
    for (int peer = 0; wanted != 0 && peer < PEER_FD_MAX; peer++) {
        if (ports_of(peer, false) == wanted) {
            return setsockopt(peer, SOL_SOCKET, SO_RCVBUF, &size, sizeof size) == 0;
        }
    }
    return false;
}

void gv_talk_reset(int fd)
{
    const struct linger at_once = {.l_onoff = 1, .l_linger = 0};
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
    close(fd);
}

/* The bytes read from a connection so far. */
struct input {
    int fd;
    char *data; /* owned, NUL-terminated */
    size_t len;
    size_t capacity; /* doubles when needed: some tests read many MiB, also under sanitizers */
    bool is_reset;
    bool ended;
};

static bool read_more(struct input *input)
{
    if (input->capacity < input->len + READ_BYTES + 1) {
        size_t capacity = 2 * input->capacity + READ_BYTES + 1;
        char *grown = realloc(input->data, capacity);
        if (grown == NULL) {
            return false;
        }
        input->data = grown;
        input->capacity = capacity;
    }
    char *data = input->data;
    ssize_t got = gv_talk_recv(input->fd, data + input->len, READ_BYTES, 0);
    if (got <= 0) {
        data[input->len] = '\0';
        input->ended = true;
        input->is_reset = got < 0 && errno == ECONNRESET;
        return false;
    }
    input->len += (size_t)got;
    data[input->len] = '\0';
    return true;
}

static bool read_until(struct input *input, size_t len)
{
    while (input->len < len) {
        if (!read_more(input)) {
            return false;
        }
    }
    return true;
}

/* Decode the chunks from `at` on into reply->body. */
static void read_chunks(struct input *input, size_t at, struct gv_reply *reply)
{
    for (;;) {
        char *end;
        while ((end = strstr(input->data + at, "\r\n")) == NULL) {
            if (!read_more(input)) {
                return;
            }
        }
        size_t size = strtoul(input->data + at, NULL, 16);
        at = (size_t)(end - input->data) + 2;
        if (!read_until(input, at + size + 2)) {
            size = input->len > at ? input->len - at : 0;
        }
        char *body = realloc(reply->body, reply->body_len + size + 1);
        if (body == NULL) {
            return;
        }
        memcpy(body + reply->body_len, input->data + at, size);
        reply->body = body;
        reply->body_len += size;
        body[reply->body_len] = '\0';
        if (input->ended) {
            return;
        }
        if (size == 0) {
            reply->whole = true;
            return;
        }
        at += size + 2;
    }
}

static void read_plain(struct input *input, size_t at, struct gv_reply *reply)
{
    char text[32];
    if (gv_reply_header(reply, "Content-Length", text, sizeof text)) {
        size_t len = strtoul(text, NULL, 10);
        reply->whole = read_until(input, at + len);
        reply->body_len = reply->whole ? len : input->len - at;
    } else {
        while (read_more(input)) {
        }
        reply->whole = !input->is_reset;
        reply->body_len = input->len - at;
    }
    free(reply->body);
    reply->body = strndup(input->data + at, reply->body_len);
}

static void read_response(int fd, struct gv_reply *reply)
{
    struct input input = {.fd = fd, .data = strdup("")};
    *reply = (struct gv_reply){.head = strdup(""), .body = strdup("")};
    char *end;
    while ((end = strstr(input.data, "\r\n\r\n")) == NULL) {
        if (!read_more(&input)) {
            free(input.data);
            return;
        }
    }
    size_t at = (size_t)(end - input.data) + 4;
    free(reply->head);
    reply->head = strndup(input.data, at);
    reply->status = atoi(input.data + sizeof "HTTP/1.1" - 1);
    char text[64];
    if (reply->status == 100) {
        reply->whole = true;
    } else if (gv_reply_header(reply, "Transfer-Encoding", text, sizeof text)) {
        read_chunks(&input, at, reply);
    } else {
        read_plain(&input, at, reply);
    }
    reply->is_cut = strstr(reply->body, " is incomplete: ") != NULL;
    reply->has_end = reply->whole;
    reply->whole = reply->whole && !reply->is_cut;
    free(input.data);
}

struct gv_reply_texts {
    LIST_ENTRY(gv_reply_texts) link;
    char *head;
    char *body;
};

/* This list owns the texts of all replies, so that no case has to free them. */
static LIST_HEAD(, gv_reply_texts) all_texts;
static pthread_mutex_t texts_lock = PTHREAD_MUTEX_INITIALIZER;

struct gv_reply gv_talk_read(int fd)
{
    struct gv_reply reply;
    read_response(fd, &reply);
    reply.texts = malloc(sizeof *reply.texts);
    *reply.texts = (struct gv_reply_texts){.head = reply.head, .body = reply.body};
    pthread_mutex_lock(&texts_lock);
    LIST_INSERT_HEAD(&all_texts, reply.texts, link);
    pthread_mutex_unlock(&texts_lock);
    return reply;
}

int gv_talk_read_status(int fd)
{
    struct gv_reply reply = gv_talk_read(fd);
    gv_reply_deinit(&reply);
    return reply.status;
}

int gv_talk_post(uint16_t port, const char *path, const char *body)
{
    return gv_talk_post_with(port, path, NULL, body);
}

struct gv_reply gv_talk_ask(uint16_t port, const char *method, const char *path,
                            const char *headers, const char *body)
{
    int fd = gv_talk_connect(port);
    if (fd < 0) {
        return gv_talk_read(fd); /* This reads nothing, so the status is 0. */
    }
    char head[4096];
    snprintf(head, sizeof head, "%s %s HTTP/1.1\r\nHost: 127.0.0.1:%u\r\n%s", method, path,
             (unsigned)port, headers == NULL ? "" : headers);
    gv_talk_send_text(fd, head);
    snprintf(head, sizeof head,
             body == NULL ? "\r\n"
                          : "Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n",
             body == NULL ? 0 : strlen(body));
    gv_talk_send_text(fd, head);
    if (body != NULL) {
        gv_talk_send_text(fd, body);
    }
    return gv_talk_finish(fd);
}

int gv_talk_status(uint16_t port, const char *method, const char *path, const char *headers,
                   const char *body)
{
    struct gv_reply reply = gv_talk_ask(port, method, path, headers, body);
    int status = reply.status;
    gv_reply_deinit(&reply);
    return status;
}

int gv_talk_get(uint16_t port, const char *path)
{
    return gv_talk_status(port, "GET", path, NULL, NULL);
}

bool gv_talk_answers(uint16_t port, const char *path, int status, const char *text)
{
    struct gv_reply reply = gv_talk_ask(port, "GET", path, NULL, NULL);
    bool answers = reply.status == status && strstr(reply.body, text) != NULL;
    gv_reply_deinit(&reply);
    return answers;
}

bool gv_talk_accepts(uint16_t port)
{
    int fd = gv_talk_connect(port);
    if (fd >= 0) {
        close(fd);
    }
    return fd >= 0;
}

bool gv_talk_says(uint16_t port, const char *path, const char *text)
{
    return gv_talk_says_both(port, path, text, "");
}

bool gv_talk_says_both(uint16_t port, const char *path, const char *text, const char *other)
{
    struct gv_reply reply = gv_talk_ask(port, "GET", path, NULL, NULL);
    bool says = strstr(reply.body, text) != NULL && strstr(reply.body, other) != NULL;
    gv_reply_deinit(&reply);
    return says;
}

void gv_reply_deinit(struct gv_reply *reply)
{
    pthread_mutex_lock(&texts_lock);
    LIST_REMOVE(reply->texts, link);
    pthread_mutex_unlock(&texts_lock);
    free(reply->head);
    free(reply->body);
    free(reply->texts);
}

bool gv_reply_header(const struct gv_reply *reply, const char *name, char *value, size_t size)
{
    size_t len = strlen(name);
    for (const char *at = reply->head; (at = strstr(at, "\r\n")) != NULL;) {
        at += 2;
        if (strncasecmp(at, name, len) == 0 && at[len] == ':') {
            at += len + 1;
            at += strspn(at, " ");
            snprintf(value, size, "%.*s", (int)strcspn(at, "\r"), at);
            return true;
        }
    }
    return false;
}

/* The value of the first "name": in the body; NULL: there is none. */
static const char *find_field(const struct gv_reply *reply, const char *name)
{
    char quoted[96];
    snprintf(quoted, sizeof quoted, "\"%s\":", name);
    const char *at = strstr(reply->body, quoted);
    if (at == NULL) {
        return NULL;
    }
    at += strlen(quoted);
    return at + strspn(at, " ");
}

bool gv_reply_text(const struct gv_reply *reply, const char *name, char *value, size_t size)
{
    const char *at = find_field(reply, name);
    if (at == NULL || *at != '"') {
        return false;
    }
    snprintf(value, size, "%.*s", (int)strcspn(at + 1, "\""), at + 1);
    return true;
}

long gv_reply_number(const struct gv_reply *reply, const char *name)
{
    const char *at = find_field(reply, name);
    return at == NULL ? -1 : strtol(at, NULL, 10);
}

int gv_test_count(const char *text, const char *word)
{
    int count = 0;
    for (const char *at = text; (at = strstr(at, word)) != NULL; at++) {
        count += 1;
    }
    return count;
}

bool gv_talk_send_post(int fd, const char *path, const char *headers, const char *body, size_t len)
{
    headers = headers != NULL ? headers : "";
    size_t body_len = body != NULL ? len : 0;
    size_t room = strlen(path) + strlen(headers) + 128;
    char *request = malloc(room + body_len);
    size_t at = (size_t)snprintf(request, room,
                                 "POST %s HTTP/1.1\r\nHost: x\r\n%sContent-Length: %zu\r\n\r\n",
                                 path, headers, len);
    memcpy(request + at, body != NULL ? body : "", body_len);
    bool is_sent = gv_talk_send(fd, request, at + body_len);
    free(request);
    return is_sent;
}

int gv_talk_post_with(uint16_t port, const char *path, const char *headers, const char *body)
{
    int fd = gv_talk_connect(port);
    CU_ASSERT(gv_talk_send_post(fd, path, headers, body, strlen(body)));
    return fd;
}

bool gv_talk_send_chunk(int fd, const char *bytes, size_t len)
{
    char *chunk = malloc(len + 32);
    size_t at = (size_t)snprintf(chunk, 32, "%zx\r\n", len);
    memcpy(chunk + at, bytes, len);
    memcpy(chunk + at + len, "\r\n", 3);
    bool is_sent = len == 0 || gv_talk_send(fd, chunk, at + len + 2);
    free(chunk);
    return is_sent;
}

bool gv_talk_is_closed(int fd)
{
    char byte;
    return recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
}

int gv_talk_count_arrived(int fd, const char *word)
{
    char text[READ_BYTES];
    ssize_t len = recv(fd, text, sizeof text - 1, MSG_PEEK | MSG_DONTWAIT);
    text[len > 0 ? len : 0] = '\0';
    return gv_test_count(text, word);
}

const char *gv_talk_bearer(const char *key)
{
    static char line[8192];
    if (key == NULL) {
        return "";
    }
    snprintf(line, sizeof line, "Authorization: Bearer %s\r\n", key);
    return line;
}

double gv_test_number_after(const char *text, const char *mark, double missing)
{
    const char *at = strstr(text, mark);
    return at == NULL ? missing : strtod(at + strlen(mark), NULL);
}

double gv_talk_number(uint16_t port, const char *path, const char *mark, double missing)
{
    struct gv_reply reply = gv_talk_ask(port, "GET", path, NULL, NULL);
    double number = gv_test_number_after(reply.body, mark, missing);
    gv_reply_deinit(&reply);
    return number;
}

struct gv_reply gv_talk_finish(int fd)
{
    struct gv_reply reply = gv_talk_read(fd);
    close(fd);
    return reply;
}

int gv_talk_get_with_key(uint16_t port, const char *path, const char *key)
{
    return gv_talk_status(port, "GET", path, gv_talk_bearer(key), NULL);
}
