/* daily_tokens.c - see daily_tokens.h. There are few shares, so they are kept in an array. */
#include "grapevine/routing/tenants/daily_tokens.h"

#include "grapevine/base/encoding.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/text.h"
#include <inttypes.h>
#include <stdio.h>

#define FIRST_LINE "grapevine-provider-tokens 1"
#define TOKENS_CAP UINT64_C(1000000000000000) /* of a share, so that no sum can overflow */

enum sent_by {
    SENT_BY_THIS_NODE = 0,
    SENT_BY_ORIGIN,
    SENT_BY_RELAY
};

struct share {
    struct gv_daily_key key;
    uint64_t tokens;
    uint64_t sender; /* the id of the other node that `sent_by` means */
    enum sent_by sent_by;
    bool is_published; /* the other nodes have a report of this one */
    bool is_due;       /* they need a new one */
};

struct gv_daily_tokens {
    struct gv_mutex lock; /* guards everything */
    struct share *shares; /* owned */
    uint32_t count, room;
    uint32_t sequence; /* of the last report */
    uint64_t origin;
    uint64_t exchanged_day;
    bool is_changed;
};

static uint64_t capped(uint64_t tokens)
{
    return tokens < TOKENS_CAP ? tokens : TOKENS_CAP;
}

/* Tomorrow's shares are kept too, since another node's clock may reach midnight first. */
static bool is_current(struct gv_daily_key key, uint64_t wall_ms)
{
    return key.day - wall_ms / GV_DAY_MS <= 1;
}

/* ---- with the lock held ---- */

static struct share *find_share(const struct gv_daily_tokens *daily, struct gv_daily_key key)
{
    for (uint32_t i = 0; i < daily->count; i++) {
        const struct gv_daily_key *known = &daily->shares[i].key;
        if (known->origin == key.origin && known->account == key.account && known->day == key.day) {
            return &daily->shares[i];
        }
    }
    return NULL;
}

static struct share *open_share(struct gv_daily_tokens *daily, struct gv_daily_key key)
{
    struct share *share = find_share(daily, key);
    if (share != NULL || daily->count == GV_DAILY_SHARES_MAX) {
        return share;
    }
    if (daily->count == daily->room) {
        uint32_t room = daily->room > 0 ? 2 * daily->room : 16;
        struct share *shares = gv_mem_resize(GV_MEM_GENERAL, daily->shares, room * sizeof *shares);
        if (shares == NULL) {
            return NULL;
        }
        daily->shares = shares;
        daily->room = room;
    }
    daily->shares[daily->count] = (struct share){.key = key};
    return &daily->shares[daily->count++];
}

static void set_tokens(struct gv_daily_tokens *daily, struct share *share, uint64_t tokens)
{
    share->tokens = capped(tokens);
    share->is_due = true;
    daily->is_changed = true;
}

static uint64_t sum_of(const struct gv_daily_tokens *daily, uint64_t account, uint64_t day)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < daily->count; i++) {
        const struct share *share = &daily->shares[i];
        sum += share->key.account == account && share->key.day == day ? share->tokens : 0;
    }
    return sum;
}

static void merge(struct share *share, struct gv_daily_sender sender,
                  const struct gv_daily_report *report)
{
    uint64_t tokens = capped(report->tokens);
    if (share->sender == sender.id) { /* the report replaces what that node has said before */
        share->sent_by = SENT_BY_THIS_NODE;
    }
    if (report->sequence == 0 || (share->sent_by == SENT_BY_ORIGIN && !report->is_own)) {
        return;
    }
    if (report->is_own || (sender.has_lower_name && tokens >= share->tokens)) {
        share->sent_by = report->is_own ? SENT_BY_ORIGIN : SENT_BY_RELAY;
        share->sender = sender.id;
        share->tokens = tokens;
    } else if (tokens != share->tokens) {
        /* A lower value is answered even if this node has sent its own already: the other node has
         * ignored that report if it still had that of the origin then. */
        share->sent_by = SENT_BY_THIS_NODE;
        share->tokens = tokens > share->tokens ? tokens : share->tokens;
        share->is_due = true;
    }
}

static void publish_share(struct gv_daily_tokens *daily, struct share *share, bool is_sent,
                          gv_daily_publish_fn publish, void *owner)
{
    struct gv_daily_report report = {.key = share->key};
    if (is_sent == share->is_published && !(is_sent && share->is_due)) {
        return;
    }
    if (is_sent) {
        daily->sequence = daily->sequence % UINT16_MAX + 1;
        report.sequence = daily->sequence;
        report.tokens = share->tokens;
        report.is_own = share->key.origin == daily->origin;
    }
    share->is_published = is_sent;
    share->is_due = false;
    publish(owner, &report);
}

/* ---- counting ---- */

enum gv_err gv_daily_tokens_new(uint64_t origin, struct gv_daily_tokens **daily)
{
    struct gv_daily_tokens *made = gv_mem_new(GV_MEM_GENERAL, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    gv_mutex_init(&made->lock);
    made->origin = origin;
    *daily = made;
    return GV_OK;
}

void gv_daily_tokens_free(struct gv_daily_tokens *daily)
{
    if (daily != NULL) {
        gv_mutex_deinit(&daily->lock);
        gv_mem_free(GV_MEM_GENERAL, daily->shares);
    }
    gv_mem_free(GV_MEM_GENERAL, daily);
}

bool gv_daily_tokens_reserve(struct gv_daily_tokens *daily,
                             struct gv_daily_reservation *reservation, uint64_t limit,
                             uint64_t wall_ms)
{
    struct gv_daily_key key = {wall_ms / GV_DAY_MS, reservation->account, daily->origin};
    uint64_t tokens = capped(reservation->tokens);
    reservation->day = key.day;
    gv_mutex_lock(&daily->lock);
    bool fits = limit == 0 || sum_of(daily, key.account, key.day) + tokens <= limit;
    struct share *share = fits ? open_share(daily, key) : NULL;
    if (share != NULL) {
        set_tokens(daily, share, share->tokens + tokens);
    }
    gv_mutex_unlock(&daily->lock);
    return share != NULL || limit == 0;
}

void gv_daily_tokens_settle(struct gv_daily_tokens *daily,
                            const struct gv_daily_reservation *reservation, uint64_t tokens)
{
    struct gv_daily_key key = {reservation->day, reservation->account, daily->origin};
    gv_mutex_lock(&daily->lock);
    struct share *share = find_share(daily, key);
    if (share != NULL) {
        uint64_t rest =
            share->tokens > reservation->tokens ? share->tokens - reservation->tokens : 0;
        set_tokens(daily, share, rest + capped(tokens));
    }
    gv_mutex_unlock(&daily->lock);
}

uint64_t gv_daily_tokens_sum(struct gv_daily_tokens *daily, uint64_t account, uint64_t wall_ms)
{
    gv_mutex_lock(&daily->lock);
    uint64_t sum = sum_of(daily, account, wall_ms / GV_DAY_MS);
    gv_mutex_unlock(&daily->lock);
    return sum;
}

/* ---- between nodes ---- */

enum gv_err gv_daily_tokens_receive(struct gv_daily_tokens *daily, struct gv_daily_sender sender,
                                    const struct gv_daily_report *report, uint64_t wall_ms)
{
    if (report->key.origin == daily->origin || !is_current(report->key, wall_ms)) {
        return GV_OK;
    }
    gv_mutex_lock(&daily->lock);
    struct share *share =
        report->sequence > 0 ? open_share(daily, report->key) : find_share(daily, report->key);
    if (share != NULL) {
        merge(share, sender, report);
        daily->is_changed = true;
    }
    gv_mutex_unlock(&daily->lock);
    return share != NULL || report->sequence == 0 ? GV_OK : GV_EFULL;
}

bool gv_daily_tokens_exchange(struct gv_daily_tokens *daily, uint64_t wall_ms,
                              gv_daily_publish_fn publish, void *owner)
{
    gv_mutex_lock(&daily->lock);
    bool is_changed = daily->is_changed;
    bool has_work = is_changed || daily->exchanged_day != wall_ms / GV_DAY_MS;
    for (uint32_t i = has_work ? daily->count : 0; i-- > 0;) {
        struct share *share = &daily->shares[i];
        bool is_kept = is_current(share->key, wall_ms);
        publish_share(daily, share, is_kept && share->sent_by == SENT_BY_THIS_NODE, publish, owner);
        if (!is_kept) {
            *share = daily->shares[--daily->count];
        }
    }
    daily->is_changed = false;
    daily->exchanged_day = wall_ms / GV_DAY_MS;
    gv_mutex_unlock(&daily->lock);
    return is_changed;
}

/* ---- as text ---- */

void gv_daily_key_encode(struct gv_daily_key key, char text[GV_DAILY_KEY_BYTES])
{
    (void)snprintf(text, GV_DAILY_KEY_BYTES, "%" PRIx64 ":%" PRIx64 ":%" PRIx64, key.day,
                   key.account, key.origin);
}

bool gv_daily_key_decode(struct gv_slice text, struct gv_daily_key *key)
{
    uint64_t numbers[3] = {0};
    size_t at = 0;
    size_t digit_count = 0;
    for (size_t i = 0; i < text.len; i++) {
        int digit = gv_encoding_hex_digit(text.data[i]);
        if (digit >= 0 && digit_count < 16) {
            numbers[at] = numbers[at] * 16 + (uint64_t)digit;
            digit_count += 1;
        } else if (text.data[i] == ':' && digit_count > 0 && at < 2) {
            at += 1;
            digit_count = 0;
        } else {
            return false;
        }
    }
    *key = (struct gv_daily_key){numbers[0], numbers[1], numbers[2]};
    return at == 2 && digit_count > 0;
}

enum gv_err gv_daily_tokens_encode(struct gv_daily_tokens *daily, struct gv_buf *out)
{
    enum gv_err err = gv_buf_append_text(out, FIRST_LINE "\n");
    gv_mutex_lock(&daily->lock);
    for (uint32_t i = 0; i < daily->count && err == GV_OK; i++) {
        char key[GV_DAILY_KEY_BYTES];
        gv_daily_key_encode(daily->shares[i].key, key);
        err = gv_buf_append_format(out, "%s %" PRIu64 "\n", key, daily->shares[i].tokens);
    }
    gv_mutex_unlock(&daily->lock);
    return err;
}

static bool decode_line(struct gv_daily_tokens *daily, struct gv_slice line, uint64_t wall_ms)
{
    const uint8_t *blank = gv_slice_find(line, gv_slice_text(" "));
    size_t len = blank != NULL ? (size_t)(blank - line.data) : 0;
    struct gv_daily_key key;
    uint64_t tokens;
    if (blank == NULL || !gv_daily_key_decode(gv_slice_of(line.data, len), &key) ||
        !gv_slice_to_u64(gv_slice_of(blank + 1, line.len - len - 1), &tokens)) {
        return false;
    }
    struct share *share = is_current(key, wall_ms) ? open_share(daily, key) : NULL;
    if (share != NULL) {
        set_tokens(daily, share, tokens);
    }
    return true;
}

bool gv_daily_tokens_decode(struct gv_daily_tokens *daily, struct gv_slice text, uint64_t wall_ms)
{
    if (text.len == 0 || !gv_slice_is(gv_text_take_line(&text), FIRST_LINE)) {
        return false;
    }
    bool is_whole = true;
    gv_mutex_lock(&daily->lock);
    while (text.len > 0) {
        is_whole = decode_line(daily, gv_text_take_line(&text), wall_ms) && is_whole;
    }
    gv_mutex_unlock(&daily->lock);
    return is_whole;
}
