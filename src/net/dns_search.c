/*
 * dns_search.c - see dns_search.h.
 */
#include "net/dns_search.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define BLANKS " \t\r\n"

/* Take the next word from `*text`. Empty: the text has ended, or a comment begins. */
static struct gv_slice take_word(const char **text)
{
    const char *word = *text + strspn(*text, BLANKS);
    size_t len = strcspn(word, BLANKS "#;");
    *text = word + len;
    return gv_slice_of(word, len);
}

static void set_domains(struct gv_dns_search *search, const char *text)
{
    size_t len = 0;
    for (struct gv_slice word = take_word(&text); word.len > 0; word = take_word(&text)) {
        size_t gap = len > 0 ? 1 : 0;
        if (len + gap + word.len >= sizeof search->domains) {
            break;
        }
        search->domains[len] = ' ';
        memcpy(search->domains + len + gap, word.data, word.len);
        len += gap + word.len;
    }
    search->domains[len] = '\0';
}

static void set_options(struct gv_dns_search *search, const char *text)
{
    static const char prefix[] = "ndots:";
    const size_t skipped = sizeof prefix - 1;
    for (struct gv_slice word = take_word(&text); word.len > 0; word = take_word(&text)) {
        uint64_t ndots;
        if (gv_slice_starts_with(word, prefix) &&
            gv_slice_to_u64(gv_slice_of(word.data + skipped, word.len - skipped), &ndots)) {
            search->ndots = ndots < GV_DNS_NDOTS_MAX ? (uint32_t)ndots : GV_DNS_NDOTS_MAX;
        }
    }
}

static void read_file(struct gv_dns_search *search, const char *path)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return;
    }
    char line[2 * GV_DNS_SEARCH_BYTES];
    while (fgets(line, sizeof line, file) != NULL) {
        const char *rest = line;
        struct gv_slice keyword = take_word(&rest);
        if (gv_slice_is(keyword, "search") || gv_slice_is(keyword, "domain")) {
            set_domains(search, rest); /* the last such line counts */
        } else if (gv_slice_is(keyword, "options")) {
            set_options(search, rest);
        }
    }
    (void)fclose(file);
}

void gv_dns_search_read(struct gv_dns_search *search, const char *path)
{
    char host[GV_DNS_NAME_BYTES] = "";
    const char *dot = gethostname(host, sizeof host - 1) == 0 ? strchr(host, '.') : NULL;
    search->ndots = 1;
    set_domains(search, dot != NULL ? dot + 1 : "");
    read_file(search, path);
    const char *domains = getenv("LOCALDOMAIN");
    if (domains != NULL) {
        set_domains(search, domains);
    }
    const char *options = getenv("RES_OPTIONS");
    if (options != NULL) {
        set_options(search, options);
    }
}

bool gv_dns_search_name(const struct gv_dns_search *search, const char *host, uint32_t step,
                        char name[GV_DNS_NAME_BYTES])
{
    size_t len = strlen(host);
    uint32_t dots = 0;
    for (size_t i = 0; i < len; i++) {
        dots += host[i] == '.' ? 1 : 0;
    }
    bool is_absolute = len > 0 && host[len - 1] == '.';
    bool is_first = is_absolute || dots >= search->ndots;
    if (is_first && step == 0) {
        return gv_slice_copy_text(gv_slice_of(host, len), name, GV_DNS_NAME_BYTES);
    }
    uint32_t at = is_first ? 1 : 0;
    const char *rest = is_absolute ? "" : search->domains;
    for (struct gv_slice domain = take_word(&rest); domain.len > 0; domain = take_word(&rest)) {
        /* The root, ".", which systemd-resolved writes, adds nothing to the name as it is. */
        if (gv_slice_is(domain, ".") || len + 1 + domain.len >= GV_DNS_NAME_BYTES) {
            continue;
        }
        if (at++ == step) {
            (void)snprintf(name, GV_DNS_NAME_BYTES, "%s.%.*s", host, (int)domain.len,
                           (const char *)domain.data);
            return true;
        }
    }
    return !is_first && at == step &&
           gv_slice_copy_text(gv_slice_of(host, len), name, GV_DNS_NAME_BYTES);
}
