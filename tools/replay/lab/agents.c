/*
 * agents.c - clients that play sessions: a turn follows the one before it after its pause. See
 * clients.h, and struct lab_agents for the three kinds: users, visitors and chats.
 *
 * Each client draws from a generator of its own, so all contenders meet the same sessions however
 * fast they serve them. In a fixed set, each session has a generator of its own instead.
 */
#include "clients.h"
#include "vinesim/world/queue.h"
#include <math.h>

#define MEAN_TRIES 8 /* see draw_under_way() */

enum client_kind {
    CLIENT_USER = 0,
    CLIENT_VISITOR,
    CLIENT_CHAT,
    CLIENT_KIND_COUNT
};

struct client {
    struct corpus_prompt *prompts; /* owned: of its session */
    size_t count, next;
    uint32_t open_count;    /* requests */
    uint64_t sent_at_us;    /* of the latest */
    bool has_failed;        /* its session, of which overlapping turns may still be open */
    bool has_begun;         /* a turn of its session was served before any failed */
    size_t whole_count;     /* of its session's turns; a failure lowers `count` */
    uint64_t started_at_us; /* when it first sent the session's first request; LAB_NEVER */
    bool is_starting;       /* its next request is the first of its session */
    bool is_queued;         /* its next turn has a time */
    struct gv_prng prng;
    struct gv_prng traits; /* of its session; apart, so that they change none of its sizes */
    uint32_t adapter;
    bool is_unstreamed;
    enum client_kind kind;
    uint32_t tenant;
    uint32_t next_free;
    bool is_first; /* it has not sent anything yet */
};

struct agents {
    struct lab_clients clients;
    const struct lab_agents *load; /* borrowed, as the next */
    struct corpus *corpus;
    struct client *list; /* owned */
    size_t count, capacity;
    uint32_t free_client;
    struct queue turns; /* number: the time, node: the client */
    struct session_list drawn;
    struct gv_prng prngs[CLIENT_KIND_COUNT]; /* of the arrivals */
    uint64_t session_count;
    uint64_t set_seed;              /* of the fixed set */
    uint32_t taken_count;           /* sessions of that set */
    uint32_t open_count;            /* requests */
    struct corpus_prompt *repeated; /* owned: by system prompt and question; NULL: none repeat */
};

static void draw_chat(struct agents *agents)
{
    const struct lab_agents *load = agents->load;
    const struct spread answer = {load->chat_answer_tokens, load->chat_answer_tokens, 0};
    const struct session_source chat = {
        .shape = {.first_tokens = {load->chat_tokens, load->chat_tokens, 0},
                  .answer_tokens = answer,
                  .context_tokens = load->chat_tokens}};
    struct gv_prng unused;
    gv_prng_init(&unused, 0);
    sessions_draw(&chat, &unused, &agents->drawn);
}

/* At a random time a user is more likely in a long session than in a short one. Sampling a few
 * sessions by their lengths comes close to that. Returns the turn that the user has reached. */
static size_t draw_under_way(struct agents *agents, struct client *client)
{
    struct gv_prng chosen = client->prng;
    size_t sum = 0;
    for (uint32_t i = 0; i < MEAN_TRIES; i++) {
        struct gv_prng before = client->prng;
        sessions_draw(&agents->load->source, &client->prng, &agents->drawn);
        sum += agents->drawn.count;
        chosen = gv_prng_below(&client->prng, sum) < agents->drawn.count ? before : chosen;
    }
    sessions_draw(&agents->load->source, &chosen, &agents->drawn);
    return gv_prng_below(&client->prng, agents->drawn.count);
}

static uint32_t draw_adapter(const struct lab_agents *load, struct gv_prng *prng)
{
    uint32_t adapter;
    do {
        adapter = (uint32_t)gv_prng_below(prng, lab_model_count(load));
    } while (load->adapter_skew > 0 && gv_prng_unit(prng) >= pow(adapter + 1, -load->adapter_skew));
    return adapter;
}

static void draw_traits(const struct lab_agents *load, struct client *client)
{
    struct gv_prng copy = client->prng;
    gv_prng_init(&client->traits, gv_prng_next(&copy));
    client->is_unstreamed = gv_prng_unit(&client->traits) < load->unstreamed;
    client->adapter = draw_adapter(load, &client->traits);
}

/* An engine computes a system prompt anew for each adapter. */
static uint32_t draw_system_prompt(const struct session_shape *shape, struct client *client)
{
    return client->adapter * shape->shared_count +
           (uint32_t)gv_prng_below(&client->prng, shape->shared_count);
}

/* A prompt that repeats gets its text when it is first sent. Each request is a session of its own.
 */
static void repeat_prompt(struct agents *agents, struct client *client,
                          const struct corpus_session *session)
{
    uint32_t questions = agents->load->questions;
    uint64_t number =
        (uint64_t)session->shared * questions + gv_prng_below(&client->prng, questions);
    struct corpus_prompt *prompt = &agents->repeated[number];
    const struct corpus_turn own = session->turns[0];
    if (prompt->tokens == 0) {
        /* Its size must not depend on which client comes first. */
        struct gv_prng prng;
        gv_prng_init(&prng, number);
        sessions_draw(&agents->load->source, &prng, &agents->drawn);
        agents->drawn.turns[0].has_answer = false;
        corpus_add_session(agents->corpus,
                           &(struct corpus_session){
                               .turns = agents->drawn.turns, .count = 1, .shared = session->shared},
                           prompt);
    }
    client->prompts[0] = *prompt;
    client->prompts[0].session = session->name;
    client->prompts[0].at_us = own.pause_us;
    client->prompts[0].output_tokens = own.output_tokens;
}

/* Draw session `number` of the fixed set, and leave `prng` to its other properties. */
static void draw_of_set(struct agents *agents, uint32_t number, struct gv_prng *prng)
{
    gv_prng_init(prng, agents->set_seed + number + 1);
    sessions_draw_nth(&agents->load->source, agents->set_seed, number, prng, &agents->drawn);
}

static bool is_set_taken(const struct agents *agents)
{
    return agents->load->sessions > 0 && agents->taken_count == agents->load->sessions;
}

static void begin_session(struct agents *agents, struct client *client, bool is_under_way)
{
    const struct session_source *source = &agents->load->source;
    size_t first = 0;
    bool is_of_set = agents->load->sessions > 0 && client->kind == CLIENT_USER;
    if (is_of_set) {
        draw_of_set(agents, agents->taken_count++, &client->prng);
    }
    draw_traits(agents->load, client);
    if (is_of_set) {
        /* Its traits follow from the session, whichever user has taken it. */
    } else if (client->kind == CLIENT_CHAT) {
        draw_chat(agents);
    } else if (is_under_way) {
        first = draw_under_way(agents, client);
    } else {
        sessions_draw(source, &client->prng, &agents->drawn);
    }
    for (size_t i = 0; agents->load->pacing == LAB_PACING_OVERLAP && i < agents->drawn.count; i++) {
        agents->drawn.turns[i].has_answer = false;
    }
    const struct corpus_session session = {
        .turns = agents->drawn.turns,
        .count = agents->drawn.count,
        .shared =
            client->kind == CLIENT_CHAT ? LAB_NONE : draw_system_prompt(&source->shape, client),
        .name = ++agents->session_count};
    client->prompts =
        gv_mem_resize(GV_MEM_GENERAL, client->prompts, session.count * sizeof *client->prompts);
    GV_ASSERT(client->prompts != NULL);
    if (agents->repeated != NULL && session.count == 1 && client->kind != CLIENT_CHAT) {
        repeat_prompt(agents, client, &session);
    } else {
        corpus_add_session(agents->corpus, &session, client->prompts);
    }
    client->count = client->whole_count = session.count;
    client->next = first;
    client->has_failed = client->has_begun = false;
    client->is_starting = true;
    client->started_at_us = LAB_NEVER;
}

static void queue_turn(struct agents *agents, uint32_t client, uint64_t at_us)
{
    agents->list[client].is_queued = true;
    *queue_push(&agents->turns, at_us) = (struct world_event){.number = at_us, .node = client};
}

/* The tenant whose share of all clients has the point `at`, from 0 to 1. */
static uint32_t tenant_at(const struct lab_agents *load, double at)
{
    double sum = 0;
    for (uint32_t i = 0; i < load->tenant_count; i++) {
        sum += load->tenants[i].users;
    }
    uint32_t tenant = 0;
    for (at *= sum; tenant + 1 < load->tenant_count && at >= load->tenants[tenant].users;
         tenant++) {
        at -= load->tenants[tenant].users;
    }
    return tenant;
}

static uint32_t add_client(struct agents *agents, enum client_kind kind, double tenant_point)
{
    uint32_t number = agents->free_client;
    if (number == LAB_NONE) {
        void *items = agents->list;
        GV_ASSERT(grow_array(&items, &agents->capacity, agents->count + 1, sizeof *agents->list));
        agents->list = items;
        number = (uint32_t)agents->count++;
        agents->list[number] = (struct client){.next_free = LAB_NONE};
    }
    struct client *client = &agents->list[number];
    agents->free_client = client->next_free;
    client->kind = kind;
    client->tenant = tenant_at(agents->load, tenant_point);
    client->is_first = true;
    agents->clients.session_count += kind != CLIENT_CHAT;
    gv_prng_init(&client->prng, gv_prng_next(&agents->prngs[kind]));
    return number;
}

/* Is an arrival of the peak rate left out at this time? */
static bool is_thinned(const struct lab_agents *load, struct gv_prng *prng, uint64_t at_us)
{
    if (load->wave_s == 0) {
        return false;
    }
    double height = pow(sin(acos(-1) * (double)at_us / 1e6 / load->wave_s), 2);
    return gv_prng_unit(prng) >= LAB_WAVE_LOW + (1 - LAB_WAVE_LOW) * height;
}

/* Queue the next arrival of a Poisson process. */
static void add_arrival(struct agents *agents, enum client_kind kind, uint64_t now_us)
{
    double per_s = kind == CLIENT_CHAT ? agents->load->chats_per_s : agents->load->visitors_per_s;
    if (per_s > 0) {
        struct gv_prng *prng = &agents->prngs[kind];
        uint32_t number = add_client(agents, kind, gv_prng_unit(prng));
        begin_session(agents, &agents->list[number], false);
        uint64_t at_us = now_us;
        do {
            at_us += (uint64_t)(-log(1 - gv_prng_unit(prng)) / per_s * 1e6);
        } while (is_thinned(agents->load, prng, at_us));
        queue_turn(agents, number, at_us);
    }
}

static uint64_t due(const struct lab_clients *clients)
{
    const struct agents *agents = (const struct agents *)clients;
    const struct world_event *turn = queue_first(&agents->turns);
    bool is_full = agents->load->concurrency > 0 && agents->open_count == agents->load->concurrency;
    return turn == NULL || is_full ? LAB_NEVER : turn->number;
}

static struct lab_turn take(struct lab_clients *clients, uint64_t now_us)
{
    struct agents *agents = (struct agents *)clients;
    struct world_event event;
    uint64_t due_us;
    GV_ASSERT(queue_pop(&agents->turns, LAB_NEVER, &due_us, &event));
    struct client *client = &agents->list[event.node];
    bool is_stray = client->next > 0 && gv_prng_unit(&client->traits) < agents->load->stray_misses;
    client->started_at_us = lab_earlier(client->started_at_us, now_us);
    const struct lab_turn turn = {.prompt = &client->prompts[client->next++],
                                  .client = event.node,
                                  .tenant = client->tenant,
                                  .adapter = client->adapter,
                                  .waited_us =
                                      client->is_starting ? now_us - client->started_at_us : 0,
                                  .is_start = client->is_starting,
                                  .is_chat = client->kind == CLIENT_CHAT,
                                  .is_unstreamed = client->is_unstreamed,
                                  .is_stray = is_stray};
    bool has_arrived = client->is_first && client->kind != CLIENT_USER;
    client->is_first = client->is_starting = false;
    client->is_queued = false;
    client->sent_at_us = now_us;
    client->open_count += 1;
    agents->open_count += 1;
    if (agents->load->pacing == LAB_PACING_OVERLAP && client->next < client->count) {
        queue_turn(agents, event.node,
                   now_us + client->prompts[client->next].at_us + LAB_PAUSE_MIN_US);
    }
    if (has_arrived) {
        add_arrival(agents, client->kind, due_us);
    }
    return turn;
}

/* The client has no request open, and none queued. */
static void go_on(struct agents *agents, const struct lab_turn *turn, uint64_t now_us)
{
    struct client *client = &agents->list[turn->client];
    bool is_of_set = agents->load->sessions > 0 && client->kind == CLIENT_USER;
    if (is_of_set && client->has_failed && !client->has_begun) {
        /* A router that refuses a start must not be rid of the session's work. */
        client->count = client->whole_count;
        client->next = 0;
        client->has_failed = false;
        client->is_starting = true;
    }
    agents->clients.unended_sessions -= is_of_set && client->next == client->count;
    if (client->next == client->count && (client->kind != CLIENT_USER || is_set_taken(agents))) {
        agents->clients.session_count -= client->kind != CLIENT_CHAT;
        client->next_free = agents->free_client;
        agents->free_client = turn->client;
        return;
    }
    if (client->next == client->count) {
        begin_session(agents, client, false);
    }
    uint64_t pause_us = client->prompts[client->next].at_us;
    if (agents->load->pacing != LAB_PACING_PAUSE) {
        pause_us -= lab_earlier(pause_us, now_us - client->sent_at_us);
    }
    /* Without a pause, requests that fail at once would keep the time from passing. */
    queue_turn(agents, turn->client, now_us + pause_us + LAB_PAUSE_MIN_US);
}

static enum lab_failure on_answer(struct lab_clients *clients, const struct lab_turn *turn,
                                  uint64_t now_us)
{
    struct agents *agents = (struct agents *)clients;
    struct client *client = &agents->list[turn->client];
    bool fails = turn->is_given_up && !client->has_failed;
    client->open_count -= 1;
    enum lab_failure failure = client->has_begun ? LAB_FAILED_BEGUN : LAB_FAILED_START;
    agents->open_count -= 1;
    client->has_begun |= !turn->is_given_up && !client->has_failed;
    if (agents->load->sessions > 0 && client->kind == CLIENT_USER) {
        clients->unserved_turns -= !turn->is_given_up && !client->has_failed;
    }
    if (fails) {
        client->has_failed = true;
        client->count = client->next + client->is_queued;
    }
    if (client->open_count == 0 && !client->is_queued) {
        go_on(agents, turn, now_us);
    }
    return fails ? failure : LAB_NO_FAILURE;
}

static void free_clients(struct lab_clients *clients)
{
    struct agents *agents = (struct agents *)clients;
    for (size_t i = 0; i < agents->count; i++) {
        gv_mem_free(GV_MEM_GENERAL, agents->list[i].prompts);
    }
    queue_deinit(&agents->turns);
    gv_mem_free(GV_MEM_GENERAL, agents->drawn.turns);
    gv_mem_free(GV_MEM_GENERAL, agents->repeated);
    gv_mem_free(GV_MEM_GENERAL, agents->list);
    gv_mem_free(GV_MEM_GENERAL, agents);
}

/* Those who are there from the beginning. In an open loop they stay for one session. */
static void add_users(struct agents *agents)
{
    const struct lab_agents *load = agents->load;
    for (uint32_t i = 0; i < load->users && !is_set_taken(agents); i++) {
        uint32_t number = add_client(agents, CLIENT_USER, (i + 0.5) / load->users);
        struct client *client = &agents->list[number];
        client->kind = load->visitors_per_s > 0 ? CLIENT_VISITOR : CLIENT_USER;
        client->is_first = false;
        begin_session(agents, client, load->begins_under_way);
        uint32_t from_s = load->tenants[client->tenant].begins_at_s;
        double at_s = from_s + gv_prng_unit(&client->prng) * (from_s > 0 ? 1 : load->ramp_s);
        queue_turn(agents, number, (uint64_t)(at_s * 1e6));
    }
}

static void count_set(struct agents *agents)
{
    agents->clients.unended_sessions = agents->load->sessions;
    for (uint32_t i = 0; i < agents->load->sessions; i++) {
        struct gv_prng prng;
        draw_of_set(agents, i, &prng);
        agents->clients.unserved_turns += agents->drawn.count;
    }
}

struct lab_clients *lab_agents_new(const struct lab_options *options, struct corpus *corpus)
{
    struct agents *agents = gv_mem_new(GV_MEM_GENERAL, sizeof *agents);
    if (agents == NULL) {
        return NULL;
    }
    *agents = (struct agents){
        .clients = {.due = due, .take = take, .on_answer = on_answer, .free_clients = free_clients},
        .set_seed = options->trace.seed * (LAB_USERS_MAX + 1),
        .load = &options->agents,
        .corpus = corpus,
        .free_client = LAB_NONE};
    for (uint64_t kind = 0; kind < CLIENT_KIND_COUNT; kind++) {
        gv_prng_init(&agents->prngs[kind], options->trace.seed + ((kind + 1) << 56));
    }
    if (agents->load->questions > 0) {
        size_t count = (size_t)agents->load->questions * agents->load->source.shape.shared_count *
                       lab_model_count(agents->load);
        agents->repeated = gv_mem_new(GV_MEM_GENERAL, count * sizeof *agents->repeated);
        GV_ASSERT(agents->repeated != NULL);
    }
    count_set(agents);
    add_users(agents);
    add_arrival(agents, CLIENT_VISITOR, 0);
    add_arrival(agents, CLIENT_CHAT, 0);
    return &agents->clients;
}
