/*
 * run.c - examines every ready engine, within a time limit.
 *
 * No engine stands for others of its kind: most flags cannot be seen from outside, and one engine
 * that was started without a flag is a usual fault. Only the ranks of one engine share an exam,
 * since they share a command line.
 */
#include "admin/api/worker_info.h"
#include "admin/doctor/doctor.h"
#include "admin/doctor/exam.h"
#include "admin/fan_out.h"
#include "admin/json_input.h"

/* Limit of administration: Engines that `vinectl doctor` tests at the same time. Beyond: Further
 * ones wait for their turn. */
#define GV_DOCTOR_EXAMS_MAX 256u
/* Limit of administration: Runs of `vinectl doctor` at the same time on one node. Beyond: 503
 * `overloaded`. */
#define GV_DOCTOR_RUNS_MAX 4u
/* Limit of administration, in ms: The time for which `vinectl doctor` tests engines. Beyond: A
 * longer `--timeout` counts as this. */
#define GV_DOCTOR_TIME_MAX_MS 1800000u

#define USUAL_TIME_MS 50000u
#define TICK_MS       20u

/* Streams take the most requests. They come late, so that a slow engine has the other results.
 * The store is last, since another engine can end that step. */
static const gv_exam_step_fn steps[] = {
    gv_exam_read_models,   gv_exam_check_metadata, gv_exam_check_load,
    gv_exam_check_answer,  gv_exam_check_cache,    gv_exam_check_events,
    gv_exam_check_streams, gv_exam_check_store,    NULL};

struct run {
    struct gv_exam_shared shared;     /* its endpoints are owned */
    struct gv_timer *timer;           /* owned, as the next two */
    const struct gv_worker **workers; /* one of each engine */
    struct gv_report_memory memory;
    struct gv_report_doctor_run report; /* its engines are those of `workers` */
    struct gv_list exams;
    struct gv_fan_out *fan_out; /* borrowed; it owns the run */
    uint32_t worker_count;
    uint32_t begun_count;
    uint32_t exam_count; /* in `exams` */
    uint64_t ends_at_ms;
};

/* ---- which engines ---- */

/* The scheme and the rank may be left out. */
static bool has_url(const struct gv_worker *worker, struct gv_slice name)
{
    name.len -= name.len > 1 && name.data[name.len - 1] == '/' ? 1 : 0;
    struct gv_slice url = gv_worker_engine_url(worker->url);
    size_t scheme_len = strcspn(worker->url, ":") + strlen("://");
    return gv_slice_is(name, worker->url) || gv_slice_equal(name, url) ||
           (url.len > scheme_len &&
            gv_slice_equal(name, gv_slice_of(url.data + scheme_len, url.len - scheme_len)));
}

/* The engine of a drained worker may be stopped, so only its URL selects it. */
static bool is_selected(const struct gv_worker *worker, struct gv_slice name)
{
    bool has_model = name.len == 0 || (worker->model_count > 0 && gv_worker_serves(worker, name));
    return has_url(worker, name) || (has_model && worker->state != GV_WORKER_DRAINING);
}

static void add_engine(struct run *run, const struct gv_worker *worker)
{
    const struct gv_report_exam result = {
        .url = gv_worker_info_engine_url(&run->memory, worker),
        .kind = worker->runtime,
        .pool = gv_pool_name(worker->pool),
        .model = worker->model_count > 0 ? worker->models[0] : nullptr,
    };
    run->workers[run->worker_count++] = worker;
    GV_REPORT_APPEND(&run->memory, &run->report.engines, &result);
}

/* The ranks of an engine are adjacent in the view. false: there is no memory. */
static bool choose_engines(struct run *run, struct gv_slice name)
{
    const struct gv_registry_view *view = run->shared.view;
    run->workers = gv_mem_new(GV_MEM_GENERAL, (view->count + 1) * sizeof(const struct gv_worker *));
    for (uint32_t i = 0; run->workers != NULL && i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (!is_selected(worker, name)) {
            continue;
        }
        run->report.selected += 1;
        if ((worker->state == GV_WORKER_READY || worker->state == GV_WORKER_DRAINING) &&
            (run->worker_count == 0 ||
             run->workers[run->worker_count - 1]->engine != worker->engine)) {
            add_engine(run, worker);
        }
    }
    return run->workers != NULL && !run->memory.has_failed;
}

/* ---- running ---- */

static void begin_exams(struct run *run)
{
    while (run->exam_count < GV_DOCTOR_EXAMS_MAX && run->begun_count < run->worker_count) {
        struct gv_exam *exam = gv_exam_new(&run->shared, run->workers[run->begun_count],
                                           &run->report.engines.items[run->begun_count]);
        if (exam == NULL) {
            return; /* the next tick tries again */
        }
        run->begun_count += 1;
        run->exam_count += 1;
        gv_list_add(&run->exams, &exam->link);
        gv_exam_next(exam);
    }
}

static void on_tick(void *owner)
{
    struct run *run = owner;
    bool is_over =
        gv_loop_now_ms(run->shared.loop) >= run->ends_at_ms || run->fan_out->on_done == NULL;
    GV_LIST_EACH(&run->exams, at, following)
    {
        struct gv_exam *exam = GV_CONTAINER(at, struct gv_exam, link);
        if (is_over) {
            gv_exam_end(exam, GV_FINDING_UNTRIED, GV_DETAIL_LATE_CHECK);
        } else {
            gv_exam_tick(exam);
        }
        if (exam->is_done) {
            gv_exam_free(exam);
            run->exam_count -= 1;
        }
    }
    if (is_over || (run->exam_count == 0 && run->begun_count == run->worker_count)) {
        gv_fan_out_finish(run->fan_out);
    } else {
        begin_exams(run);
    }
}

static void respond(struct gv_fan_out *fan_out, struct gv_response *response)
{
    struct run *run = fan_out->plan.state;
    for (uint32_t i = run->begun_count; i < run->worker_count; i++) {
        gv_observe(&run->memory, &run->report.findings, GV_FINDING_UNTRIED,
                   run->report.engines.items[i].url, GV_DETAIL_LATE_TURN);
    }
    gv_response_json(response, 200, GV_REPORT_ENCODE(&run->memory, doctor_run, &run->report));
}

/* ---- beginning and end ---- */

static bool init_run(struct run *run, const struct gv_admin_parts *parts, struct gv_slice name,
                     uint64_t time_ms)
{
    const struct gv_proxy_shared *node = parts->shared;
    struct gv_loop *loop = parts->fan_outs->loop;
    run->shared = (struct gv_exam_shared){.node = node,
                                          .view = gv_registry_acquire(node->registry),
                                          .loop = loop,
                                          .steps = steps,
                                          .memory = &run->memory,
                                          .findings = &run->report.findings};
    gv_report_memory_init(&run->memory);
    run->report.responder.node = node->node_name;
    run->ends_at_ms = gv_loop_now_ms(loop) + time_ms;
    gv_list_init(&run->exams);
    if (!choose_engines(run, name)) {
        return false;
    }
    /* Even if all engines before it hang, the last one has its turn in time. */
    uint32_t turn_count = (run->worker_count + GV_DOCTOR_EXAMS_MAX - 1) / GV_DOCTOR_EXAMS_MAX;
    run->shared.answer_ms = time_ms / (turn_count + 1);
    return gv_endpoints_open(loop, node->config, node->worker_tls, NULL, &run->shared.engines) ==
               GV_OK &&
           gv_endpoints_open(loop, NULL, NULL, NULL, &run->shared.services) == GV_OK &&
           gv_timer_open(loop, on_tick, run, &run->timer) == GV_OK;
}

static void on_endpoints_closed(void *owner)
{
    (void)owner;
}

static void deinit_run(void *state)
{
    struct run *run = state;
    GV_LIST_EACH(&run->exams, at, following)
    {
        gv_exam_free(GV_CONTAINER(at, struct gv_exam, link));
    }
    gv_timer_close(run->timer);
    if (run->shared.services != NULL) {
        gv_endpoints_close(run->shared.services, on_endpoints_closed, NULL);
    }
    if (run->shared.engines != NULL) {
        gv_endpoints_close(run->shared.engines, on_endpoints_closed, NULL);
    }
    gv_mem_free(GV_MEM_GENERAL, run->workers);
    gv_report_memory_deinit(&run->memory);
}

static struct gv_fan_out *start(const struct gv_admin_parts *parts, struct gv_slice name,
                                uint64_t time_ms, struct gv_response *response)
{
    struct run *run = gv_mem_new(GV_MEM_GENERAL, sizeof *run);
    if (run != NULL && !init_run(run, parts, name, time_ms)) {
        deinit_run(run);
        gv_registry_release(parts->shared->registry, run->shared.view);
        gv_mem_free(GV_MEM_GENERAL, run);
        run = NULL;
    }
    if (run == NULL) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return NULL;
    }
    const struct gv_fan_out_plan plan = {
        .path = "/grapevine/v1/doctor", .finish = respond, .state = run, .deinit = deinit_run};
    struct gv_fan_out *fan_out = gv_fan_out_defer(parts, &plan, run->shared.view, response);
    if (fan_out != NULL) {
        run->fan_out = fan_out;
        gv_timer_start(run->timer, 0, TICK_MS);
    }
    return fan_out;
}

static uint32_t count_runs(struct gv_fan_outs *fan_outs)
{
    uint32_t count = 0;
    GV_LIST_EACH(&fan_outs->list, at, following)
    {
        count += GV_CONTAINER(at, struct gv_fan_out, link)->plan.finish == respond ? 1 : 0;
    }
    return count;
}

struct gv_fan_out *gv_doctor_try_engines(const struct gv_admin_parts *parts,
                                         const struct gv_admin_request *request,
                                         struct gv_response *response)
{
    json_t *body = gv_request_json(request, response);
    if (body == NULL) {
        return NULL;
    }
    struct gv_fan_out *fan_out = NULL;
    const json_t *only = gv_json_input_find(body, "only");
    const json_t *timeout = gv_json_input_find(body, "timeout_ms");
    double time_ms = timeout != NULL ? json_number_value(timeout) : USUAL_TIME_MS;
    if (time_ms < 1 || (only != NULL && !json_is_string(only))) {
        gv_response_problem(
            response, GV_PROBLEM_BAD_FIELD,
            "'timeout_ms' must be a number from 1 on, and 'only' a worker's URL or a model");
    } else if (count_runs(parts->fan_outs) >= GV_DOCTOR_RUNS_MAX) {
        gv_response_problem(response, GV_PROBLEM_OVERLOADED,
                            "%u runs of the doctor are under way; wait for their end",
                            GV_DOCTOR_RUNS_MAX);
    } else {
        fan_out = start(parts, gv_json_input_text(only),
                        time_ms < GV_DOCTOR_TIME_MAX_MS ? (uint64_t)time_ms : GV_DOCTOR_TIME_MAX_MS,
                        response);
    }
    json_decref(body);
    return fan_out;
}
