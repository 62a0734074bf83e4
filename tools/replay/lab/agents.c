/*
 * agents.c - clients that play sessions: a turn follows the one before it after its pause. See
 * clients.h, and struct lab_agents for the three kinds: users, visitors and chats.
 *
 * Each client draws from a generator of its own, so all contenders meet the same sessions however
 * fast they serve them. In a fixed set, each session has a generator of its own instead.
 *
 * A subagent is a further client that plays some prompts of its parent's session. The parent goes
 * on when all that it has called at one place have ended.
 */
#include "clients.h"
#include "vinesim/world/queue.h"
#include <math.h>

#define MEAN_TRIES 8 /* see draw_under_way() */

enum client_kind {
    CLIENT_USER = 0,
    CLIENT_VISITOR,
    CLIENT_CHAT,
    CLIENT_SUBAGENT,
    CLIENT_KIND_COUNT
};

/* A session that is being played. */
struct play {
    struct corpus_prompt *prompts; /* owned: the parent's, and then those of its subagents */
    size_t count;
    size_t uncalled;        /* the first prompt of the next subagent; `count`: there is none */
    uint32_t called_count;  /* subagents that have not ended */
    uint64_t started_at_us; /* when its first request was first sent; LAB_NEVER */
    uint32_t adapter;
    bool is_unstreamed;
    bool is_of_set;
    bool is_starting; /* its next request is its first */
    bool has_begun;   /* a turn was served before any failed */
    bool has_failed;  /* other turns may still be open or queued */
};

struct client {
    struct play play;    /* a subagent uses its parent's instead */
    uint32_t parent;     /* of a subagent; otherwise the client itself */
    size_t next, end;    /* of its own turns, among the session's prompts */
    uint32_t open_count; /* requests */
    uint64_t sent_at_us; /* of the latest */
    bool is_queued;      /* its next turn has a time */
    struct gv_prng prng;
    struct gv_prng traits; /* of its session; apart, so that they change none of its sizes */
    enum client_kind kind;
    uint32_t tenant;
    uint32_t next_free;
    bool is_first; /* it is an arrival that has not sent anything yet */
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
    return gv_prng_below(&client->prng, sessions_parent_count(&agents->drawn));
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
    client->play.is_unstreamed = gv_prng_unit(&client->traits) < load->unstreamed;
    client->play.adapter = draw_adapter(load, &client->traits);
}

/* An engine computes a system prompt anew for each adapter. */
static uint32_t draw_system_prompt(const struct session_shape *shape, struct client *client)
{
    return client->play.adapter * shape->shared_count +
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
    client->play.prompts[0] = *prompt;
    client->play.prompts[0].session = session->name;
    client->play.prompts[0].at_us = own.pause_us;
    client->play.prompts[0].output_tokens = own.output_tokens;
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

/* Go to the parent's turn `first`, behind the subagents that were called before it. */
static void start_at(struct client *client, size_t first)
{
    struct play *play = &client->play;
    client->next = first;
    play->uncalled = client->end;
    while (play->uncalled < play->count && play->prompts[play->uncalled].called_after <= first) {
        play->uncalled += 1;
    }
    play->is_starting = true;
    play->has_begun = play->has_failed = false;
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
    client->play.prompts = gv_mem_resize(GV_MEM_GENERAL, client->play.prompts,
                                         session.count * sizeof *client->play.prompts);
    GV_ASSERT(client->play.prompts != NULL);
    if (agents->repeated != NULL && session.count == 1 && client->kind != CLIENT_CHAT) {
        repeat_prompt(agents, client, &session);
    } else {
        corpus_add_session(agents->corpus, &session, client->play.prompts);
    }
    agents->session_count = client->play.prompts[session.count - 1].session;
    client->play.count = session.count;
    client->play.is_of_set = is_of_set;
    client->play.started_at_us = LAB_NEVER;
    client->end = sessions_parent_count(&agents->drawn);
    start_at(client, first);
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
    client->parent = number;
    client->tenant = tenant_at(agents->load, tenant_point);
    client->is_first = kind == CLIENT_VISITOR || kind == CLIENT_CHAT;
    agents->clients.session_count += kind == CLIENT_USER || kind == CLIENT_VISITOR;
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

static struct play *play_of(const struct agents *agents, const struct client *client)
{
    return &agents->list[client->parent].play;
}

/* Does the client call subagents before its next turn? */
static bool calls(const struct client *client)
{
    const struct play *play = &client->play;
    return client->kind != CLIENT_SUBAGENT && !play->has_failed && play->uncalled < play->count &&
           play->prompts[play->uncalled].called_after == client->next;
}

static bool has_next(const struct agents *agents, const struct client *client)
{
    return client->next < client->end && !play_of(agents, client)->has_failed;
}

static struct lab_turn take(struct lab_clients *clients, uint64_t now_us)
{
    struct agents *agents = (struct agents *)clients;
    struct world_event event;
    uint64_t due_us;
    GV_ASSERT(queue_pop(&agents->turns, LAB_NEVER, &due_us, &event));
    struct client *client = &agents->list[event.node];
    struct play *play = play_of(agents, client);
    const struct corpus_prompt *prompt = &play->prompts[client->next++];
    bool is_stray = prompt->follows && gv_prng_unit(&client->traits) < agents->load->stray_misses;
    play->started_at_us = lab_earlier(play->started_at_us, now_us);
    const struct lab_turn turn = {.prompt = prompt,
                                  .client = event.node,
                                  .tenant = client->tenant,
                                  .adapter = play->adapter,
                                  .waited_us = play->is_starting ? now_us - play->started_at_us : 0,
                                  .is_start = play->is_starting,
                                  .is_chat = client->kind == CLIENT_CHAT,
                                  .is_unstreamed = play->is_unstreamed,
                                  .is_stray = is_stray};
    bool has_arrived = client->is_first;
    client->is_first = play->is_starting = false;
    client->is_queued = false;
    client->sent_at_us = now_us;
    client->open_count += 1;
    agents->open_count += 1;
    if (agents->load->pacing == LAB_PACING_OVERLAP && has_next(agents, client) && !calls(client)) {
        queue_turn(agents, event.node, now_us + prompt[1].at_us + LAB_PAUSE_MIN_US);
    }
    if (has_arrived) {
        add_arrival(agents, client->kind, due_us);
    }
    return turn;
}

static void queue_next(struct agents *agents, uint32_t number, uint64_t now_us)
{
    const struct client *client = &agents->list[number];
    uint64_t pause_us = play_of(agents, client)->prompts[client->next].at_us;
    if (agents->load->pacing != LAB_PACING_PAUSE) {
        pause_us -= lab_earlier(pause_us, now_us - client->sent_at_us);
    }
    /* Without a pause, requests that fail at once would keep the time from passing. */
    queue_turn(agents, number, now_us + pause_us + LAB_PAUSE_MIN_US);
}

static void call_subagent(struct agents *agents, uint32_t parent_number, uint64_t now_us)
{
    uint32_t number = add_client(agents, CLIENT_SUBAGENT, 0);
    struct client *subagent = &agents->list[number];
    struct client *parent = &agents->list[parent_number];
    struct play *play = &parent->play;
    subagent->parent = parent_number;
    subagent->tenant = parent->tenant;
    subagent->sent_at_us = now_us;
    gv_prng_init(&subagent->traits, gv_prng_next(&parent->traits));
    subagent->next = play->uncalled;
    do {
        play->uncalled += 1;
    } while (play->uncalled < play->count && play->prompts[play->uncalled].follows);
    subagent->end = play->uncalled;
    play->called_count += 1;
    queue_next(agents, number, now_us);
}

static void remove_client(struct agents *agents, uint32_t number)
{
    struct client *client = &agents->list[number];
    agents->clients.session_count -= client->kind == CLIENT_USER || client->kind == CLIENT_VISITOR;
    client->next_free = agents->free_client;
    agents->free_client = number;
}

/* The client has played its session as far as it could. False: it has left. */
static bool take_another(struct agents *agents, uint32_t number)
{
    struct client *client = &agents->list[number];
    if (client->play.is_of_set && !client->play.has_begun) {
        /* A router that lets a start time out must not be rid of the session's work. */
        start_at(client, 0);
        return true;
    }
    agents->clients.unended_sessions -= client->play.is_of_set;
    if (client->kind != CLIENT_USER || is_set_taken(agents)) {
        remove_client(agents, number);
        return false;
    }
    begin_session(agents, client, false);
    return true;
}

/* The client has no request open, and none queued. */
static void go_on(struct agents *agents, uint32_t number, uint64_t now_us)
{
    const struct client *client = &agents->list[number];
    if (client->kind == CLIENT_SUBAGENT && !has_next(agents, client)) {
        remove_client(agents, number);
        number = client->parent;
        struct client *parent = &agents->list[number];
        parent->sent_at_us = now_us; /* so that any pacing pauses from here */
        if (--parent->play.called_count > 0) {
            return;
        }
    }
    if (calls(&agents->list[number])) {
        while (calls(&agents->list[number])) {
            call_subagent(agents, number, now_us);
        }
    } else if (has_next(agents, &agents->list[number]) || take_another(agents, number)) {
        queue_next(agents, number, now_us);
    }
}

static enum lab_failure on_answer(struct lab_clients *clients, const struct lab_turn *turn,
                                  uint64_t now_us)
{
    struct agents *agents = (struct agents *)clients;
    struct client *client = &agents->list[turn->client];
    struct play *play = play_of(agents, client);
    enum lab_failure failure = LAB_NO_FAILURE;
    client->open_count -= 1;
    agents->open_count -= 1;
    if (!play->has_failed && turn->is_given_up) {
        play->has_failed = true;
        failure = play->has_begun ? LAB_FAILED_BEGUN : LAB_FAILED_START;
    } else if (!play->has_failed) {
        play->has_begun = true;
        clients->unserved_turns -= play->is_of_set;
    }
    if (client->open_count == 0 && !client->is_queued) {
        go_on(agents, turn->client, now_us);
    }
    return failure;
}

static void free_clients(struct lab_clients *clients)
{
    struct agents *agents = (struct agents *)clients;
    for (size_t i = 0; i < agents->count; i++) {
        gv_mem_free(GV_MEM_GENERAL, agents->list[i].play.prompts);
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
