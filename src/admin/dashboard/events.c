/* events.c - see events.h. */
#include "admin/dashboard/events.h"

void gv_events_init(struct gv_events *events)
{
    *events = (struct gv_events){};
    gv_report_memory_init(&events->memory);
    events->index = gv_report_keep(&events->memory, json_object());
}

void gv_events_deinit(struct gv_events *events)
{
    gv_report_memory_deinit(&events->memory);
}

static struct gv_condition *find(const struct gv_events *events, const char *subject)
{
    const json_t *place = json_object_get(events->index, subject);
    return place != nullptr ? &events->conditions.items[json_integer_value(place)] : nullptr;
}

static void copy_text(struct gv_events *events, const char **text)
{
    *text = *text != nullptr ? gv_report_string(&events->memory, *text) : nullptr;
}

static void put(struct gv_events *events, struct gv_condition condition)
{
    const char **const texts[] = {&condition.subject, &condition.kind, &condition.level,
                                  &condition.text,    &condition.end,  &condition.cause};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        copy_text(events, texts[i]);
    }
    struct gv_condition *known = find(events, condition.subject);
    if (known != nullptr) {
        *known = condition;
        return;
    }
    size_t place = events->conditions.count;
    GV_REPORT_APPEND(&events->memory, &events->conditions, &condition);
    if (events->conditions.count > place) {
        json_object_set_new_nocheck(events->index, condition.subject,
                                    json_integer((json_int_t)place));
    }
}

static bool has_entry(const struct gv_events *events, uint64_t number)
{
    return number > 0 && number + GV_EVENTS_MAX > events->entry_count;
}

/* An entry takes in further events only until one of another kind comes, which keeps the order of
 * the events of each subject. */
static void add_event(struct gv_events *events, struct gv_condition *condition, bool is_end,
                      uint64_t now_ms)
{
    struct gv_event_entry *last = &events->entries[events->entry_count % GV_EVENTS_MAX];
    if (events->entry_count > 0 && strcmp(last->kind, condition->kind) == 0 &&
        last->is_end == is_end && now_ms <= last->at_ms + GV_EVENTS_LIKE_MS) {
        last->event.count += 1;
        return;
    }
    condition->entry_number = ++events->entry_count;
    events->entries[events->entry_count % GV_EVENTS_MAX] =
        (struct gv_event_entry){.kind = condition->kind,
                                .is_end = is_end,
                                .at_ms = now_ms,
                                .event = {.level = is_end ? "over" : condition->level,
                                          .count = 1,
                                          .text = is_end ? condition->end : condition->text}};
}

static bool is_event(const struct gv_condition *condition)
{
    return condition != nullptr && condition->level != nullptr;
}

/* `before` is the subject's condition at the last step, or NULL. */
static void follow(struct gv_events *events, struct gv_condition *condition,
                   const struct gv_condition *before, uint64_t now_ms)
{
    condition->at_ms = before != nullptr ? before->at_ms : now_ms;
    if (is_event(condition) && (before == nullptr || strcmp(before->kind, condition->kind) != 0)) {
        add_event(events, condition, false, now_ms);
    } else if (before != nullptr && has_entry(events, before->entry_number)) {
        condition->entry_number = before->entry_number;
        if (condition->cause != nullptr && !gv_text_is(before->cause, condition->cause)) {
            events->entries[before->entry_number % GV_EVENTS_MAX].event.text = condition->text;
        }
    }
}

void gv_events_step(struct gv_events *events, const struct gv_condition_list *conditions,
                    uint64_t now_ms)
{
    struct gv_events before = *events;
    gv_report_memory_init(&events->memory);
    events->conditions = (struct gv_condition_list){};
    events->index = gv_report_keep(&events->memory, json_object());
    GV_EACH (condition, *conditions) {
        struct gv_condition seen = *condition;
        seen.seen_at_ms = now_ms;
        put(events, seen);
    }
    GV_EACH (condition, before.conditions) {
        const struct gv_condition *present = find(events, condition->subject);
        if (present == nullptr && now_ms < condition->seen_at_ms + condition->linger_ms) {
            put(events, *condition);
        } else if (is_event(condition) && !is_event(present)) {
            add_event(events, condition, true, now_ms);
        }
    }
    GV_EACH (condition, events->conditions) {
        follow(events, condition, find(&before, condition->subject), now_ms);
    }
    for (size_t i = 0; i < GV_EVENTS_MAX; i++) {
        copy_text(events, &events->entries[i].kind);
        copy_text(events, &events->entries[i].event.level);
        copy_text(events, &events->entries[i].event.text);
    }
    gv_events_deinit(&before);
}

int64_t gv_events_age_ms(const struct gv_events *events, const char *subject, uint64_t now_ms)
{
    const struct gv_condition *condition = find(events, subject);
    return condition != nullptr ? (int64_t)(now_ms - condition->at_ms) : -1;
}

struct gv_report_event_list gv_events_report(struct gv_report_memory *memory,
                                             const struct gv_events *events, uint64_t now_ms)
{
    struct gv_report_event_list list = {};
    for (uint64_t number = events->entry_count; has_entry(events, number); number--) {
        const struct gv_event_entry *entry = &events->entries[number % GV_EVENTS_MAX];
        struct gv_report_event event = entry->event;
        event.age_ms = now_ms - entry->at_ms;
        GV_REPORT_APPEND(memory, &list, &event);
    }
    return list;
}
