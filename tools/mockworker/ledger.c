/*
 * ledger.c - the file of --ledger, which tells what was computed for which request; see README.md.
 *
 * Each line is written at once, so the file is true up to the moment at which the process is
 * killed.
 */
#include "job.h"
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

enum gv_err ledger_open(struct mock *mock)
{
    const char *path = mock->options.ledger_path;
    mock->ledger = path == NULL ? -1 : open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    if (path != NULL && mock->ledger < 0) {
        perror(path);
        return GV_EINVAL;
    }
    return GV_OK;
}

static void write_line(const struct job *job, const char *event, uint32_t output_tokens)
{
    bool is_broken =
        job->has_broken || job->is_aborted || (job->conn != NULL && job->conn->stopped);
    json_t *line =
        json_pack("{s:s,s:I,s:s,s:I,s:I,s:I,s:b}", "event", event, "job",
                  (json_int_t)job->ledger_number, "request_id", json_string_value(job->request_id),
                  "prompt_tokens", (json_int_t)job->work.request.prompt_tokens, "output_tokens",
                  (json_int_t)output_tokens * job->item_count, "cached_tokens",
                  (json_int_t)job->work.request.cached_tokens, "broken", is_broken);
    json_object_set_new(line, "port", json_integer(job->worker->port));
    json_object_set_new(line, "loaded_tokens", json_integer((json_int_t)job->work.store_tokens));
    if (job->names_rank) {
        json_object_set_new(line, "rank", json_integer(job->rank));
    }
    char *text = json_dumps(line, JSON_COMPACT);
    GV_ASSERT(text != NULL && dprintf(job->worker->mock->ledger, "%s\n", text) > 0);
    free(text);
    json_decref(line);
}

void ledger_begin(struct job *job)
{
    struct mock *mock = job->worker->mock;
    if (mock->ledger < 0) {
        return;
    }
    job->request_id = json_string(job->conn->request_id == NULL ? "" : job->conn->request_id);
    job->ledger_number = ++mock->ledger_count;
    write_line(job, "begin", job->work.request.output_tokens);
}

void ledger_end(struct job *job)
{
    if (job->request_id == NULL) {
        return;
    }
    write_line(job, "end", job->work.request.made_tokens);
    json_decref(job->request_id);
    job->request_id = NULL;
}
