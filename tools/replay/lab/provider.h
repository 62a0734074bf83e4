/*
 * provider.h - a paid API in virtual time, and what is measured of the sessions that go there.
 *
 * The provider has no queue and no limit. It caches a prefix for five minutes after its last use,
 * as the large providers do at the least. One thread.
 */
#ifndef REPLAY_LAB_PROVIDER_H
#define REPLAY_LAB_PROVIDER_H

#include "lab.h"

struct lab_provider {
    struct gv_map segments; /* segment of the corpus -> what is cached of it, owned */
    struct gv_map sessions; /* name -> where its turns went, owned */
};

struct lab_provider_answer {
    uint64_t cached_tokens;
    uint64_t first_us, last_us; /* from the request to these tokens */
};

void lab_provider_init(struct lab_provider *provider);
void lab_provider_deinit(struct lab_provider *provider);

/** Serve a prompt of `corpus`. It and the next abort without memory. */
struct lab_provider_answer lab_provider_serve(struct lab_provider *provider,
                                              const struct corpus *corpus,
                                              const struct corpus_prompt *prompt, uint64_t now_us);

/** A turn of `session` is sent to the provider (`is_away`) or to an engine. Count the session's
 * moves between the two in `result`. */
void lab_provider_follow(struct lab_provider *provider, uint64_t session, bool is_away,
                         struct lab_overflow_result *result);

#endif
