/*
 * slow_question.c - sends the requests that a busy engine answers late. See health_check.h.
 *
 * SGLang's /server_info waits for the scheduler, which may take a minute under load. A round of the
 * health check waits PATIENCE_MS for it, so that an idle engine's role and ranks are known before
 * it becomes ready. Then the round proceeds, and the request stays open; later rounds neither
 * repeat it nor wait for it. Its answer is applied when it arrives. These requests do not count
 * towards the limit on concurrent probes and load polls.
 */
#include "engines/health_check.h"

#define PATIENCE_MS 1000u
#define TIMEOUT_MS  300000u

bool gv_slow_question_ask(struct gv_health_check *check, const struct gv_engine_question *question,
                          gv_http_call_fn on_answer)
{
    struct gv_slow_question *slow = &check->slow;
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (slow->call != NULL || worker == NULL) {
        return false;
    }
    struct gv_http_call_request request =
        gv_health_check_get(check, worker, question->path, TIMEOUT_MS, on_answer);
    if (gv_http_call_start(&check->probe->slow_calls, check->endpoint, &request, &slow->call) !=
        GV_OK) {
        return false;
    }
    slow->question = question;
    slow->awaited_until_ms = gv_health_check_now_ms(check) + PATIENCE_MS;
    return true;
}

bool gv_slow_question_is_overdue(struct gv_health_check *check)
{
    struct gv_slow_question *slow = &check->slow;
    if (slow->awaited_until_ms == 0 || gv_health_check_now_ms(check) < slow->awaited_until_ms) {
        return false;
    }
    slow->awaited_until_ms = 0;
    return true;
}

bool gv_slow_question_end(struct gv_health_check *check,
                          const struct gv_http_call_response *response)
{
    struct gv_slow_question *slow = &check->slow;
    if (slow->awaited_until_ms != 0) {
        slow->awaited_until_ms = 0;
        return true;
    }
    if (response->status == 200 && !response->is_truncated &&
        gv_health_check_read(check, slow->question->read, response->body) &&
        !gv_health_check_is_asking(check)) {
        gv_ranks_apply(check, gv_engine_info_apply_late, NULL);
    }
    return false;
}
