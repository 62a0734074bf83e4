/* abort_log.c - see abort_log.h. */
#include "grapevine/proxy/abort_log.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"

#include <stdatomic.h>

struct entry {
    struct gv_abort_scope scope; /* points into `text` */
    uint8_t text[];
};

struct gv_abort_log {
    struct gv_mutex lock;
    _Atomic uint64_t count;                          /* grows under the lock */
    struct entry *entries[GV_ABORT_LOG_ENTRIES_MAX]; /* owned; a ring */
};

enum gv_err gv_abort_log_new(struct gv_abort_log **log)
{
    struct gv_abort_log *made = gv_mem_new(GV_MEM_GENERAL, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    gv_mutex_init(&made->lock);
    *log = made;
    return GV_OK;
}

void gv_abort_log_free(struct gv_abort_log *log)
{
    if (log == NULL) {
        return;
    }
    for (size_t i = 0; i < GV_ABORT_LOG_ENTRIES_MAX; i++) {
        gv_mem_free(GV_MEM_GENERAL, log->entries[i]);
    }
    gv_mutex_deinit(&log->lock);
    gv_mem_free(GV_MEM_GENERAL, log);
}

static struct gv_slice copy_to(uint8_t **end, struct gv_slice text)
{
    uint8_t *to = *end;
    *end += text.len;
    if (text.len > 0) {
        memcpy(to, text.data, text.len);
    }
    return gv_slice_of(to, text.len);
}

enum gv_err gv_abort_log_add(struct gv_abort_log *log, struct gv_abort_scope scope)
{
    struct entry *entry =
        gv_mem_new(GV_MEM_GENERAL, sizeof *entry + scope.rid.len + scope.models.len +
                                       scope.ids.len + scope.path.len);
    if (entry == NULL) {
        return GV_ENOMEM;
    }
    uint8_t *end = entry->text;
    entry->scope.rid = copy_to(&end, scope.rid);
    entry->scope.models = copy_to(&end, scope.models);
    entry->scope.ids = copy_to(&end, scope.ids);
    entry->scope.path = copy_to(&end, scope.path);
    gv_mutex_lock(&log->lock);
    struct entry **place = &log->entries[log->count % GV_ABORT_LOG_ENTRIES_MAX];
    gv_mem_free(GV_MEM_GENERAL, *place);
    *place = entry;
    log->count += 1;
    gv_mutex_unlock(&log->lock);
    return GV_OK;
}

uint64_t gv_abort_log_count(const struct gv_abort_log *log)
{
    return log != NULL ? log->count : 0;
}

bool gv_abort_log_find(struct gv_abort_log *log, uint64_t *read_count, gv_abort_log_fn matches,
                       void *owner)
{
    bool is_found = false;
    gv_mutex_lock(&log->lock);
    uint64_t count = log->count;
    uint64_t oldest = count > GV_ABORT_LOG_ENTRIES_MAX ? count - GV_ABORT_LOG_ENTRIES_MAX : 0;
    for (uint64_t i = *read_count > oldest ? *read_count : oldest; i < count && !is_found; i++) {
        is_found = matches(owner, &log->entries[i % GV_ABORT_LOG_ENTRIES_MAX]->scope);
    }
    gv_mutex_unlock(&log->lock);
    *read_count = count;
    return is_found;
}
