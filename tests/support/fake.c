/* fake.c - see fake.h. */
#include "support/fake.h"

#include "support/process.h"
#include "support/suite.h"
#include "support/talk.h"
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

struct gv_fake gv_fakes[GV_FAKES_MAX];
size_t gv_fake_count;

struct fake_connection {
    struct gv_fake *fake;
    int fd;
};

/* In a reply function: the request that it answers. Another connection may have brought a later
 * one. */
static thread_local const char *answered;

static const char *request_of(const struct gv_fake *fake)
{
    return answered != NULL ? answered : fake->request;
}

void gv_fake_say(int fd, const char *text)
{
    (void)gv_talk_send_text(fd, text);
}

/* In one write: a second one would wait for the acknowledgement of the first. */
static void answer(int fd, int status, const char *headers, const char *body)
{
    size_t size = strlen(body) + 128;
    char *text = malloc(size);
    snprintf(text, size, "HTTP/1.1 %d %s\r\n%sContent-Length: %zu\r\n\r\n%s", status,
             status == 200 ? "OK" : "Other", headers, strlen(body), body);
    gv_fake_say(fd, text);
    free(text);
}

void gv_fake_answer(int fd, int status, const char *body)
{
    answer(fd, status, "", body);
}

void gv_fake_answer_json(int fd, const char *body)
{
    answer(fd, 200, "Content-Type: application/json\r\n", body);
}

bool gv_fake_ok(struct gv_fake *fake, int fd)
{
    (void)fake;
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}");
    return true;
}

static size_t body_length(const char *request)
{
    const char *at = strstr(request, "Content-Length: ");
    return at == NULL ? 0 : (size_t)strtoul(at + 16, NULL, 10);
}

/* Read one request into `into`. Returns its length; 0: the connection has ended. */
static size_t read_request(int fd, char *into, size_t size)
{
    size_t len = 0;
    for (;;) {
        into[len] = '\0';
        char *end = strstr(into, "\r\n\r\n");
        if (end != NULL && len >= (size_t)(end + 4 - into) + body_length(into)) {
            return len;
        }
        ssize_t got = len + 1 < size ? read(fd, into + len, size - 1 - len) : 0;
        if (got <= 0) {
            return 0;
        }
        len += (size_t)got;
    }
}

static void *serve_connection(void *owner)
{
    struct fake_connection line = *(struct fake_connection *)owner;
    free(owner);
    char *request = malloc(sizeof line.fake->request);
    request[0] = '\0';
    answered = request;
    bool open = true;
    size_t len = 0;
    while (open && (line.fake->reply_reads ||
                    (len = read_request(line.fd, request, sizeof line.fake->request)) > 0)) {
        pthread_mutex_lock(&line.fake->lock);
        memcpy(line.fake->request, request, len + 1);
        pthread_mutex_unlock(&line.fake->lock);
        atomic_fetch_add(&line.fake->request_count, 1);
        open = line.fake->reply(line.fake, line.fd);
    }
    free(request);
    shutdown(line.fd, SHUT_RDWR);
    return NULL;
}

static void *accept_connections(void *owner)
{
    struct gv_fake *fake = owner;
    for (;;) {
        int fd = accept(fake->listener, NULL, NULL);
        if (fd < 0 && errno == EMFILE) { /* a test may use up all descriptors for a while */
            gv_test_pause();
            continue;
        }
        if (fd < 0) {
            return NULL;
        }
        int at = atomic_load(&fake->line_count);
        if (at == GV_FAKE_LINES_MAX) {
            close(fd);
            continue;
        }
        struct fake_connection *line = malloc(sizeof *line);
        *line = (struct fake_connection){fake, fd};
        fake->fds[at] = fd;
        pthread_create(&fake->lines[at], NULL, serve_connection, line);
        atomic_fetch_add(&fake->line_count, 1);
    }
}

struct gv_fake *gv_fake_start(gv_fake_fn reply)
{
    GV_ASSERT_THAT_FATAL(gv_fake_count, <, GV_FAKES_MAX);
    struct gv_fake *fake = &gv_fakes[gv_fake_count++];
    memset(fake, 0, sizeof *fake);
    pthread_mutex_init(&fake->lock, NULL);
    fake->reply = reply;
    fake->listener = gv_talk_listen(64, &fake->port);
    snprintf(fake->url, sizeof fake->url, "http://127.0.0.1:%u", fake->port);
    pthread_create(&fake->accepting, NULL, accept_connections, fake);
    return fake;
}

struct gv_fake *gv_fake_start_reading(gv_fake_fn reply)
{
    struct gv_fake *fake = gv_fake_start(reply);
    fake->reply_reads = true; /* nobody knows the port yet */
    return fake;
}

static void stop(struct gv_fake *fake)
{
    shutdown(fake->listener, SHUT_RDWR);
    pthread_join(fake->accepting, NULL);
    close(fake->listener);
    for (int i = 0; i < atomic_load(&fake->line_count); i++) {
        shutdown(fake->fds[i], SHUT_RDWR);
        pthread_join(fake->lines[i], NULL);
        close(fake->fds[i]);
    }
    pthread_mutex_destroy(&fake->lock);
}

void gv_fake_stop_all(void)
{
    for (size_t i = 0; i < gv_fake_count; i++) {
        stop(&gv_fakes[i]);
    }
    gv_fake_count = 0;
}

bool gv_fake_was_sent(struct gv_fake *fake, const char *text)
{
    pthread_mutex_lock(&fake->lock);
    bool found = strstr(request_of(fake), text) != NULL;
    pthread_mutex_unlock(&fake->lock);
    return found;
}

bool gv_fake_body_has(struct gv_fake *fake, const char *text)
{
    pthread_mutex_lock(&fake->lock);
    const char *body = strstr(request_of(fake), "\r\n\r\n");
    bool found = body != NULL && strstr(body, text) != NULL;
    pthread_mutex_unlock(&fake->lock);
    return found;
}

/* The number after `name` in the last request. */
void gv_fake_number(struct gv_fake *fake, const char *name, char *digits, size_t size)
{
    pthread_mutex_lock(&fake->lock);
    const char *at = strstr(request_of(fake), name);
    size_t len = 0;
    for (at = at == NULL ? "" : at + strlen(name); len + 1 < size && *at >= '0' && *at <= '9';) {
        digits[len++] = *at++;
    }
    digits[len] = '\0';
    pthread_mutex_unlock(&fake->lock);
}
