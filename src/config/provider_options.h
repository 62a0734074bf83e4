/*
 * provider_options.h - what check_providers.c and provider_dialects.c share. Mistakes are reported
 * to `loading`.
 */
#ifndef GV_CONFIG_PROVIDER_OPTIONS_H
#define GV_CONFIG_PROVIDER_OPTIONS_H

#include "config/config_internal.h"
#include "grapevine/routing/workers/providers.h"

/** The provider that `*text` names before `mark`. `*text` is advanced behind the mark. NULL: an
 * error was reported. */
struct gv_provider *gv_config_take_provider(struct gv_loading *loading, const char *flag,
                                            const char **text, char mark);

/** Read one item of --provider-api, --provider-kind, --provider-drop-field or
 * --provider-rename-field. */
void gv_config_add_provider_api(struct gv_loading *loading, const char *item);
void gv_config_add_provider_kind(struct gv_loading *loading, const char *item);
void gv_config_add_provider_drop(struct gv_loading *loading, const char *item);
void gv_config_add_provider_rename(struct gv_loading *loading, const char *item);

/** Read one item of --provider-header, once the providers have their keys and APIs. */
void gv_config_add_provider_header(struct gv_loading *loading, const char *item);

#endif
