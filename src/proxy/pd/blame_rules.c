/* blame_rules.c - see blame_rules.h. */
#include "proxy/pd/blame_rules.h"

#include "grapevine/base/assert.h"

enum rank {
    RANK_CHOSEN = 0,
    RANK_NEW,
    RANK_SAME_ENGINE, /* the data-parallel ranks of an engine share its ports */
    RANK_FAILED
};

static const struct gv_blame_failure *last_of(const struct gv_blame_history *history)
{
    GV_ASSERT(history->count > 0 && history->count <= GV_BLAME_FAILURES_MAX);
    return &history->failures[history->count - 1];
}

uint32_t gv_blame_suspect(const struct gv_blame_failure *failure)
{
    uint32_t prefill = failure->workers[GV_LEG_PREFILL].handovers.failure_count;
    uint32_t decode = failure->workers[GV_LEG_DECODE].handovers.failure_count;
    return prefill > decode ? GV_LEG_PREFILL : decode > prefill ? GV_LEG_DECODE : GV_BLAME_NEITHER;
}

/* ---- the retry ---- */

static bool have_failed(const struct gv_blame_history *history, uint32_t prefill, uint32_t decode)
{
    for (uint32_t i = 0; i < history->count; i++) {
        const struct gv_blame_worker *workers = history->failures[i].workers;
        if (workers[GV_LEG_PREFILL].index == prefill && workers[GV_LEG_DECODE].index == decode) {
            return true;
        }
    }
    return false;
}

/* The consecutive failures of the worker of `leg` in failure `at`, as the request last saw them. */
static uint32_t latest_count(const struct gv_blame_history *history, uint32_t at, uint32_t leg)
{
    uint32_t latest = history->count - 1;
    while (history->failures[latest].workers[leg].index !=
           history->failures[at].workers[leg].index) {
        latest -= 1;
    }
    return history->failures[latest].workers[leg].handovers.failure_count;
}

/* Among the workers that the request has tried for `leg`, the index of the one with the fewest
 * consecutive failures. */
static uint32_t find_least_failed(const struct gv_blame_history *history, uint32_t leg)
{
    uint32_t best = history->count - 1;
    for (uint32_t i = 0; i < history->count; i++) {
        best = latest_count(history, i, leg) < latest_count(history, best, leg) ? i : best;
    }
    return history->failures[best].workers[leg].index;
}

/* Does a chain of common workers lead from the failure `from` to the failure `to`? */
static bool are_linked(const struct gv_blame_history *history, uint32_t from, uint32_t to)
{
    uint32_t reached = 1U << from;
    for (uint32_t step = 0; step < history->count; step++) {
        for (uint32_t i = 0; i < history->count * history->count; i++) {
            const struct gv_blame_worker *one = history->failures[i / history->count].workers;
            const struct gv_blame_worker *other = history->failures[i % history->count].workers;
            bool shares = one[0].index == other[0].index || one[1].index == other[1].index;
            reached |= shares ? (reached >> i / history->count & 1U) << i % history->count : 0;
        }
    }
    return (reached >> to & 1U) != 0;
}

/* Choose a pair of workers that the request has tried, but not together, with the fewest failures
 * in sum. With `crosses`, their failures must not be linked. Returns false if there is none. */
static bool choose_untried(struct gv_blame_history *history, bool crosses)
{
    uint64_t fewest = UINT64_MAX;
    for (uint32_t i = 0; i < history->count * history->count; i++) {
        const struct gv_blame_worker *prefill =
            &history->failures[i / history->count].workers[GV_LEG_PREFILL];
        const struct gv_blame_worker *decode =
            &history->failures[i % history->count].workers[GV_LEG_DECODE];
        uint64_t sum = (uint64_t)latest_count(history, i / history->count, GV_LEG_PREFILL) +
                       latest_count(history, i % history->count, GV_LEG_DECODE);
        if (sum < fewest && !have_failed(history, prefill->index, decode->index) &&
            !(crosses && are_linked(history, i / history->count, i % history->count))) {
            fewest = sum;
            history->next[GV_LEG_PREFILL] = prefill->index;
            history->next[GV_LEG_DECODE] = decode->index;
        }
    }
    return fewest < UINT64_MAX;
}

/* Has some worker taken part in all failures? */
static bool has_one_cause(const struct gv_blame_history *history)
{
    bool is_common[GV_PLAN_LEGS_MAX] = {true, true};
    for (uint32_t i = 0; i < history->count; i++) {
        for (uint32_t leg = 0; leg < GV_PLAN_LEGS_MAX; leg++) {
            is_common[leg] &=
                history->failures[i].workers[leg].index == last_of(history)->workers[leg].index;
        }
    }
    return is_common[GV_LEG_PREFILL] || is_common[GV_LEG_DECODE];
}

/*
 * Replacing both workers is most likely to succeed, but does not show which one was at fault. So
 * both are replaced only after their first failure and in the last retry. If they have failed
 * equally often, the prefill worker is replaced to tell them apart.
 *
 * If no single worker explains all failures, the pools probably have engines of two versions. Then
 * a new pair is a guess, while each replaced partner is one of the wrong version less. But other
 * requests keep changing the suspect, which could waste all attempts. So from the third failure on,
 * workers of unrelated failures are paired: that avoids two broken workers as well as two versions.
 */
bool gv_blame_choose_next(struct gv_blame_history *history, const bool has_new[GV_PLAN_LEGS_MAX],
                          bool is_last_retry)
{
    if (history->count >= 3 && choose_untried(history, true)) {
        return true;
    }
    const struct gv_blame_failure *last = last_of(history);
    uint32_t suspect = gv_blame_suspect(last);
    bool is_first = suspect == GV_BLAME_NEITHER && last->workers[0].handovers.failure_count <= 1;
    suspect = suspect == GV_BLAME_NEITHER ? GV_LEG_PREFILL : suspect;
    bool keeps_partner =
        has_new[suspect] && !((is_first || is_last_retry) && has_one_cause(history));
    for (uint32_t leg = 0; leg < GV_PLAN_LEGS_MAX; leg++) {
        if (keeps_partner && leg != suspect) {
            history->next[leg] = last->workers[leg].index;
        } else {
            history->next[leg] = has_new[leg] ? GV_BLAME_NEW : find_least_failed(history, leg);
        }
    }
    return has_new[GV_LEG_PREFILL] || has_new[GV_LEG_DECODE] || choose_untried(history, false);
}

uint32_t gv_blame_rank(const struct gv_blame_history *history, uint32_t leg, uint32_t index,
                       uint32_t engine)
{
    GV_ASSERT(leg < GV_PLAN_LEGS_MAX);
    enum rank rank = RANK_NEW;
    if (index == history->next[leg]) {
        return RANK_CHOSEN;
    }
    for (uint32_t i = 0; i < history->count; i++) {
        const struct gv_blame_worker *failed = &history->failures[i].workers[leg];
        if (failed->index == index) {
            return RANK_FAILED;
        }
        rank = failed->engine == engine ? RANK_SAME_ENGINE : rank;
    }
    return rank;
}

/* ---- the cause ---- */

uint32_t gv_blame_after_success(const struct gv_blame_failure *failure,
                                const struct gv_handovers now[GV_PLAN_LEGS_MAX])
{
    bool is_cleared[GV_PLAN_LEGS_MAX];
    for (uint32_t leg = 0; leg < GV_PLAN_LEGS_MAX; leg++) {
        is_cleared[leg] = now[leg].epoch != failure->workers[leg].handovers.epoch;
    }
    if (is_cleared[GV_LEG_PREFILL] == is_cleared[GV_LEG_DECODE]) {
        return GV_BLAME_NEITHER;
    }
    return is_cleared[GV_LEG_DECODE] ? GV_LEG_PREFILL : GV_LEG_DECODE;
}

/* A request that has failed at several workers of a pool may be the cause itself. If there is no
 * suspect, the worker that reported the failure is blamed, unless only its partner can be replaced:
 * nothing is gained by avoiding the only worker of a pool. */
uint32_t gv_blame_without_retry(const struct gv_blame_history *history,
                                const bool has_new[GV_PLAN_LEGS_MAX])
{
    const struct gv_blame_failure *last = last_of(history);
    uint32_t reporter = last->reporter;
    for (uint32_t i = 0; i < history->count; i++) {
        if (history->failures[i].workers[reporter].index != last->workers[reporter].index) {
            return GV_BLAME_NEITHER;
        }
    }
    if (history->count > 1) {
        return reporter;
    }
    uint32_t suspect = gv_blame_suspect(last);
    if (suspect != GV_BLAME_NEITHER) {
        return suspect;
    }
    return !has_new[reporter] && has_new[1 - reporter] ? 1 - reporter : reporter;
}

bool gv_blame_may_excuse(const struct gv_blame_failure *failure, uint32_t leg)
{
    return (uint64_t)failure->workers[leg].handovers.failure_count * failure->weight <
           GV_BLAME_WEIGHT_MAX;
}

uint32_t gv_blame_weight(uint64_t waited_ms)
{
    uint64_t weight = 1 + waited_ms / GV_BLAME_WEIGHT_MS;
    return weight < GV_BLAME_WEIGHT_MAX ? (uint32_t)weight : GV_BLAME_WEIGHT_MAX;
}
