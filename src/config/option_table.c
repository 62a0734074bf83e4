/*
 * option_table.c - makes the table of options from the rows in include/grapevine/config/options/.
 */
#include "grapevine/config/option.h"

#include "config/config_internal.h"
#include "grapevine/routing/admission/queues.h"

#include <stddef.h>

#define DAY_S  86400.0
#define WEEK_S 604800.0
#define GIB    1073741824.0
#define MANY   1000000.0

#define OPTION(flag, kind, in, member, text, from, to, ...)                                        \
    {.name = (flag),                                                                               \
     .type = GV_OPTION_##kind,                                                                     \
     .group = GV_OPTION_##in,                                                                      \
     .offset = offsetof(struct gv_config, member),                                                 \
     .default_text = (text),                                                                       \
     .least = (from),                                                                              \
     .most = (to),                                                                                 \
     .help = __VA_ARGS__},

static const struct gv_option table[] = {
#include "grapevine/config/options/all.def"
};

#define TABLE_COUNT (sizeof table / sizeof table[0])
static_assert(TABLE_COUNT <= GV_OPTION_MAX, "the loader keeps an array of this size");

const struct gv_option *gv_option_table(size_t *count)
{
    *count = TABLE_COUNT;
    return table;
}
