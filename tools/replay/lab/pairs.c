/* pairs.c - see pairs.h. */
#include "common/flags.h"
#include "run.h"

void pairs_check_flags(const struct lab_options *options)
{
    uint32_t count = options->pairs.prefill_engines;
    if (count >= options->engines ||
        (options->fleet.resize_to > 0 && count >= options->fleet.resize_to)) {
        flags_refuse("--prefill-engines must leave an engine that decodes");
    }
    if (count > 0 && (options->fleet.most > 0 || options->overflow.after_ms > 0 ||
                      options->judges_causes || options->situation == LAB_WORKER_CHURN ||
                      options->knowledge == LAB_EVENTS || options->knowledge == LAB_TRUTH)) {
        flags_refuse("--prefill-engines takes no --fleet, --overflow-ms, --causes, worker-churn, "
                     "or --knowledge events or truth");
    }
}

static bool is_sequential(const struct lab *lab)
{
    return lab->options->pairs.dispatch == LAB_SEQUENTIAL;
}

static struct sched *decoder_of(struct lab *lab, struct flight *flight)
{
    return lab_engine_sched_for(&lab->engines[flight->engine], &flight->job, lab->now_us);
}

static struct lab_receiver *receiver_of(struct lab *lab, struct flight *flight)
{
    return &GV_CONTAINER(decoder_of(lab, flight), struct lab_engine, sched)->receiver;
}

static void begin_prefill(struct lab *lab, struct flight *flight)
{
    struct pair *pair = &flight->pair;
    pair->stage = PAIR_PREFILLING;
    pair->prefill = (struct lab_job){
        .prompt = flight->job.prompt, .number = flight->job.number, .adapter = flight->job.adapter};
    pair->prefill.named_rank = pair->named_rank;
    pair->prefill.peer = flight->job.peer;
    flight->job.peer = NULL;
    lab_job_begin(&pair->prefill);
    pair->prefill.work.output_tokens = 1;
    lab_engine_enqueue(&lab->engines[pair->engine], &pair->prefill, lab->now_us);
    run_note_due(lab, pair->engine);
}

static void begin_transfer(struct lab *lab, struct flight *flight)
{
    struct lab_receiver *receiver = receiver_of(lab, flight);
    uint64_t tokens = flight->job.work.prompt_tokens - flight->job.work.held_tokens;
    uint64_t at_us = receiver->busy_until_us > lab->now_us ? receiver->busy_until_us : lab->now_us;
    at_us += (uint64_t)((double)tokens / lab->options->pairs.transfer_per_s * 1e6);
    receiver->busy_until_us = at_us;
    flight->pair.stage = PAIR_TRANSFERRING;
    flight->pair.transferred_at_us = at_us;
    *queue_push(&lab->client_timers, at_us) =
        (struct world_event){.number = at_us, .node = flight->job.number};
    tally_transfer(lab, flight, tokens);
}

static void await_room(struct lab *lab, struct flight *flight)
{
    struct lab_receiver *receiver = receiver_of(lab, flight);
    flight->pair.stage = PAIR_AWAITING_ROOM;
    gv_list_init(&flight->pair.link);
    gv_list_add(&receiver->waiting, &flight->pair.link);
    receiver->waiting_count += 1;
    pairs_offer_room(lab, flight->engine);
}

static void offer_room(struct lab *lab, uint32_t engine, struct lab_receiver *receiver)
{
    while (receiver->waiting_count > 0) {
        struct flight *flight =
            GV_CONTAINER(gv_list_first(&receiver->waiting), struct flight, pair.link);
        flight->pair.has_room =
            sched_reserve(decoder_of(lab, flight), &flight->job.work, lab->now_us);
        run_note_due(lab, engine);
        if (!flight->pair.has_room) {
            return;
        }
        gv_list_remove(&flight->pair.link);
        receiver->waiting_count -= 1;
        (is_sequential(lab) ? begin_transfer : begin_prefill)(lab, flight);
    }
}

void pairs_offer_room(struct lab *lab, uint32_t engine)
{
    for (uint32_t i = 0; i < lab_rank_count(&lab->engines[engine]); i++) {
        offer_room(lab, engine, &lab_rank_at(&lab->engines[engine], i)->receiver);
    }
}

void pairs_submit(struct lab *lab, struct flight *flight)
{
    lab_job_begin(&flight->job);
    (is_sequential(lab) ? begin_prefill : await_room)(lab, flight);
}

void pairs_on_prefilled(struct lab *lab, struct flight *flight)
{
    if (is_sequential(lab)) {
        lab->ops->on_prefilled(lab->state, flight->job.number, lab->now_us);
        flight->sent_us = lab->now_us;
        await_room(lab, flight);
    } else {
        begin_transfer(lab, flight);
    }
}

/* A prefill engine of SGLang responds only when it has sent the cache. */
void pairs_on_transferred(struct lab *lab, struct flight *flight)
{
    struct sched_request *work = &flight->job.work;
    if (!is_sequential(lab)) {
        lab->ops->on_prefilled(lab->state, flight->job.number, lab->now_us);
    }
    pairs_withdraw(lab, flight);
    work->ready_tokens = work->prompt_tokens;
    work->cached_tokens = flight->pair.prefill.work.cached_tokens;
    lab_engine_enqueue(&lab->engines[flight->engine], &flight->job, lab->now_us);
    run_note_due(lab, flight->engine);
}

void pairs_withdraw(struct lab *lab, struct flight *flight)
{
    struct pair *pair = &flight->pair;
    if (pair->stage == PAIR_PREFILLING) {
        lab_engine_remove(&lab->engines[pair->engine], &pair->prefill, lab->now_us);
        run_note_due(lab, pair->engine);
    } else if (pair->stage == PAIR_AWAITING_ROOM) {
        gv_list_remove(&pair->link);
        receiver_of(lab, flight)->waiting_count -= 1;
    }
    if (pair->has_room) {
        sched_unreserve(decoder_of(lab, flight), &flight->job.work, lab->now_us);
    }
    pair->has_room = false;
    pair->stage = PAIR_NONE;
}
