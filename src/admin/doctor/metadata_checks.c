/*
 * metadata_checks.c - asks an engine what the health checks and the polls of its load ask.
 *
 * Their results are not used, because they may be from before a restart with other flags, and do
 * not tell an answer that lacks a fact from one that never came.
 */
#include "admin/doctor/exam.h"

#include "admin/api/rank_state.h"
#include <stdio.h>

static void get(struct gv_exam *exam, const char *path, gv_exam_answer_fn on_answer)
{
    gv_exam_send(&exam->own, path, gv_slice_of(NULL, 0), on_answer);
}

/* An internal error does not show that the engine lacks the path, so it ends the exam. */
static bool has_failed(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    if (response->status == 500) {
        char detail[GV_EXAM_DETAIL_BYTES];
        gv_exam_describe(&exam->own, response, detail);
        gv_exam_end(exam, GV_FINDING_UNTRIED, detail);
    }
    return exam->is_done;
}

static void on_models(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    if (response->status == 200) {
        (void)gv_engine_read_models(&exam->info, response->body);
    }
    gv_exam_next(exam);
}

void gv_exam_read_models(struct gv_exam *exam)
{
    get(exam, "/v1/models", on_models);
}

/* ---- ranks and sleep ---- */

/* These are only notes. Each node reports what is a fault itself; see observers/ranks.c. */
static void judge_ranks(struct gv_exam *exam)
{
    const struct gv_worker *worker = exam->own.worker;
    struct gv_report_memory *memory = exam->shared->memory;
    struct gv_report_line_list apis = gv_rank_state_ignored_apis(memory, worker);
    if (worker->rank_routing == GV_RANK_ROUTING_OFF ||
        worker->rank_routing == GV_RANK_ROUTING_POLICY) {
        char detail[GV_EXAM_DETAIL_BYTES];
        (void)snprintf(detail, sizeof detail, "%u ranks; %s",
                       (unsigned)gv_rank_state_count(exam->shared->node, worker),
                       gv_rank_routing_reason(worker->rank_routing));
        gv_exam_report(exam, GV_FINDING_RANKS_UNUSED, NULL, detail);
    } else if (worker->rank_routing == GV_RANK_ROUTING_NONE && exam->info.dp_size > 1 &&
               exam->own.uri.dp_rank < 0) {
        gv_exam_report(exam, GV_FINDING_UNCERTAIN, NULL, GV_DETAIL_UNKNOWN_RANKS);
    } else if (worker->rank_count > 0 && apis.count > 0) {
        gv_exam_report(exam, GV_FINDING_RANKS_PARTLY_IGNORED, NULL,
                       gv_report_join(memory, &apis, apis.count));
    }
}

static void judge_metadata(struct gv_exam *exam)
{
    judge_ranks(exam);
    if (exam->engine->loads_on_demand || exam->info.sleep != GV_ENGINE_AWAKE) {
        gv_exam_end(exam, GV_FINDING_LEFT_OUT, GV_DETAIL_LOADS_ON_DEMAND);
    } else {
        gv_exam_next(exam);
    }
}

static void on_metadata(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    const struct gv_engine_question *question = &exam->engine->questions[exam->count];
    if (!has_failed(exam, response)) {
        bool is_understood = response->status == 200 && question->read(&exam->info, response->body);
        exam->count += is_understood && question[1].need == GV_ENGINE_UNLESS_UNDERSTOOD ? 2 : 1;
        gv_exam_check_metadata(exam);
    }
}

void gv_exam_check_metadata(struct gv_exam *exam)
{
    for (; exam->engine->questions[exam->count].path != NULL; exam->count++) {
        const struct gv_engine_question *question = &exam->engine->questions[exam->count];
        if (question->need == GV_ENGINE_ALWAYS || question->need == GV_ENGINE_UNLESS_UNDERSTOOD) {
            get(exam, question->path, on_metadata);
            return;
        }
    }
    judge_metadata(exam);
}

/* ---- load and size ---- */

static void judge_reports(struct gv_exam *exam, bool has_load)
{
    const struct gv_engine_flag *flag = &exam->engine->flags.size;
    /* Without a flag that could have changed, the size that the node knows still holds. */
    bool has_size = exam->info.capacity_tokens > 0 ||
                    (flag->name == NULL && exam->own.worker->capacity_tokens > 0);
    GV_EXAM_RECORD(exam, size, has_size);
    if (!has_size) {
        gv_exam_report(exam, GV_FINDING_NO_SIZE, flag, "");
    }
    if (exam->shared->node->config->load_monitor_interval_ms > 0) {
        GV_EXAM_RECORD(exam, load, has_load);
        if (!has_load) {
            gv_exam_report(exam, GV_FINDING_NO_LOAD, &exam->engine->flags.load, "");
        }
    }
    gv_exam_next(exam);
}

/* An engine without blocks has slots, each of which holds the longest prompt. */
static bool is_full(const struct gv_engine_info *info, const struct gv_engine_load *load)
{
    uint64_t taken_tokens = (uint64_t)load->running * info->prompt_max_tokens;
    return load->waiting > 0 ||
           (info->block_tokens == 0 && taken_tokens > 0 && taken_tokens >= info->capacity_tokens);
}

static void on_load(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    struct gv_engine_load loads[GV_ENGINE_RANKS_MAX];
    uint16_t status = response->status;
    if (status == 200 && exam->engine->loads[exam->count].read(response->body, loads) > 0) {
        exam->is_full = is_full(&exam->info, &loads[0]);
        judge_reports(exam, true);
    } else if ((status == 403 || status == 404) && exam->engine->flags.load.must_be_absent) {
        /* That flag only empties the answer, so it is not the cause. */
        char detail[GV_EXAM_DETAIL_BYTES];
        gv_exam_describe(&exam->own, response, detail);
        GV_EXAM_RECORD(exam, size, false);
        GV_EXAM_RECORD(exam, load, false);
        gv_exam_report(exam, GV_FINDING_NO_METRICS, NULL, detail);
        gv_exam_next(exam);
    } else if (!has_failed(exam, response)) {
        exam->count += 1;
        gv_exam_check_load(exam);
    }
}

void gv_exam_check_load(struct gv_exam *exam)
{
    if (exam->count < GV_ENGINE_LOADS_MAX && exam->engine->loads[exam->count].path != NULL) {
        get(exam, exam->engine->loads[exam->count].path, on_load);
    } else {
        judge_reports(exam, false);
    }
}
