/*
 * commands.c - calls from any thread, carried out on the mesh thread.
 *
 * A call copies its arguments to a command and posts it to the inbox of the mesh thread. The data
 * loops publish operations this way, so posting takes no lock but that of the inbox, which the mesh
 * thread holds to take one command and never while it works. The inbox and the backlog have limits:
 * a command that passes one is refused, and an operation is counted as lost (lost_operations.h).
 *
 * While there are few commands, each wakes the mesh thread. When there are many, it handles them in
 * rounds, so that their effects leave in one write for each peer.
 */
#include "grapevine/routing/health/not_now.h"
#include "mesh/mesh_internal.h"
#include "mesh/sync/provider_sync.h"
#include "mesh/sync/rank_workers.h"
#include "mesh/sync/rule_sync.h"

#include <string.h>

#define INBOX_MAX     65536 /* commands that wait */
#define BACKLOG_BYTES ((size_t)64 * 1024 * 1024)
#define MANY_COMMANDS 2 /* in one round */

enum command_kind {
    COMMAND_OPERATION = 0,
    COMMAND_PUT,
    COMMAND_DELETE,
    COMMAND_SPLIT,
    COMMAND_LIST,
    COMMAND_UNLIST,
    COMMAND_PUBLISH_LIST,
    COMMAND_ACTION,
    COMMAND_WORKER_KEY,
    COMMAND_RATE_LIMITER,
    COMMAND_PROVIDERS,
    COMMAND_HEALTH,
    COMMAND_DIGEST,
    COMMAND_SETTING,
    COMMAND_RULES,
    COMMAND_FORGET,
    COMMAND_COMPARE,
    COMMAND_WAKE
};

/* Each kind is a struct of its own that begins with this one, so that no command is larger than
 * what it holds. */
struct command {
    enum command_kind kind;
    size_t bytes; /* reserved in the backlog */
};

struct operation_command {
    struct command head;
    struct gv_operation operation;
    uint64_t fingerprints[];
};

struct worker_command {
    struct command head;
    enum gv_worker_action action; /* of ACTION */
    struct gv_now accepted;       /* of ACTION: when it was posted */
    /* Whole for PUT and LIST; else only the URL, or the key and who gets it. */
    struct gv_worker worker;
    const char *models[]; /* the names of its models, followed by their texts */
};

struct split_command {
    struct command head;
    struct gv_rank_numbers ranks;
    char url[GV_WORKER_URL_MAX];
};

struct list_command {
    struct command head;
    uint32_t silent_sources;
};

struct rate_limiter_command {
    struct command head;
    struct gv_rate_limiter *rate_limiter;
};

struct providers_command {
    struct command head;
    struct gv_providers *providers;
};

struct health_command {
    struct command head;
    char url[GV_WORKER_URL_MAX];
    char reason[96];
    enum gv_worker_state state;
};

struct setting_command {
    struct command head;
    char name[GV_SETTING_NAME_MAX];
    char value[GV_SETTING_VALUE_MAX];
    bool is_unset;
};

struct forget_command {
    struct command head;
    char name[GV_NODE_NAME_MAX];
};

static void *write_command(struct gv_mesh *mesh, enum command_kind kind, size_t size)
{
    if (!gv_backlog_reserve(&mesh->commands.backlog, size)) {
        return NULL;
    }
    struct command *command = gv_mem_new(GV_MEM_GOSSIP, size);
    if (command == NULL) {
        gv_backlog_release(&mesh->commands.backlog, size);
        return NULL;
    }
    command->kind = kind;
    command->bytes = size;
    return command;
}

static void free_command(struct gv_mesh *mesh, struct command *command)
{
    gv_backlog_release(&mesh->commands.backlog, command->bytes);
    gv_mem_free(GV_MEM_GOSSIP, command);
}

/* The command is moved, or freed when it is refused. */
static enum gv_err post(struct gv_mesh *mesh, void *command)
{
    enum gv_err err = gv_inbox_post(mesh->commands.inbox, command);
    if (err != GV_OK) {
        free_command(mesh, command);
    }
    return err;
}

/* ---- any thread --------------------------------------------------------------------------------
 */

void gv_mesh_publish(struct gv_mesh *mesh, const struct gv_operation *operation)
{
    if (!mesh->enabled) {
        return;
    }
    struct operation_command *command =
        write_command(mesh, COMMAND_OPERATION,
                      sizeof *command + operation->count * sizeof operation->fingerprints[0]);
    if (command == NULL) {
        gv_lost_operations_add(&mesh->commands.lost, operation->stamp);
        return;
    }
    command->operation = *operation;
    command->operation.fingerprints = command->fingerprints;
    if (operation->count > 0) {
        memcpy(command->fingerprints, operation->fingerprints,
               operation->count * sizeof operation->fingerprints[0]);
    }
    if (post(mesh, command) != GV_OK) {
        gv_lost_operations_add(&mesh->commands.lost, operation->stamp);
    }
}

static enum gv_err post_worker(struct gv_mesh *mesh, enum command_kind kind,
                               const struct gv_worker *worker)
{
    if (worker->url[0] == '\0' || worker->pool >= GV_POOL_COUNT ||
        worker->model_count > GV_WORKER_MODELS_MAX) {
        return GV_EINVAL;
    }
    size_t bytes = gv_worker_models_bytes(worker);
    if (bytes - worker->model_count * sizeof(char *) > GV_WORKER_MODELS_BYTES_MAX) {
        return GV_EINVAL; /* the record would not fit into a message */
    }
    struct worker_command *command = write_command(mesh, kind, sizeof *command + bytes);
    if (command == NULL) {
        return GV_EFULL;
    }
    gv_worker_copy(&command->worker, command->models, worker);
    return post(mesh, command);
}

enum gv_err gv_mesh_put_worker(struct gv_mesh *mesh, const struct gv_worker *worker)
{
    return post_worker(mesh, COMMAND_PUT, worker);
}

enum gv_err gv_mesh_list_worker(struct gv_mesh *mesh, const struct gv_worker *worker)
{
    return post_worker(mesh, COMMAND_LIST, worker);
}

static enum gv_err post_url(struct gv_mesh *mesh, enum command_kind kind, const char *url,
                            enum gv_worker_action action)
{
    struct gv_slice text = gv_slice_text(url);
    if (text.len == 0 || text.len >= GV_WORKER_URL_MAX) {
        return GV_EINVAL;
    }
    struct worker_command *command = write_command(mesh, kind, sizeof *command);
    if (command == NULL) {
        return GV_EFULL;
    }
    command->action = action;
    command->accepted = gv_mesh_now();
    gv_slice_copy_text(text, command->worker.url, sizeof command->worker.url);
    return post(mesh, command);
}

enum gv_err gv_mesh_delete_worker(struct gv_mesh *mesh, const char *url)
{
    return post_url(mesh, COMMAND_DELETE, url, GV_ACTION_REMOVE);
}

enum gv_err gv_mesh_split_worker(struct gv_mesh *mesh, const char *url,
                                 struct gv_rank_numbers ranks)
{
    struct split_command *command = write_command(mesh, COMMAND_SPLIT, sizeof *command);
    if (command == NULL) {
        return GV_EFULL;
    }
    command->ranks = ranks;
    gv_slice_copy_text(gv_slice_text(url), command->url, sizeof command->url);
    return post(mesh, command);
}

enum gv_err gv_mesh_unlist_worker(struct gv_mesh *mesh, const char *url)
{
    return post_url(mesh, COMMAND_UNLIST, url, GV_ACTION_REMOVE);
}

enum gv_err gv_mesh_publish_list(struct gv_mesh *mesh, uint32_t silent_sources)
{
    struct list_command *command = write_command(mesh, COMMAND_PUBLISH_LIST, sizeof *command);
    if (command == NULL) {
        return GV_EFULL;
    }
    command->silent_sources = silent_sources;
    return post(mesh, command);
}

enum gv_err gv_mesh_act_on_worker(struct gv_mesh *mesh, const char *url,
                                  enum gv_worker_action action)
{
    return post_url(mesh, COMMAND_ACTION, url, action);
}

enum gv_err gv_mesh_set_worker_key(struct gv_mesh *mesh, const char *key, bool is_for_added)
{
    struct worker_command *command = write_command(mesh, COMMAND_WORKER_KEY, sizeof *command);
    if (command == NULL) {
        return GV_EFULL;
    }
    command->worker.node_key = key;
    command->worker.by_operator = is_for_added;
    return post(mesh, command);
}

enum gv_err gv_mesh_set_rate_limiter(struct gv_mesh *mesh, struct gv_rate_limiter *rate_limiter)
{
    struct rate_limiter_command *command =
        write_command(mesh, COMMAND_RATE_LIMITER, sizeof *command);
    if (command == NULL) {
        return GV_EFULL;
    }
    command->rate_limiter = rate_limiter;
    return post(mesh, command);
}

enum gv_err gv_mesh_set_providers(struct gv_mesh *mesh, struct gv_providers *providers)
{
    struct providers_command *command = write_command(mesh, COMMAND_PROVIDERS, sizeof *command);
    if (command == NULL) {
        return GV_EFULL;
    }
    command->providers = providers;
    return post(mesh, command);
}

void gv_mesh_set_health(struct gv_mesh *mesh, const char *url, enum gv_worker_state state,
                        const char *reason)
{
    struct gv_slice text = gv_slice_text(url);
    if (text.len == 0 || text.len >= GV_WORKER_URL_MAX) {
        return;
    }
    struct health_command *command = write_command(mesh, COMMAND_HEALTH, sizeof *command);
    if (command == NULL) {
        return;
    }
    gv_slice_copy_text(text, command->url, sizeof command->url);
    gv_slice_copy_text(gv_slice_text(reason == NULL ? "" : reason), command->reason,
                       sizeof command->reason);
    command->state = state;
    (void)post(mesh, command);
}

void gv_mesh_publish_digest(struct gv_mesh *mesh, const char *url)
{
    (void)post_url(mesh, COMMAND_DIGEST, url, GV_ACTION_REMOVE);
}

enum gv_err gv_mesh_put_setting(struct gv_mesh *mesh, const char *name, const char *value)
{
    struct gv_slice given = gv_slice_text(value == NULL ? "" : value);
    if (name[0] == '\0' || strlen(name) >= GV_SETTING_NAME_MAX ||
        given.len >= GV_SETTING_VALUE_MAX) {
        return GV_EINVAL;
    }
    struct setting_command *command = write_command(mesh, COMMAND_SETTING, sizeof *command);
    if (command == NULL) {
        return GV_EFULL;
    }
    gv_slice_copy_text(gv_slice_text(name), command->name, sizeof command->name);
    gv_slice_copy_text(given, command->value, sizeof command->value);
    command->is_unset = value == NULL;
    return post(mesh, command);
}

enum gv_err gv_commands_post_rules(struct gv_mesh *mesh)
{
    struct command *command = write_command(mesh, COMMAND_RULES, sizeof *command);
    return command == NULL ? GV_EFULL : post(mesh, command);
}

enum gv_err gv_mesh_forget_member(struct gv_mesh *mesh, const char *name)
{
    struct forget_command *command = write_command(mesh, COMMAND_FORGET, sizeof *command);
    if (command == NULL) {
        return GV_EFULL;
    }
    gv_slice_copy_text(gv_slice_text(name), command->name, sizeof command->name);
    return post(mesh, command);
}

void gv_mesh_compare(struct gv_mesh *mesh)
{
    struct command *command =
        mesh->enabled ? write_command(mesh, COMMAND_COMPARE, sizeof *command) : NULL;
    if (command != NULL) {
        (void)post(mesh, command);
    }
}

/* A command without content: it only makes the mesh thread apply the node state at once. */
void gv_commands_wake(struct gv_mesh *mesh)
{
    struct command *command = write_command(mesh, COMMAND_WAKE, sizeof *command);
    if (command != NULL) {
        (void)post(mesh, command);
    }
}

/* ---- the mesh thread ---------------------------------------------------------------------------
 */

static void set_health(struct gv_mesh *mesh, const struct health_command *command)
{
    struct gv_now now = gv_mesh_now();
    Mesh__Health health = MESH__HEALTH__INIT;
    health.state = (Mesh__WorkerState)command->state;
    health.since_ms = now.wall_ms;
    health.reason = gv_record_text(command->reason);
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(command->url));
    if (worker != NULL) {
        struct gv_order order = gv_not_now_order(mesh->options.load, worker->index);
        health.ordered_at_ms = order.at_ms;
        health.halts = order.halts;
        health.queue_limit = gv_not_now_shown_limit(mesh->options.load, worker->index, now.now_ms);
    }
    gv_registry_release(mesh->options.registry, view);
    struct gv_node_record record = {
        .kind = GV_KIND_HEALTH, .key = gv_slice_text(command->url), .health = &health};
    gv_gossip_put_own(mesh->gossip, &record, now);
}

/* `head` is the first member of the struct of its kind. */
static void handle(struct gv_mesh *mesh, const struct command *head)
{
    const void *command = head;
    switch (head->kind) {
    case COMMAND_OPERATION:
        gv_publish_operation(mesh, &((const struct operation_command *)command)->operation);
        break;
    case COMMAND_PUT:
        gv_worker_records_put(mesh, &((const struct worker_command *)command)->worker);
        break;
    case COMMAND_DELETE:
        gv_worker_records_delete(mesh, ((const struct worker_command *)command)->worker.url,
                                 GV_DELETION_PLAIN);
        break;
    case COMMAND_SPLIT: {
        const struct split_command *split = command;
        gv_rank_workers_split(mesh, split->url, split->ranks);
        break;
    }
    case COMMAND_LIST:
        gv_loopback_workers_list(mesh, &((const struct worker_command *)command)->worker);
        break;
    case COMMAND_UNLIST:
        gv_loopback_workers_unlist(mesh, ((const struct worker_command *)command)->worker.url);
        break;
    case COMMAND_PUBLISH_LIST:
        gv_listed_workers_publish(mesh, ((const struct list_command *)command)->silent_sources);
        break;
    case COMMAND_ACTION: {
        const struct worker_command *about = command;
        gv_worker_actions_do(mesh, about->worker.url, about->action, about->accepted);
        break;
    }
    case COMMAND_WORKER_KEY:
        gv_worker_records_set_key(mesh, ((const struct worker_command *)command)->worker.node_key,
                                  ((const struct worker_command *)command)->worker.by_operator);
        break;
    case COMMAND_PROVIDERS:
        gv_provider_sync_set(mesh, ((const struct providers_command *)command)->providers);
        break;
    case COMMAND_RATE_LIMITER:
        gv_tenant_limit_sync_replace(mesh,
                                     ((const struct rate_limiter_command *)command)->rate_limiter);
        break;
    case COMMAND_HEALTH:
        set_health(mesh, command);
        break;
    case COMMAND_DIGEST:
        gv_engine_digests_publish(mesh, ((const struct worker_command *)command)->worker.url);
        break;
    case COMMAND_SETTING: {
        const struct setting_command *setting = command;
        gv_apply_put_setting(mesh, setting->name, setting->is_unset ? NULL : setting->value);
        break;
    }
    case COMMAND_RULES:
        gv_model_rules_serve(mesh);
        break;
    case COMMAND_FORGET: {
        const struct forget_command *forget = command;
        if (gv_gossip_forget_member(mesh->gossip, forget->name, gv_mesh_now()) == GV_EREFUSED) {
            /* Event: A node that an operator wanted to forget is alive again, and stays a
             * member. */
            gv_log(GV_LOG_WARN, "member.kept", GV_STR("member", forget->name),
                   GV_STR("why", "it came back before it could be forgotten"));
        }
        break;
    }
    case COMMAND_COMPARE:
        gv_gossip_compare(mesh->gossip, gv_mesh_now());
        break;
    case COMMAND_WAKE:
        gv_announcement_apply(mesh);
        break;
    }
}

static void on_command(void *owner, void *message)
{
    struct gv_mesh *mesh = owner;
    struct command *command = message;
    mesh->commands.handled_count += 1;
    if (!mesh->closing) {
        handle(mesh, command);
    }
    if (!mesh->closing && !mesh->commands.is_batching) {
        /* An operation comes with a routing decision, which has changed a load, too. */
        if (command->kind == COMMAND_OPERATION &&
            gv_mesh_now().now_ms - mesh->own_loads.compared_at_ms >= GV_MESH_BUSY_MS) {
            gv_own_loads_publish(mesh);
        }
        gv_mesh_settle(mesh);
    }
    free_command(mesh, command);
}

void gv_commands_handle_all(struct gv_mesh *mesh)
{
    mesh->commands.is_batching = true;
    gv_inbox_take_in(mesh->commands.inbox);
    mesh->commands.is_batching = false;
}

bool gv_commands_poll(struct gv_mesh *mesh)
{
    struct gv_commands *commands = &mesh->commands;
    bool are_many = commands->handled_count >= MANY_COMMANDS;
    commands->handled_count = 0;
    if (are_many != commands->is_polling) {
        commands->is_polling = are_many;
        gv_inbox_attend(commands->inbox, are_many);
    }
    return are_many;
}

enum gv_err gv_commands_open(struct gv_mesh *mesh)
{
    struct gv_commands *commands = &mesh->commands;
    gv_backlog_init(&commands->backlog, BACKLOG_BYTES);
    gv_lost_operations_init(&commands->lost);
    return gv_inbox_open(mesh->loop, INBOX_MAX, on_command, mesh, &commands->inbox);
}

void gv_commands_close(struct gv_mesh *mesh)
{
    gv_inbox_close(mesh->commands.inbox);
    mesh->commands.inbox = NULL;
}
