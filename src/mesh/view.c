/*
 * view.c - the view of the cluster that other threads may read.
 *
 * The mesh thread fills a picture that no other thread can see and then makes it the current one. A
 * picture does not change after that. A reader takes a reference, copies what it needs and gives
 * the reference back. So the lock is only held to exchange a pointer or to change a count, never
 * while members or sessions are copied or sorted.
 *
 *     spare --fill, publish--> current --replaced--> spare     when no reader has a reference
 *                                        \---------> freed     by its last reader
 */
#include "grapevine/mesh/view.h"
#include "mesh/member_urls.h"
#include "mesh/mesh_internal.h"

#include <stdlib.h>
#include <string.h>

struct gv_view_picture {
    uint32_t references;      /* guarded by the lock; the view itself has one on `current` */
    struct gv_mesh_view view; /* its arrays are owned */
    uint32_t member_room;
    uint32_t session_room;
    uint32_t failure_room;
    struct gv_mesh_setting settings[GV_SETTINGS_MAX];
    uint32_t setting_count;
};

static struct gv_view_picture *picture_new(void)
{
    struct gv_view_picture *picture = gv_mem_new(GV_MEM_GENERAL, sizeof *picture);
    if (picture != NULL) {
        picture->references = 1;
    }
    return picture;
}

static void picture_free(struct gv_view_picture *picture)
{
    if (picture != NULL) {
        gv_mesh_view_deinit(&picture->view);
        gv_mem_free(GV_MEM_GENERAL, picture);
    }
}

/* ---- the mesh thread fills a picture -----------------------------------------------------------
 */

/* Make room for `count` elements. Without memory the array stays as it is and shows fewer. */
static void *grow(void *old, uint32_t *room, uint32_t count, size_t size)
{
    if (count <= *room) {
        return old;
    }
    uint32_t wanted = count + count / 2 + 8;
    void *grown = gv_mem_resize(GV_MEM_GENERAL, old, wanted * size);
    if (grown == NULL) {
        return old;
    }
    *room = wanted;
    return grown;
}

static void fill_members(const struct gv_mesh *mesh, struct gv_view_picture *picture)
{
    struct gv_mesh_view *view = &picture->view;
    uint32_t count = gv_gossip_members(mesh->gossip, view->members, picture->member_room);
    if (count >= picture->member_room) { /* there may be more */
        view->members =
            grow(view->members, &picture->member_room, count + 64, sizeof view->members[0]);
        count = gv_gossip_members(mesh->gossip, view->members, picture->member_room);
    }
    view->member_count = count < picture->member_room ? count : picture->member_room;
    view->incarnation = mesh->incarnation;
    memset(view->status_count, 0, sizeof view->status_count);
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct gv_member *member = &view->members[i];
        if (member->status < GV_MEMBER_STATUS_COUNT) {
            view->status_count[member->status] += 1;
        }
        if (strcmp(member->name, mesh->node) == 0) {
            view->incarnation = member->incarnation;
        }
    }
    gv_member_urls_separate(mesh->options.config, mesh->http_url, &mesh->advertised, view->members,
                            view->member_count);
}

static int compare_peers(const void *a, const void *b)
{
    const struct gv_mesh_session *left = a;
    const struct gv_mesh_session *right = b;
    return strcmp(left->peer, right->peer);
}

static void fill_settings(const struct gv_mesh *mesh, struct gv_view_picture *picture)
{
    const struct gv_shared_record *record;
    picture->setting_count = 0;
    for (struct gv_slice name = {0};
         (record = gv_gossip_next_shared(mesh->gossip, GV_KIND_SETTING, name)) != NULL;
         name = record->key) {
        if (!record->deleted) {
            struct gv_mesh_setting *setting = &picture->settings[picture->setting_count++];
            (void)gv_slice_copy_text(record->key, setting->name, sizeof setting->name);
            (void)gv_slice_copy_text(gv_slice_text(record->setting->value), setting->value,
                                     sizeof setting->value);
            (void)gv_slice_copy_text(record->origin, setting->origin, sizeof setting->origin);
            setting->version_ms = record->version_ms;
        }
    }
}

static void fill_sessions(const struct gv_mesh *mesh, struct gv_view_picture *picture)
{
    struct gv_mesh_view *view = &picture->view;
    if (mesh->links == NULL) {
        return;
    }
    uint32_t count = gv_links_describe(mesh->links, view->sessions, picture->session_room);
    if (count > picture->session_room) {
        view->sessions =
            grow(view->sessions, &picture->session_room, count, sizeof view->sessions[0]);
        count = gv_links_describe(mesh->links, view->sessions, picture->session_room);
    }
    view->session_count = count < picture->session_room ? count : picture->session_room;
    if (view->session_count > 1) {
        qsort(view->sessions, view->session_count, sizeof view->sessions[0], compare_peers);
    }
}

static void fill_failures(const struct gv_mesh *mesh, struct gv_view_picture *picture)
{
    struct gv_mesh_view *view = &picture->view;
    if (mesh->links == NULL) {
        return;
    }
    view->failures = grow(view->failures, &picture->failure_room,
                          gv_links_failures(mesh->links, NULL, 0), sizeof view->failures[0]);
    uint32_t count = gv_links_failures(mesh->links, view->failures, picture->failure_room);
    view->failure_count = count < picture->failure_room ? count : picture->failure_room;
}

/* What is constant from the start on. */
static void fill_identity(const struct gv_mesh *mesh, struct gv_mesh_view *view)
{
    view->boot_id = mesh->boot_id;
    view->encrypted = mesh->options.keyring != NULL;
    view->enabled = mesh->enabled;
    gv_slice_copy_text(gv_slice_text(mesh->node), view->node, sizeof view->node);
    gv_slice_copy_text(gv_slice_text(mesh->options.config->cluster_id), view->cluster_id,
                       sizeof view->cluster_id);
}

static void fill(const struct gv_mesh *mesh, struct gv_view_picture *picture)
{
    struct gv_mesh_view *view = &picture->view;
    fill_identity(mesh, view);
    fill_members(mesh, picture);
    fill_sessions(mesh, picture);
    fill_failures(mesh, picture);
    fill_settings(mesh, picture);
    gv_gossip_digest(mesh->gossip, view->digest);
    view->gossip = *gv_gossip_counters(mesh->gossip);
    view->mesh = mesh->counters;
    memcpy(view->alarms, mesh->alarms.on, sizeof view->alarms);
    view->clock_is_right =
        mesh->clock_correction_ms == 0 &&
        (view->status_count[GV_MEMBER_ALIVE] <= 1 || gv_gossip_clock_is_right(mesh->gossip));
    view->bound = mesh->bound;
    view->advertised = mesh->advertised;
    view->synced = mesh->synced;
    view->ready = mesh->announcement.announced.ready;
    view->leaving = mesh->announcement.announced.leaving;
}

/* Make `fresh` the current picture. Returns the one before it, or NULL when a reader still has
 * it. */
static struct gv_view_picture *publish(struct gv_view *view, struct gv_view_picture *fresh)
{
    gv_mutex_lock(&view->lock);
    struct gv_view_picture *replaced = view->current;
    view->current = fresh;
    replaced->references -= 1;
    bool is_unread = replaced->references == 0;
    gv_mutex_unlock(&view->lock);
    return is_unread ? replaced : NULL;
}

void gv_view_refresh(struct gv_mesh *mesh)
{
    struct gv_view *view = &mesh->view;
    struct gv_view_picture *fresh = view->spare != NULL ? view->spare : picture_new();
    if (fresh == NULL) {
        return; /* the last picture stays, and mesh->dirty asks for another try */
    }
    mesh->dirty = false;
    mesh->counters.publish_dropped = gv_lost_operations_count(&mesh->commands.lost);
    fresh->references = 1;
    fill(mesh, fresh);
    view->spare = publish(view, fresh);
}

const struct gv_mesh_view *gv_view_last(const struct gv_mesh *mesh)
{
    return &mesh->view.current->view;
}

enum gv_err gv_view_open(struct gv_mesh *mesh)
{
    struct gv_view *view = &mesh->view;
    gv_mutex_init(&view->lock);
    view->current = picture_new();
    if (view->current == NULL) {
        return GV_ENOMEM;
    }
    fill_identity(mesh, &view->current->view);
    return GV_OK;
}

void gv_view_free(struct gv_mesh *mesh)
{
    struct gv_view *view = &mesh->view;
    picture_free(view->current);
    picture_free(view->spare);
    view->current = NULL;
    view->spare = NULL;
    gv_mutex_deinit(&view->lock);
}

/* ---- any thread reads --------------------------------------------------------------------------
 */

static struct gv_view_picture *acquire(struct gv_view *view)
{
    gv_mutex_lock(&view->lock);
    struct gv_view_picture *picture = view->current;
    picture->references += 1;
    gv_mutex_unlock(&view->lock);
    return picture;
}

static void release(struct gv_view *view, struct gv_view_picture *picture)
{
    gv_mutex_lock(&view->lock);
    picture->references -= 1;
    bool is_last = picture->references == 0;
    gv_mutex_unlock(&view->lock);
    if (is_last) {
        picture_free(picture);
    }
}

static enum gv_err copy_array(void **to, const void *from, size_t count, size_t size)
{
    *to = NULL;
    if (count == 0) {
        return GV_OK;
    }
    *to = gv_mem_new(GV_MEM_GENERAL, count * size);
    if (*to == NULL) {
        return GV_ENOMEM;
    }
    memcpy(*to, from, count * size);
    return GV_OK;
}

/* Rendezvous hashing: the chosen node keeps `what` until it dies, whoever else comes or goes. */
bool gv_mesh_is_chosen(struct gv_mesh *mesh, struct gv_slice what)
{
    static const uint64_t secret[2] = {0, 0}; /* the same on every node */
    uint64_t seed[2] = {gv_siphash(secret, what), 0};
    uint64_t own = gv_siphash(seed, gv_slice_text(mesh->node));
    struct gv_view_picture *picture = acquire(&mesh->view);
    bool is_chosen = true;
    for (uint32_t i = 0; i < picture->view.member_count && is_chosen; i++) {
        const struct gv_member *member = &picture->view.members[i];
        bool is_alive = member->status == GV_MEMBER_ALIVE || member->status == GV_MEMBER_SUSPECT;
        is_chosen = !is_alive || gv_siphash(seed, gv_slice_text(member->name)) <= own;
    }
    release(&mesh->view, picture);
    return is_chosen;
}

enum gv_err gv_mesh_view_get(struct gv_mesh *mesh, struct gv_mesh_view *view)
{
    struct gv_view_picture *picture = acquire(&mesh->view);
    const struct gv_mesh_view *from = &picture->view;
    void *members = NULL;
    void *sessions = NULL;
    void *failures = NULL;
    enum gv_err err =
        copy_array(&members, from->members, from->member_count, sizeof from->members[0]);
    if (err == GV_OK) {
        err = copy_array(&sessions, from->sessions, from->session_count, sizeof from->sessions[0]);
    }
    if (err == GV_OK) {
        err = copy_array(&failures, from->failures, from->failure_count, sizeof from->failures[0]);
    }
    if (err == GV_OK) {
        *view = *from;
        view->members = members;
        view->sessions = sessions;
        view->failures = failures;
    } else {
        gv_mem_free(GV_MEM_GENERAL, sessions);
        gv_mem_free(GV_MEM_GENERAL, members);
    }
    release(&mesh->view, picture);
    return err;
}

void gv_mesh_view_deinit(struct gv_mesh_view *view)
{
    gv_mem_free(GV_MEM_GENERAL, view->members);
    gv_mem_free(GV_MEM_GENERAL, view->sessions);
    gv_mem_free(GV_MEM_GENERAL, view->failures);
    view->members = NULL;
    view->sessions = NULL;
    view->failures = NULL;
    view->member_count = 0;
    view->session_count = 0;
    view->failure_count = 0;
}

bool gv_mesh_is_synced(struct gv_mesh *mesh)
{
    gv_mutex_lock(&mesh->view.lock);
    bool synced = mesh->view.current->view.synced;
    gv_mutex_unlock(&mesh->view.lock);
    return synced;
}

void gv_view_note_estimates(struct gv_mesh *mesh)
{
    gv_mutex_lock(&mesh->view.lock);
    mesh->view.estimated_version = mesh->estimator.registry_version;
    gv_mutex_unlock(&mesh->view.lock);
}

uint64_t gv_mesh_estimated_version(struct gv_mesh *mesh)
{
    gv_mutex_lock(&mesh->view.lock);
    uint64_t version = mesh->view.estimated_version;
    gv_mutex_unlock(&mesh->view.lock);
    return version;
}

void gv_view_note_loopback_workers(struct gv_mesh *mesh, bool are_under_way)
{
    gv_mutex_lock(&mesh->view.lock);
    mesh->view.has_worker_under_way = are_under_way;
    gv_mutex_unlock(&mesh->view.lock);
}

bool gv_mesh_has_loopback_worker_under_way(struct gv_mesh *mesh)
{
    gv_mutex_lock(&mesh->view.lock);
    bool has_one = mesh->view.has_worker_under_way;
    gv_mutex_unlock(&mesh->view.lock);
    return has_one;
}

uint64_t gv_mesh_boot_id(const struct gv_mesh *mesh)
{
    return mesh->boot_id;
}

uint32_t gv_mesh_settings(struct gv_mesh *mesh, struct gv_mesh_setting settings[GV_SETTINGS_MAX])
{
    struct gv_view_picture *picture = acquire(&mesh->view);
    uint32_t count = picture->setting_count;
    memcpy(settings, picture->settings, count * sizeof settings[0]);
    release(&mesh->view, picture);
    return count;
}
