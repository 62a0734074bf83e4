/* service_time.c - see service_time.h. */
#include "grapevine/routing/estimation/service_time.h"

#include "grapevine/routing/estimation/sampling.h"

/* Each further request in a batch is assumed to lengthen the time per token by this share. It is
 * the default without samples, and sets the lower bound of the fitted slope. */
#define CROWD_USUAL 0.02

const struct gv_service_time gv_service_usual = {.prefill_bytes_per_ms = GV_PREFILL_USUAL,
                                                 .token_ms = GV_SERVICE_USUAL_TOKEN_MS,
                                                 .crowd_ms =
                                                     GV_SERVICE_USUAL_TOKEN_MS * CROWD_USUAL,
                                                 .answer_tokens = GV_SERVICE_USUAL_ANSWER_TOKENS};

double gv_prefill_speed(uint64_t bytes, uint64_t us)
{
    if (bytes == 0 || us == 0) {
        return 0;
    }
    double speed = (double)bytes * 1000 / (double)us;
    return gv_round_to_level(fmin(fmax(speed, GV_PREFILL_LEAST), GV_PREFILL_MOST));
}

void gv_service_note(struct gv_service_sums *sums, uint64_t tokens, uint64_t us, uint32_t beside)
{
    if (tokens == 0 || tokens > GV_SERVICE_TOKENS_MAX || us == 0 || us > GV_SERVICE_US_MAX ||
        beside > GV_SERVICE_BESIDE_MAX) {
        return;
    }
    sums->of[GV_SERVICE_ANSWERS] += 1;
    sums->of[GV_SERVICE_TOKENS] += tokens;
    sums->of[GV_SERVICE_US] += us;
    sums->of[GV_SERVICE_BESIDE] += tokens * beside;
    sums->of[GV_SERVICE_BESIDE_SQUARED] += tokens * beside * beside;
    sums->of[GV_SERVICE_BESIDE_US] += us * beside;
}

struct gv_service_time gv_service_time_of(const struct gv_service_sums *kind,
                                          double prefill_bytes_per_ms)
{
    struct gv_service_time time = gv_service_usual;
    time.prefill_bytes_per_ms = prefill_bytes_per_ms;
    double tokens = (double)kind->of[GV_SERVICE_TOKENS];
    double answers = (double)kind->of[GV_SERVICE_ANSWERS];
    if (kind->of[GV_SERVICE_ANSWERS] < GV_ENOUGH_ANSWERS || kind->of[GV_SERVICE_US] == 0 ||
        tokens < answers) {
        return time;
    }
    double mean_ms = (double)kind->of[GV_SERVICE_US] / tokens / 1000;
    double beside = (double)kind->of[GV_SERVICE_BESIDE] / tokens;
    double variance = (double)kind->of[GV_SERVICE_BESIDE_SQUARED] / tokens - beside * beside;
    double covariance = (double)kind->of[GV_SERVICE_BESIDE_US] / tokens / 1000 - beside * mean_ms;
    double slope = variance > 0 ? covariance / variance : 0;
    /* Clamp the slope: a larger batch never lowers an engine's total throughput, and is never
     * free. */
    double most = mean_ms / (beside + 1);
    slope = fmin(fmax(slope, CROWD_USUAL * most), most);
    double alone = mean_ms - slope * beside;
    time.crowd_ms = gv_round_to_level(slope);
    time.token_ms = gv_round_to_level(alone > slope ? alone : slope);
    time.answer_tokens = gv_round_to_level(1 + tokens / answers);
    return time;
}

/* The decode time of the samples in `own`, divided by the time that `kind` predicts for them; 1 if
 * there are none. */
static double times_as_long(const struct gv_service_time *kind, const struct gv_service_sums *own)
{
    double expected_ms = kind->token_ms * (double)own->of[GV_SERVICE_TOKENS] +
                         kind->crowd_ms * (double)own->of[GV_SERVICE_BESIDE];
    bool has_any = own->of[GV_SERVICE_US] > 0 && expected_ms > 0;
    return has_any ? (double)own->of[GV_SERVICE_US] / 1000 / expected_ms : 1;
}

bool gv_service_seems_slow(const struct gv_service_time *kind, const struct gv_service_sums *own)
{
    return times_as_long(kind, own) > GV_NOISE_FACTOR;
}

double gv_service_slowness(const struct gv_service_time *kind, const struct gv_service_sums *own,
                           double recent_ratio)
{
    double times = own->of[GV_SERVICE_ANSWERS] < GV_ENOUGH_ANSWERS ? 1 : times_as_long(kind, own);
    bool differs = times > GV_NOISE_FACTOR || times < 1 / GV_NOISE_FACTOR;
    return fmax(differs ? gv_round_to_level(times) : 1, recent_ratio);
}
