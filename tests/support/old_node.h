/*
 * old_node.h - which messages with records the releases 0.1.0 to 0.4.0 take. For any other, they
 * close the session.
 *
 * These are the checks of src/gossip/codec.c in 0.4.0. Earlier releases make a part of them, with
 * the same limits. The numbers stand here, so that they do not follow a change of today's limits.
 */
#ifndef GV_TESTS_SUPPORT_OLD_NODE_H
#define GV_TESTS_SUPPORT_OLD_NODE_H

#include "grapevine/base/text.h"

#include <legacy.pb-c.h>
#include <node_records.pb-c.h>
#include <string.h>

static inline bool gv_old_text_fits(const char *text, size_t least, size_t most)
{
    return strlen(text) >= least && strlen(text) <= most;
}

static inline bool gv_old_label_fits(const char *text, size_t least, size_t most)
{
    return gv_old_text_fits(text, least, most) && gv_text_is_clean(gv_slice_text(text));
}

static inline bool gv_old_name_fits(const char *name)
{
    return gv_old_label_fits(name, 1, 63) && strchr(name, ' ') == NULL;
}

static inline bool gv_old_workers_fit(Legacy__Worker *const *list, size_t count)
{
    bool fit = true;
    for (size_t i = 0; fit && i < count; i++) {
        const Legacy__Worker *worker = list[i];
        fit = gv_old_text_fits(worker->url, 1, 511) && gv_old_name_fits(worker->origin) &&
              gv_old_text_fits(worker->runtime, 0, 15) &&
              gv_old_text_fits(worker->labels, 0, 511) && worker->pool <= 255 &&
              worker->n_models <= 16 && worker->n_more_models <= 1008;
        for (size_t j = 0; fit && j < worker->n_models; j++) {
            fit = gv_old_text_fits(worker->models[j], 1, 255);
        }
        for (size_t j = 0; fit && j < worker->n_more_models; j++) {
            fit = gv_old_text_fits(worker->more_models[j], 1, 255);
        }
    }
    return fit;
}

static inline bool gv_old_settings_fit(const Legacy__Settings *list)
{
    bool fit = list->n_settings <= 64;
    for (size_t i = 0; fit && i < list->n_settings; i++) {
        const Legacy__Setting *setting = list->settings[i];
        fit = gv_old_label_fits(setting->name, 1, 63) &&
              gv_old_label_fits(setting->value, 0, 255) && gv_old_name_fits(setting->origin);
    }
    return fit;
}

static inline bool gv_old_list_fits(ProtobufCBinaryData bytes)
{
    Mesh__WorkerList *list = mesh__worker_list__unpack(NULL, bytes.len, bytes.data);
    bool fits = list != NULL && list->n_hashes <= 16384 && list->n_descriptions == list->n_hashes;
    for (size_t i = 1; fits && i < list->n_hashes; i++) {
        fits = list->hashes[i - 1] <= list->hashes[i];
    }
    mesh__worker_list__free_unpacked(list, NULL);
    return fits;
}

static inline bool gv_old_notice_fits(const Legacy__QueueNotice *notice)
{
    return gv_old_text_fits(notice->key, 1, 279) && notice->sent_ms <= UINT64_MAX / 4 &&
           notice->n_waiting == 4 && notice->n_flows <= 64 &&
           notice->n_services == notice->n_flows && notice->n_release_ages_ms == notice->n_flows &&
           notice->n_places <= 64 && notice->n_place_ages_ms == notice->n_places;
}

static inline bool gv_old_state_fits(const Legacy__NodeState *state)
{
    bool fits = (state->node[0] == '\0' || gv_old_name_fits(state->node)) &&
                state->n_loads <= 512 && state->n_healths <= 512 &&
                state->sequence <= UINT64_MAX / 4 &&
                (state->list.len == 0 || gv_old_list_fits(state->list)) &&
                (state->notice == NULL || gv_old_notice_fits(state->notice));
    for (size_t i = 0; fits && i < state->n_loads; i++) {
        fits = gv_old_text_fits(state->loads[i]->worker, 1, 511);
    }
    for (size_t i = 0; fits && i < state->n_healths; i++) {
        const Legacy__Health *health = state->healths[i];
        fits = gv_old_text_fits(health->worker, 1, 511) &&
               gv_old_text_fits(health->reason, 0, 255) && health->state <= 255;
    }
    return fits;
}

/** Does the session stay open? Of other messages, only the number of the body is looked at. */
static inline bool gv_old_node_accepts(struct gv_slice bytes)
{
    Legacy__Message *message = legacy__message__unpack(NULL, bytes.len, bytes.data);
    bool fits = message != NULL && bytes.len <= (size_t)256 * 1024;
    if (fits && message->body_case == LEGACY__MESSAGE__BODY_WORKERS) {
        const Legacy__Workers *list = message->workers;
        fits = list->n_workers + list->n_rules <= 16384 &&
               gv_old_workers_fit(list->workers, list->n_workers) &&
               gv_old_workers_fit(list->rules, list->n_rules);
    } else if (fits && message->body_case == LEGACY__MESSAGE__BODY_SETTINGS) {
        fits = gv_old_settings_fit(message->settings);
    } else if (fits && message->body_case == LEGACY__MESSAGE__BODY_NODE_STATE) {
        fits = gv_old_state_fits(message->node_state);
    } else if (fits && message->body_case != LEGACY__MESSAGE__BODY_DIGEST) {
        fits = message->base.n_unknown_fields > 0 && message->base.unknown_fields[0].tag < 20;
    }
    legacy__message__free_unpacked(message, NULL);
    return fits;
}

#endif
