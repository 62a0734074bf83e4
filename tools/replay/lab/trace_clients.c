/*
 * trace_clients.c - sends the prompts of a corpus at their times, or after the answers that they
 * follow. See clients.h.
 */
#include "clients.h"
#include "vinesim/world/queue.h"

struct trace_clients {
    struct lab_clients clients;
    const struct corpus *corpus; /* borrowed */
    uint64_t closes_at_us;       /* no request is sent from then on */
    size_t next_arrival;         /* the next prompt that does not follow an answer */
    struct queue turns; /* next turns whose time is known; number: the time, node: the prompt */
};

/* Skip prompts that follow an answer: on_answer() queues them. */
static void find_arrival(struct trace_clients *own)
{
    while (own->next_arrival < own->corpus->prompt_count &&
           own->corpus->prompts[own->next_arrival].follows) {
        own->next_arrival += 1;
    }
}

static uint64_t arrival_at_us(const struct trace_clients *own)
{
    return own->next_arrival < own->corpus->prompt_count
               ? own->corpus->prompts[own->next_arrival].at_us
               : LAB_NEVER;
}

static uint64_t due(const struct lab_clients *clients)
{
    const struct trace_clients *own = (const struct trace_clients *)clients;
    const struct world_event *turn = queue_first(&own->turns);
    uint64_t at_us = arrival_at_us(own);
    at_us = turn != NULL && turn->number < at_us ? turn->number : at_us;
    return at_us < own->closes_at_us ? at_us : LAB_NEVER;
}

static struct lab_turn take(struct lab_clients *clients, uint64_t now_us)
{
    struct trace_clients *own = (struct trace_clients *)clients;
    struct world_event turn = {.node = (uint32_t)own->next_arrival};
    if (due(clients) < arrival_at_us(own)) {
        GV_ASSERT(queue_pop(&own->turns, LAB_NEVER, &now_us, &turn));
    } else {
        own->next_arrival += 1;
        find_arrival(own);
    }
    return (struct lab_turn){.prompt = &own->corpus->prompts[turn.node], .client = turn.node};
}

static enum lab_failure on_answer(struct lab_clients *clients, const struct lab_turn *turn,
                                  uint64_t now_us)
{
    struct trace_clients *own = (struct trace_clients *)clients;
    uint32_t next = turn->client + 1;
    if (next < own->corpus->prompt_count && own->corpus->prompts[next].follows) {
        uint64_t at_us = now_us + own->corpus->prompts[next].at_us;
        *queue_push(&own->turns, at_us) = (struct world_event){.number = at_us, .node = next};
    }
    return LAB_NO_FAILURE;
}

static void free_clients(struct lab_clients *clients)
{
    struct trace_clients *own = (struct trace_clients *)clients;
    queue_deinit(&own->turns);
    gv_mem_free(GV_MEM_GENERAL, own);
}

struct lab_clients *lab_trace_clients_new(const struct corpus *corpus, uint64_t closes_at_us)
{
    struct trace_clients *own = gv_mem_new(GV_MEM_GENERAL, sizeof *own);
    if (own == NULL) {
        return NULL;
    }
    *own = (struct trace_clients){
        .clients = {.due = due, .take = take, .on_answer = on_answer, .free_clients = free_clients},
        .corpus = corpus,
        .closes_at_us = closes_at_us};
    find_arrival(own);
    return &own->clients;
}
