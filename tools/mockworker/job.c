/*
 * job.c - a request that generates tokens: read it, wait for the other leg of a pair, compute,
 * answer.
 *
 *    job_start --> [decode: fetch rooms] --> submit --> tokens --> [prefill: rooms taken] --> end
 *                         |                                            |
 *                         +---- no such room in time: 500 -------------+
 */
#include "grapevine/http/splice.h"
#include "turns/turns.h"
#include <stdio.h>
#include <stdlib.h>

static void release(struct job *job)
{
    struct mock_worker *worker = job->worker;
    lookups_keep(job);
    engine_remove(job_engine(job), &job->work, gv_clock_us());
    ledger_end(job);
    engine_job_deinit(&job->work);
    room_release_all(job);
    worker->used_at_us = gv_clock_us();
    gv_list_remove(&job->link);
    if (job->conn != NULL) {
        job->conn->job = NULL;
    }
    reply_close(job);
    json_decref(job->body);
    free(job->model_json);
    gv_mem_free(GV_MEM_GENERAL, job->rooms);
    gv_mem_free(GV_MEM_GENERAL, job);
    worker_wake(worker);
}

void job_abort(struct job *job)
{
    release(job);
}

static bool is_true(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

static void set_names(struct job *job, struct mock *mock)
{
    const json_t *model = json_object_get(job->body, "model");
    job->model_json = json_is_string(model) ? json_dumps(model, JSON_ENCODE_ANY) : NULL;
    if (job->model_json == NULL) {
        json_t *served = json_string(mock->options.models[0]);
        job->model_json = json_dumps(served, JSON_ENCODE_ANY);
        json_decref(served);
    }
    const char *rid = job->endpoint == GV_API_RESPONSES
                          ? store_chosen_id(job->worker, job->body)
                          : json_string_value(json_object_get(job->body, "rid"));
    size_t plain = rid == NULL ? 0
                               : strspn(rid, "0123456789abcdefghijklmnopqrstuvwxyz"
                                             "ABCDEFGHIJKLMNOPQRSTUVWXYZ._-");
    if (plain > 0 && plain < sizeof job->id && rid[plain] == '\0') {
        (void)snprintf(job->id, sizeof job->id, "%s", rid);
    } else {
        (void)snprintf(job->id, sizeof job->id, "%08x%016llx", (unsigned)job->worker->port,
                       (unsigned long long)++mock->next_id);
    }
}

/* Embedding, rerank and classify requests are answered after the prefill, without output tokens. */
static bool makes_tokens(enum gv_api endpoint)
{
    return endpoint == GV_API_CHAT || endpoint == GV_API_COMPLETIONS ||
           endpoint == GV_API_GENERATE || endpoint == GV_API_RESPONSES ||
           endpoint == GV_API_MESSAGES;
}

/* vLLM has no roles. It keeps a KV cache for decode if a request asks for that. It serves other
 * requests whole, and ignores their bootstrap fields. */
bool job_is_prefill(const struct job *job)
{
    const struct mock_options *options = &job->worker->mock->options;
    const json_t *params = json_object_get(job->body, "kv_transfer_params");
    return options->role == MOCK_PREFILL &&
           (!options->vllm || json_is_true(json_object_get(params, "do_remote_decode")));
}

static uint32_t output_tokens_of(struct job *job, const struct gv_prompt *prompt)
{
    const struct mock_options *options = &job->worker->mock->options;
    if (job_is_prefill(job) || !makes_tokens(job->endpoint)) {
        job->is_truncated = true;
        return 1;
    }
    if (prompt->max_tokens == 0) {
        return options->output_tokens;
    }
    job->is_truncated = true;
    return prompt->max_tokens < options->output_tokens_max ? prompt->max_tokens
                                                           : options->output_tokens_max;
}

/* Put the chat template before the prompt in mock->prompt. Ollama applies it to completions too. */
static enum gv_err add_template(const struct job *job)
{
    struct mock *mock = job->worker->mock;
    uint32_t token_bytes = mock->options.engine.bytes_per_token;
    size_t bytes = (size_t)mock->options.template_tokens *
                   (token_bytes == 0 ? ENGINE_BYTES_PER_TOKEN : token_bytes);
    bool applies = job->endpoint == GV_API_CHAT || dialog_is_meant(job) ||
                   (job->endpoint == GV_API_COMPLETIONS && worker_is(job->worker, MOCK_OLLAMA));
    if (bytes == 0 || !applies) {
        return GV_OK;
    }
    uint8_t *end;
    enum gv_err err = gv_buf_reserve(&mock->prompt, bytes, &end);
    if (err == GV_OK) {
        uint8_t *begin = end - mock->prompt.len;
        memmove(begin + bytes, begin, mock->prompt.len);
        memset(begin, 't', bytes);
        gv_buf_commit(&mock->prompt, bytes);
    }
    return err;
}

/* The canonical prompt has only one prompt of a batch, and no documents. The others are computed
 * and counted too, but not cached. */
static uint64_t tokens_of_others(const struct job *job, const struct gv_prompt *prompt)
{
    uint32_t token_bytes = job->worker->mock->options.engine.bytes_per_token;
    token_bytes = token_bytes == 0 ? ENGINE_BYTES_PER_TOKEN : token_bytes;
    uint64_t all = prompt->size.input.tokens + prompt->size.input.text_bytes / token_bytes;
    uint64_t one = prompt->canonical.len / token_bytes;
    bool has_others = prompt->batch_size > 0 || !makes_tokens(job->endpoint);
    return has_others && all > one ? all - one : 0;
}

/* mock->prompt has the canonical prompt. The answer is appended as the next turn will repeat it, so
 * that the engine has both cached then. */
static enum gv_err init_work(struct job *job, const struct gv_prompt *prompt)
{
    struct mock *mock = job->worker->mock;
    uint32_t tokens = output_tokens_of(job, prompt);
    GV_ASSERT(prompt->canonical.len == mock->prompt.len);
    answer_find_first_number(job, gv_buf_slice(&mock->prompt));
    enum gv_err err = add_template(job);
    size_t prompt_bytes = mock->prompt.len;
    if (err == GV_OK && prompt->batch_size == 0 && makes_tokens(job->endpoint)) {
        err = answer_as_history(job, tokens, &mock->prompt);
    }
    err = err != GV_OK ? err
                       : engine_job_init(job_engine(job), &job->work, gv_buf_slice(&mock->prompt),
                                         prompt_bytes, tokens);
    job->work.request.prompt_tokens += tokens_of_others(job, prompt);
    return err;
}

/* A prefill engine counts the prompt of a turn as its decode engine does, but writes no turn. */
static enum gv_err open_reply(struct job *job, const struct gv_prompt *prompt)
{
    if (!job_is_prefill(job)) {
        return reply_open(job, prompt->max_tokens);
    }
    enum gv_err err = reply_open(job, 1);
    reply_close(job);
    return err;
}

/* A cache salt adds no token to the prompt. It only changes the hashes of the blocks. */
static enum gv_err read_unsalted(struct job *job, struct gv_prompt *prompt, uint64_t *salt_hash)
{
    static const char *const names[] = {"cache_salt"};
    static const uint64_t key[2] = {0, 0};
    struct mock *mock = job->worker->mock;
    const char *salt = json_string_value(json_object_get(job->body, names[0]));
    if (salt == NULL) {
        return GV_OK;
    }
    *salt_hash = gv_siphash(key, gv_slice_text(salt));
    enum gv_problem problem;
    enum gv_err err = gv_splice_take(&job->conn->body, names, 1, &mock->prompt);
    return err != GV_OK
               ? err
               : gv_prompt_read(mock->reader, job->endpoint, gv_buf_slice(&job->conn->body),
                                &mock->prompt, prompt, &problem);
}

/* The keys of real stores have the model and the adapter. The salt is in the blocks' hashes. */
static uint64_t store_key_of(const struct job *job)
{
    const char *adapter = json_string_value(json_object_get(job->body, "lora_path"));
    uint64_t key[2] = {0, 1};
    key[0] = gv_siphash(key, gv_slice_text(job->model_json != NULL ? job->model_json : ""));
    return gv_siphash(key, gv_slice_text(adapter != NULL ? adapter : ""));
}

/* Engines ignore the members that they do not know. */
static unsigned samples_honored_by(const struct mock_worker *worker)
{
    if (worker_is(worker, MOCK_OLLAMA)) {
        return 0;
    }
    return GV_SAMPLES(N) | (worker_is(worker, MOCK_VLLM) ? GV_SAMPLES(NESTED_N) : 0) |
           (worker_is(worker, MOCK_SGLANG) ? GV_SAMPLES(NESTED_N) | GV_SAMPLES(BEAM_WIDTH) : 0) |
           (worker_is(worker, MOCK_TRTLLM) ? GV_SAMPLES(BEST_OF) : 0) |
           (worker_is(worker, MOCK_LLAMACPP) ? GV_SAMPLES(N_CMPL) : 0);
}

/* Parse the request. Errors: GV_EINVAL if the body is not valid for the endpoint; job->error says
 * why.
 */
static enum gv_err read_request(struct job *job)
{
    struct mock *mock = job->worker->mock;
    struct gv_slice body = gv_buf_slice(&job->conn->body);
    struct gv_prompt prompt;
    enum gv_problem problem = GV_PROBLEM_NONE;
    enum gv_err err =
        gv_prompt_read(mock->reader, job->endpoint, body, &mock->prompt, &prompt, &problem);
    if (err != GV_OK) {
        (void)snprintf(job->error, sizeof job->error, "%s", gv_problem_text(problem));
        return err;
    }
    job->body = json_loadb((const char *)body.data, body.len, JSON_ALLOW_NUL, NULL);
    if (!json_is_object(job->body)) {
        (void)snprintf(job->error, sizeof job->error, "the body is no JSON object");
        return GV_EINVAL;
    }
    uint64_t salt_hash = 0;
    err = read_unsalted(job, &prompt, &salt_hash);
    if (err != GV_OK) {
        return err;
    }
    if (job->endpoint == GV_API_TOKENS || job->endpoint == GV_API_INFILL) {
        job->endpoint = GV_API_COMPLETIONS; /* their own forms of an answer are not simulated */
    }
    set_names(job, mock);
    job->stream = prompt.stream && makes_tokens(job->endpoint);
    job->logprobs = prompt.logprobs;
    job->batch = prompt.batch_size > 0 && job->endpoint == GV_API_GENERATE;
    job->item_count = prompt.batch_size == 0 ? 1 : prompt.batch_size;
    job->include_usage = is_true(json_object_get(job->body, "stream_options"), "include_usage");
    err = reply_is_wanted(job) ? open_reply(job, &prompt) : init_work(job, &prompt);
    job->work.request.adapter = adapters_needed_by(job);
    job->work.request.extra_sequences =
        gv_request_size_sequences(&prompt.size, samples_honored_by(job->worker)) - 1;
    for (uint32_t i = 0; i < job->work.block_count; i++) {
        job->work.blocks[i] ^= salt_hash ^ job->work.request.adapter;
    }
    job->work.store_key = store_key_of(job);
    if (err == GV_OK && !prompt.records) {
        job->work.block_count = 0; /* computed, but not cached */
        job->work.prompt_blocks = 0;
    }
    return err;
}

static void fail(struct job *job, uint16_t status)
{
    engine_remove(job_engine(job), &job->work, gv_clock_us());
    reply_close(job);
    refusal_send(job, status);
    release(job);
}

static void submit(struct job *job)
{
    const char *poison = job->worker->mock->options.hang_on;
    if (poison != NULL && job->worker->stats.hangs == 0 &&
        gv_slice_find(gv_buf_slice(&job->conn->body), gv_slice_text(poison)) != NULL) {
        job->worker->stats.hangs += 1;
        worker_set_speed(job->worker, 0);
    }
    pull_prefix(job);
    engine_submit(job_engine(job), &job->work, gv_clock_us());
    worker_wake(job->worker);
}

/* vLLM's protocol: the prefill request must ask the engine to keep the KV blocks, and the decode
 * request contains the parameters from the prefill answer. */
static bool start_with_transfer_params(struct job *job)
{
    const json_t *params = json_object_get(job->body, "kv_transfer_params");
    if (job->worker->mock->options.role == MOCK_PREFILL) {
        if (job_is_prefill(job) && job->stream) {
            (void)snprintf(job->error, sizeof job->error,
                           "a stream would not return kv_transfer_params");
            return false;
        }
        submit(job);
    } else if (is_true(params, "do_remote_prefill")) {
        json_int_t cached = json_integer_value(json_object_get(params, "cached_tokens"));
        job->work.request.cached_tokens = cached > 0 ? (uint64_t)cached : 0;
        job->is_prefilled = true;
        engine_submit_prefilled(job_engine(job), &job->work, job->work.request.cached_tokens,
                                gv_clock_us());
        worker_wake(job->worker);
    } else {
        submit(job); /* without a prefill leg it computes the prompt itself */
    }
    return true;
}

static bool start_with_rooms(struct job *job)
{
    uint64_t timeout_us = job->worker->mock->options.pd_timeout_ms * 1000;
    if (!room_read_all(job)) {
        return false;
    }
    job->rooms_open = job->room_count;
    if (job->worker->mock->options.role == MOCK_PREFILL) {
        job->deadline_us = gv_clock_us() + timeout_us;
        return room_announce_all(job);
    }
    /* Longer than the prefill engine waits, so that its error arrives first. */
    job->deadline_us = gv_clock_us() + timeout_us + 1000 * 1000;
    room_fetch_all(job);
    return true;
}

/* False: the request does not fit the engine's role; job->error says why. */
static bool start_work(struct job *job)
{
    const struct mock_options *options = &job->worker->mock->options;
    bool paired = options->role != MOCK_REGULAR && makes_tokens(job->endpoint);
    if (paired && options->vllm) {
        return start_with_transfer_params(job);
    }
    if (paired && !start_with_rooms(job)) {
        return false;
    }
    if (!paired || options->role != MOCK_DECODE) { /* else job_on_room() submits it */
        submit(job);
    }
    return true;
}

static bool must_hold(const struct job *job)
{
    return job->worker->is_paused || job->worker->holds[job->rank] != MOCK_HOLD_NONE;
}

void job_start(struct conn *conn, enum gv_api endpoint)
{
    struct mock_worker *worker = conn->worker;
    struct job *job = gv_mem_new(GV_MEM_GENERAL, sizeof *job);
    if (job == NULL) {
        conn_error(conn, 500, "out of memory");
        return;
    }
    job->worker = worker;
    job->conn = conn;
    job->endpoint = endpoint;
    job->created_s = gv_clock_wall_ms() / 1000;
    job->deadline_us = ENGINE_NEVER;
    conn->job = job;
    gv_list_add(&worker->jobs, &job->link);
    enum gv_err err = read_request(job);
    if (err != GV_OK) {
        fail(job, 400);
        return;
    }
    ranks_place(job);
    uint16_t status = refusal_find(job);
    if (status != 0) {
        fail(job, status);
        return;
    }
    if (job->is_at_lost_rank) {
        job->work.request.prompt_tokens = job->work.request.output_tokens = 0;
        job->is_aborted = true;
        worker_wake(worker);
        return;
    }
    worker->stats.adapter_requests += adapters_named_by(job)[0] != '\0';
    job->is_held = must_hold(job);
    if (!job->is_held && !start_work(job)) {
        fail(job, 400);
        return;
    }
    ledger_begin(job);
    if (job->reply != NULL) {
        reply_accept(job->reply);
    }
    if (answer_begins_early(job)) {
        answer_begin(job);
        conn_stream_flush(conn);
    }
    worker_wake(worker);
}

void job_on_room(struct job *job, struct room *room, bool ok, uint64_t cached_tokens)
{
    room->done = true;
    job->rooms_open -= 1;
    if (!ok) {
        job->failed = true;
    }
    if (cached_tokens > job->work.request.cached_tokens) {
        job->work.request.cached_tokens = cached_tokens;
    }
    if (job->rooms_open == 0 && !job->failed && !job->is_aborted) {
        job->deadline_us = ENGINE_NEVER;
        job->is_prefilled = true;
        engine_submit_prefilled(job_engine(job), &job->work, job->work.request.cached_tokens,
                                gv_clock_us());
    }
    worker_wake(job->worker);
}

/* Answer with an error if the job has failed or its other leg is late. True: the job is freed. */
static bool fail_if_late(struct job *job, uint64_t now_us)
{
    if (!job->failed && (job->rooms_open == 0 || job->deadline_us > now_us)) {
        return false;
    }
    if (!job->failed) {
        uint32_t open = 0;
        while (job->rooms[open].done) {
            open += 1;
        }
        (void)snprintf(job->error, sizeof job->error, "bootstrap room %llu %s",
                       (unsigned long long)job->rooms[open].number,
                       job->worker->mock->options.role == MOCK_PREFILL
                           ? "was never taken by a decode engine"
                           : "got no answer from the prefill engine");
    }
    struct conn *conn = job->conn;
    fail(job, 500);
    conn_resume(conn);
    return true;
}

static void count(struct job *job)
{
    struct mock_stats *stats = &job->worker->stats;
    stats->prompt_tokens += job->work.request.prompt_tokens;
    stats->cached_tokens += job->work.request.cached_tokens;
    stats->loaded_tokens += job->is_prefilled ? 0 : job->work.store_tokens;
    stats->output_tokens += job->work.request.output_tokens;
}

static void end(struct job *job)
{
    struct conn *conn = job->conn;
    count(job);
    answer_end(job);
    release(job);
    conn_resume(conn);
}

/* When the stream gets a comment, if it is silent until then. */
static uint64_t keep_alive_at_us(const struct job *job)
{
    uint64_t ms = job->worker->mock->options.keep_alive_ms;
    bool has_comments = job->endpoint == GV_API_CHAT || job->endpoint == GV_API_COMPLETIONS;
    return ms > 0 && has_comments && job->has_begun ? job->sent_at_us + ms * 1000 : ENGINE_NEVER;
}

/* The tokens that exist, without those that wait for others to fill their event. */
static uint32_t ready_tokens(const struct job *job, uint64_t now_us)
{
    uint32_t made = engine_tokens(job_engine(job), &job->work, now_us);
    bool is_whole = made == 0 || made == job->work.request.output_tokens;
    return is_whole ? made : made - (made - 1) % job->worker->mock->options.event_tokens;
}

static void run(struct job *job, uint64_t now_us)
{
    if (job->is_aborted) {
        end(job);
        return;
    }
    if (job->is_held && !must_hold(job)) {
        job->is_held = false;
        job->failed = !start_work(job);
    }
    if (fail_if_late(job, now_us)) {
        return;
    }
    if (keep_alive_at_us(job) <= now_us) {
        job->sent_at_us = now_us;
        conn_stream(job->conn, gv_slice_text(": keep-alive\n\n"));
        conn_stream_flush(job->conn);
    }
    uint32_t made = ready_tokens(job, now_us);
    if (made == 0) {
        return;
    }
    for (uint32_t i = 0; i < job->room_count; i++) {
        job->rooms[i].ready = true;
    }
    if (job->rooms_open > 0) {
        return; /* prefill waits until decode has fetched the KV blocks */
    }
    if (job->stream && made > job->sent_tokens) {
        answer_begin(job);
        answer_tokens(job, job->sent_tokens, made);
        job->sent_at_us = now_us;
        job->sent_tokens = made;
        conn_stream_flush(job->conn);
    }
    if (made == job->work.request.output_tokens) {
        end(job);
    }
}

void job_run_all(struct mock_worker *worker, uint64_t now_us)
{
    GV_LIST_EACH(&worker->jobs, at, following)
    {
        run(GV_CONTAINER(at, struct job, link), now_us);
    }
}

static uint64_t due_of(const struct job *job, uint64_t now_us)
{
    uint32_t made = ready_tokens(job, now_us);
    if (made == 0 || job->rooms_open > 0) {
        return job->failed || job->is_aborted ? 0 : job->deadline_us;
    }
    if (made == job->work.request.output_tokens || (job->stream && made > job->sent_tokens)) {
        return 0; /* new tokens since job_run_all() */
    }
    return job->stream ? engine_next_token_at_us(job_engine(job), &job->work, now_us)
                       : ENGINE_NEVER;
}

uint64_t job_due_at_us(const struct mock_worker *worker, uint64_t now_us)
{
    uint64_t due_at_us = engine_due(worker->ranks);
    GV_LIST_EACH(&worker->jobs, at, following)
    {
        const struct job *job = GV_CONTAINER(at, struct job, link);
        uint64_t at_us = due_of(job, now_us);
        at_us = keep_alive_at_us(job) < at_us ? keep_alive_at_us(job) : at_us;
        due_at_us = at_us < due_at_us ? at_us : due_at_us;
    }
    return due_at_us;
}

void job_stop_all(struct mock_worker *worker)
{
    /* If time passed between two removals, a waiting job could make a token in a freed slot. */
    uint64_t now_us = gv_clock_us();
    GV_LIST_EACH(&worker->jobs, at, following)
    {
        struct job *job = GV_CONTAINER(at, struct job, link);
        engine_remove(job_engine(job), &job->work, now_us);
    }
}

void job_abort_by_id(struct mock_worker *worker, const char *rid)
{
    uint64_t now_us = gv_clock_us();
    worker_advance(worker, now_us);
    GV_LIST_EACH(&worker->jobs, at, following)
    {
        struct job *job = GV_CONTAINER(at, struct job, link);
        if (rid != NULL && strcmp(job->id, rid) != 0) {
            continue;
        }
        uint32_t made =
            job->stream ? job->sent_tokens : engine_tokens(job_engine(job), &job->work, now_us);
        engine_remove(job_engine(job), &job->work, now_us);
        job->work.request.made_tokens = made;
        job->work.request.output_tokens = made;
        job->is_aborted = true;
        job->conn->aborted = true;
    }
    worker_wake(worker);
}
