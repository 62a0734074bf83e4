/* identify.c - the rules by which a request continues a session; see sessions.h. */
#include "routing/sessions/turn_table.h"

struct search {
    struct gv_turn_table *sessions; /* locked; all pointers are borrowed */
    const struct gv_session_query *query;
    const struct gv_plan_leg *leg; /* the one whose fingerprints are tried */
    uint32_t position;             /* of the request */
    bool has_waited;               /* no earlier turn was known when the request was read */
    /* What a rule has found: */
    struct gv_turn earlier; /* the turn that the request continues */
    struct gv_turn latest;  /* of the same session */
    enum gv_turn_fate fate; /* of `earlier` */
    enum gv_session_link link;
    bool is_next_turn; /* the request has only one response more than `earlier` */
};

typedef bool rule_fn(struct search *search);

/* ---- lookups ---- */

/* Returns the record from which `*turn` was copied, or NULL. */
static const struct gv_turn_record *read_turn(const struct gv_turn_table *sessions,
                                              enum gv_turn_index index, uint32_t first,
                                              uint32_t second, struct gv_turn *turn)
{
    const struct gv_turn_record *record =
        first != 0 ? gv_turn_table_find(sessions, index, gv_turn_key(index, first, second)) : NULL;
    if (record != NULL) {
        *turn = record->turn;
    }
    return record;
}

static void find_latest(struct search *search)
{
    search->latest = search->earlier;
    (void)read_turn(search->sessions, GV_BY_ID, search->earlier.id, 0, &search->latest);
}

static bool find(struct search *search, enum gv_turn_index index, uint32_t first, uint32_t second)
{
    const struct gv_turn_record *record =
        read_turn(search->sessions, index, first, second, &search->earlier);
    if (record == NULL) {
        return false;
    }
    search->fate = record->fate;
    find_latest(search);
    return true;
}

static bool find_end(struct search *search, uint32_t end, uint32_t bytes)
{
    const struct gv_session_sender *sender = &search->query->sender;
    return end != 0 &&
           ((sender->name != 0 &&
             find(search, GV_BY_OWN_END, end ^ sender->tenant, sender->name)) ||
            find(search, GV_BY_END, end ^ sender->tenant, gv_turn_blocks(search->sessions, bytes)));
}

static uint32_t own_end(const struct search *search)
{
    return search->leg->outline.end ^ search->query->sender.tenant;
}

static bool has_other_name(const struct search *search)
{
    uint32_t name = search->query->sender.name;
    return name != 0 && search->earlier.name != 0 && search->earlier.name != name;
}

/* Is the earlier turn a first prompt that another request has continued? */
static bool is_shared_prefix(const struct search *search)
{
    const struct gv_session_sender *sender = &search->query->sender;
    bool is_own = sender->is_header && sender->name == search->latest.name &&
                  search->leg->outline.history_bytes > 0;
    return search->earlier.number == 0 && search->latest.number > 0 && !is_own;
}

/* Many conversations have one message in common. So a message counts only if its session still
 * waits for the next turn, or if this request is another try of that turn. */
static bool is_awaited(const struct search *search)
{
    bool is_retry = search->position != 0 && search->latest.position == search->position;
    return (search->earlier.end == search->latest.end || is_retry) && !has_other_name(search) &&
           !is_shared_prefix(search);
}

/* ---- the rules ---- */

static bool repeats_prompt(struct search *search)
{
    search->link = GV_LINK_REPEATS;
    return find_end(search, search->leg->outline.end, search->query->text_bytes) &&
           !has_other_name(search);
}

static bool extends_history(struct search *search)
{
    const struct gv_outline *outline = &search->leg->outline;
    search->link = GV_LINK_EXTENDS;
    search->is_next_turn = find_end(search, outline->history_end, outline->history_bytes);
    return search->is_next_turn;
}

/* The start or the opening may have changed, but not both. The questions of a few-shot dialog may
 * all end alike, so an ending that the request has twice counts only with one more response. */
static bool keeps_last_message(struct search *search)
{
    const struct gv_outline *outline = &search->leg->outline;
    search->link = GV_LINK_EDITS;
    if (outline->previous == 0 ||
        !find(search, GV_BY_LAST, outline->previous ^ search->query->sender.tenant, 0)) {
        return false;
    }
    const struct gv_turn *earlier = &search->earlier;
    bool is_bare = earlier->position == 0 && (earlier->flags & GV_TURN_OVERFLOW) != 0;
    bool is_alike = earlier->position == search->position || is_bare ||
                    (earlier->number > 0 && earlier->digests == outline->digests);
    return is_awaited(search) && (earlier->position + 1 == search->position ||
                                  (is_alike && outline->previous != outline->last));
}

/* Few-shot dialogs with different numbers of examples look like this too. So a dialog that has not
 * been continued yet counts only if a long text has moved from its last message to the new one. */
static bool keeps_opening(struct search *search)
{
    uint32_t history_bytes = search->leg->outline.history_bytes;
    search->link = GV_LINK_EDITS;
    if (history_bytes == 0 || search->position == 0 ||
        !find(search, GV_BY_POSITION, search->position - 1, 0)) {
        return false;
    }
    uint32_t moved = gv_turn_blocks(search->sessions, history_bytes) + GV_OUTLINE_LONG_BLOCKS;
    return is_awaited(search) &&
           (search->earlier.number > 0 ||
            (search->earlier.blocks >= moved &&
             gv_turn_blocks(search->sessions, search->query->text_bytes) >= moved));
}

static uint32_t read_lengths(const struct search *search, enum gv_turn_index index, uint32_t blocks,
                             uint32_t *lengths)
{
    uint64_t fingerprint = blocks > 0 ? search->leg->chain[blocks - 1] : 0;
    return gv_turn_table_lengths(search->sessions, gv_turn_key(index, fingerprint, 0), lengths);
}

/* Does the prompt extend an earlier one of `bytes`? Without the text, only whole blocks can be
 * compared. Another question may differ within the last one, so a whole block must follow it. */
static bool find_tail(struct search *search, uint32_t bytes)
{
    uint32_t blocks = gv_turn_blocks(search->sessions, bytes);
    return blocks > 1 && blocks + 1 < search->leg->count &&
           find(search, GV_BY_TAIL, (uint32_t)search->leg->chain[blocks - 2],
                search->query->sender.tenant);
}

/* Find the longest earlier prompt that this one extends, of those that end behind an anchor. */
static bool find_end_behind(struct search *search, uint32_t anchored)
{
    const struct gv_session_query *query = search->query;
    uint32_t lengths[(1 + GV_ANCHOR_BLOCKS) * GV_SESSION_ENDS_MAX];
    uint32_t ends[sizeof lengths / sizeof *lengths];
    uint32_t count = read_lengths(search, GV_BY_ANCHOR, anchored, lengths);
    if (count == 0) {
        return false;
    }
    for (uint32_t at = anchored; at < anchored + GV_ANCHOR_BLOCKS && at < search->leg->count;
         at++) {
        count += read_lengths(search, GV_BY_BLOCK, at, lengths + count);
    }
    gv_mutex_unlock(&search->sessions->lock); /* other threads need not wait for the hashing */
    for (uint32_t i = 0; i < count; i++) {
        bool grows = (uint64_t)lengths[i] + GV_SESSION_GROWTH_BYTES_MIN <= query->text_bytes;
        lengths[i] = grows ? lengths[i] : 0;
        ends[i] = lengths[i] > 0 && query->end_at != NULL
                      ? query->end_at(query->owner, search->leg, lengths[i])
                      : 0;
    }
    gv_mutex_lock(&search->sessions->lock);
    uint32_t found = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (lengths[i] > found && (query->end_at != NULL ? find_end(search, ends[i], lengths[i])
                                                         : find_tail(search, lengths[i]))) {
            found = lengths[i];
        }
    }
    return found > 0;
}

/* The last block of an earlier prompt is a partial one, whose fingerprint is not in this chain. So
 * the table says at which lengths to compute one. No turn ends within the system prompt. */
static bool extends_prompt(struct search *search)
{
    search->link = GV_LINK_EXTENDS;
    uint32_t first = search->leg->outline.ends[GV_SECTION_SYSTEM] / search->sessions->block_bytes /
                     GV_ANCHOR_BLOCKS;
    for (uint32_t i = (search->leg->count + GV_ANCHOR_BLOCKS - 1) / GV_ANCHOR_BLOCKS;
         i-- > first;) {
        if (find_end_behind(search, i * GV_ANCHOR_BLOCKS)) {
            return !is_shared_prefix(search);
        }
    }
    return false;
}

/* A name may also stand for a user with many single questions. So only a history that has grown
 * can be replaced. Subagents and side questions have other tools or another system prompt. */
static bool keeps_name(struct search *search)
{
    if (!find(search, GV_BY_NAME, search->query->sender.name, search->leg->outline.digests)) {
        return false;
    }
    const struct gv_turn *latest = &search->latest;
    bool is_next = search->query->sender.is_header && search->leg->outline.history_bytes > 0 &&
                   (search->position - latest->position) % GV_OUTLINE_POSITIONS == 1;
    search->earlier = *latest;
    search->fate = GV_FATE_OPEN;
    search->link = is_next ? GV_LINK_EDITS : GV_LINK_REPLACES;
    return is_next || (latest->number > 0 && (latest->flags & GV_TURN_REPLACES) == 0);
}

/* The tenant of such a turn is not known, so each tenant derives an id of its own from it. */
static bool extends_bare_history(struct search *search)
{
    const struct gv_outline *outline = &search->leg->outline;
    const struct gv_session_sender *sender = &search->query->sender;
    if (!find(search, GV_BY_BARE_END, (uint32_t)outline->history_fingerprint,
              gv_turn_blocks(search->sessions, outline->history_bytes))) {
        return false;
    }
    search->link = GV_LINK_EXTENDS;
    search->earlier.id = gv_turn_first_id(outline->history_end ^ sender->tenant, sender->name);
    find_latest(search);
    return !is_shared_prefix(search);
}

static bool holds(struct search *search, rule_fn *rule)
{
    for (uint32_t i = 0; i < search->query->leg_count; i++) {
        search->leg = search->query->legs[i];
        if (rule(search)) {
            return true;
        }
    }
    return false;
}

/* The turn before came without a note. An older turn may still tell the session's id. */
static void recover_id(struct search *search)
{
    struct search older = *search;
    if (holds(&older, extends_prompt) && !has_other_name(&older)) {
        search->latest.id = older.latest.id;
        search->latest.number = gv_turn_saturate((uint64_t)older.latest.number + 1);
        search->earlier = search->latest;
    }
}

static bool find_earlier_turn(struct search *search)
{
    bool has_history = search->leg->outline.history_bytes > 0;
    if (holds(search, repeats_prompt) || (has_history && holds(search, extends_history))) {
        return true;
    }
    if (has_history && holds(search, extends_bare_history)) {
        recover_id(search);
        return true;
    }
    return (has_history && (holds(search, keeps_last_message) || holds(search, keeps_opening))) ||
           holds(search, extends_prompt) || holds(search, keeps_name);
}

static bool has_recent_turn(const struct search *search, uint32_t name, uint32_t least_number)
{
    struct gv_turn turn;
    return read_turn(search->sessions, GV_BY_TASK, name, 0, &turn) != NULL &&
           turn.number >= least_number &&
           search->query->stamp <= (uint64_t)turn.stamp + GV_SESSION_TASK_S;
}

/* A subagent exists only once its parent has had a response. But a single turn under the request's
 * own header begins no task: an agent may ask for a title before it sends the task itself. */
static bool continues_task(struct search *search)
{
    const struct gv_session_sender *sender = &search->query->sender;
    return has_recent_turn(search, sender->parent, 0) || has_recent_turn(search, sender->name, 1);
}

static bool holds_in_table(struct search *search, rule_fn *rule)
{
    if (search->sessions == NULL) {
        return false;
    }
    gv_mutex_lock(&search->sessions->lock);
    bool is_found = rule(search);
    gv_mutex_unlock(&search->sessions->lock);
    return is_found;
}

/* ---- the result ---- */

static bool replaces_opening(const struct search *search)
{
    uint32_t before = search->earlier.position;
    return search->link == GV_LINK_REPLACES || (search->link != GV_LINK_EXTENDS && before != 0 &&
                                                search->position - before >= GV_OUTLINE_POSITIONS);
}

/* The number of the turn that `turn` has continued. */
static int32_t parent_of(const struct gv_turn *turn)
{
    return turn->number - 1 - turn->branch;
}

/* Has the session gone on along another branch than that of the earlier turn? It has not if the
 * latest turn is that turn's child or sibling, or an older one that was sent late. */
static bool is_left_behind(const struct search *search)
{
    int32_t parent = parent_of(&search->latest);
    return parent > parent_of(&search->earlier) && parent != search->earlier.number;
}

/* A client that does not await responses has its turns sent in any order, which looks like forks. A
 * turn shows that its client is such a one if it has arrived before the one that it continues was
 * sent. The session's later turns inherit that. */
static bool overlaps(const struct search *search)
{
    return search->has_waited || search->earlier.branch == GV_TURN_UNORDERED ||
           search->latest.branch == GV_TURN_UNORDERED;
}

/* Returns whether the request belongs to the session of the earlier turn, and then sets `*branch`.
 * `number` is the one that it would have there. */
static bool choose_branch(const struct search *search, uint32_t number, uint8_t *branch)
{
    const struct gv_turn *earlier = &search->earlier;
    if (search->link == GV_LINK_REPEATS) {
        uint32_t since = (uint32_t)((int32_t)number - 1 - parent_of(earlier));
        *branch = (uint8_t)(since < GV_TURN_UNORDERED ? since : earlier->branch);
        return true;
    }
    bool is_shared = is_shared_prefix(search) && !search->has_waited;
    if (is_shared || (search->latest.number > 0 && has_other_name(search))) {
        return false;
    }
    if (overlaps(search)) {
        *branch = GV_TURN_UNORDERED;
        return true;
    }
    if (search->fate == GV_FATE_OUTRUN) {
        return false;
    }
    if (is_left_behind(search)) {
        /* A prompt that was edited far from its end still extends one of its older turns. */
        return !search->is_next_turn && search->fate == GV_FATE_CONTINUED;
    }
    /* A history that has gone on since was not replaced: the other request only had its name. */
    if ((earlier->flags & GV_TURN_REPLACES) != 0 && search->latest.end != earlier->end &&
        parent_of(&search->latest) == parent_of(earlier)) {
        return false;
    }
    uint32_t since = number - 1 - earlier->number;
    *branch = (uint8_t)(since < GV_TURN_UNORDERED ? since : 0);
    return since < GV_TURN_UNORDERED;
}

static void continue_session(const struct search *search, struct gv_session *session)
{
    bool is_repeat = search->link == GV_LINK_REPEATS;
    uint32_t step = is_repeat ? 0 : 1;
    uint32_t own = search->earlier.number;
    uint32_t highest = search->latest.number > own ? search->latest.number : own;
    bool is_same = choose_branch(search, highest + step, &session->branch);
    const struct gv_turn *turn = is_same ? &search->latest : &search->earlier;
    session->id = is_same ? turn->id : session->id;
    session->turns = (is_same ? highest : own) + step;
    session->is_begun = session->turns > 0;
    session->worker = turn->worker;
    session->stamp = turn->stamp;
    session->turns_here = turn->turns_here < session->turns ? turn->turns_here : session->turns;
    session->digests = turn->digests;
    session->blocks = turn->blocks;
    session->key = turn->key;
    session->link = search->link;
    session->has_overflowed = (turn->flags & GV_TURN_OVERFLOW) != 0;
    session->is_compacted =
        (search->earlier.flags & GV_TURN_COMPACTED) != 0 || replaces_opening(search);
    /* A compaction may have removed what was rejected. */
    session->rejections |=
        (uint8_t)(replaces_opening(search) ? 0 : turn->flags / GV_TURN_REJECTIONS);
    session->is_in_step = is_same && !is_repeat && turn->name == session->sender.name &&
                          (search->position == 0 || search->position == turn->position + 1);
}

/* A first prompt whose session has gone on begins another one. Otherwise it adds no turn. But if it
 * has responses, it is a history whose earlier turns are not known, and its model has it cached. */
static void repeat_first_turn(const struct search *search, struct gv_session *session)
{
    const struct gv_turn *turn = &search->earlier;
    if (search->latest.number > 0) {
        session->id = gv_turn_first_id(turn->id, session->id);
        return;
    }
    session->id = turn->id;
    session->rejections = turn->flags / GV_TURN_REJECTIONS;
    if (search->leg->outline.history_bytes > 0) {
        session->link = GV_LINK_REPEATS;
        session->stamp = turn->stamp;
        session->blocks = turn->blocks;
        session->key = turn->key;
        session->has_overflowed = (turn->flags & GV_TURN_OVERFLOW) != 0;
    }
}

struct gv_session gv_sessions_identify(struct gv_turn_table *sessions,
                                       const struct gv_session_query *query)
{
    struct search search = {.sessions = sessions,
                            .query = query,
                            .leg = query->legs[0],
                            .position =
                                gv_turn_position(&query->legs[0]->outline, query->sender.tenant)};
    struct gv_session session = {.id = gv_turn_first_id(own_end(&search), query->sender.name),
                                 .sender = query->sender};
    bool is_found = holds_in_table(&search, find_earlier_turn);
    session.is_repeat = is_found && search.link == GV_LINK_REPEATS;
    if (is_found && (search.link != GV_LINK_REPEATS || search.earlier.number > 0)) {
        continue_session(&search, &session);
    } else if (is_found) {
        repeat_first_turn(&search, &session);
    }
    if (!session.is_begun && query->sender.is_header) {
        session.is_begun = holds_in_table(&search, continues_task);
    }
    return session;
}

void gv_sessions_catch_up(struct gv_turn_table *sessions, struct gv_plan *plan)
{
    const struct gv_plan_leg *leg = &plan->legs[0];
    const struct gv_session_query query = {.text_bytes = (uint32_t)plan->text_bytes,
                                           .sender = plan->session.sender};
    struct search search = {.sessions = sessions,
                            .query = &query,
                            .leg = leg,
                            .has_waited = true,
                            .position = gv_turn_position(&leg->outline, query.sender.tenant)};
    bool is_raw = leg->outline.position == 0 && leg->outline.history_bytes == 0;
    if (plan->session.turns == 0 &&
        holds_in_table(&search, is_raw ? extends_prompt : extends_history)) {
        continue_session(&search, &plan->session);
    }
}

struct gv_session gv_sessions_latest(struct gv_turn_table *sessions, uint32_t id)
{
    struct gv_turn turn = {.id = 0};
    if (sessions != NULL) {
        gv_mutex_lock(&sessions->lock);
        (void)read_turn(sessions, GV_BY_ID, id, 0, &turn);
        gv_mutex_unlock(&sessions->lock);
    }
    return (struct gv_session){.id = turn.id,
                               .turns = turn.id != 0 ? turn.number + 1U : 0,
                               .is_begun = turn.id != 0,
                               .worker = turn.worker,
                               .stamp = turn.stamp};
}

bool gv_session_was_at(const struct gv_session *session, const struct gv_plan_leg *leg)
{
    return (session->turns > 0 || session->link == GV_LINK_REPEATS) &&
           session->key == gv_turn_hash_key(leg->key);
}
