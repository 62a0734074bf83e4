/*
 * command_flags.c - see command_flags.h.
 */
#include "vinectl/command_flags.h"

#include "vinectl/visible.h"

#include <stdio.h>
#include <string.h>

#define TABLE  "--no-headers "
#define WATCH  "--watch --interval "
#define SELECT "--filter --sort --limit "
#define RULE   "--force --revoke --no-wait "

static const struct command_form forms[] = {
    {"status", TABLE WATCH},
    {"doctor", TABLE},
    {"top", TABLE WATCH},
    {"events", TABLE WATCH SELECT},
    {"nodes", TABLE WATCH SELECT},
    {"nodes forget", "--gone "},
    {"reachability", TABLE WATCH},
    {"gossip", TABLE WATCH},
    {"wait", "--for --nodes "},
    {"workers", TABLE WATCH SELECT "--all-nodes "},
    {"workers add", "--no-wait "},
    {"workers drain", "--no-wait "},
    {"workers undrain", "--no-wait "},
    {"workers remove", "--no-wait "},
    {"workers wait", "--for "},
    {"tree", TABLE WATCH},
    {"explain", TABLE SELECT "--all-nodes --one-node --request-path --routing-key --target-worker "
                             "--priority --slo-ttft-ms --dp-rank --tenant "},
    {"diff", TABLE WATCH "--deep "},
    {"keys", ""},
    {"keys list", TABLE WATCH},
    {"keys install", "--mesh-keyring "},
    {"cache", TABLE SELECT},
    {"sessions", TABLE WATCH SELECT},
    {"tenants", TABLE WATCH SELECT},
    {"models", TABLE WATCH SELECT},
    {"models alias", RULE},
    {"models split", RULE},
    {"models fallback", RULE "--after "},
    {"models unset", RULE},
    {"settings", ""},
    {"settings list", TABLE WATCH},
    {"config", TABLE WATCH "--all-nodes "},
    {"reload", "--all-nodes "},
    {"demo", ""},
};

/* The first row that fits says what the operator has probably meant. */
static const struct {
    const char *commands; /* each followed by a space; NULL: all */
    const char *flag;
    const char *advice;
} hints[] = {
    {"models ", "--tenant",
     "a rule holds for all tenants, so give this tenant a name of its own, and its models in "
     "--tenant-models"},
    {"tenants ", "--tenant", "run vinectl tenants NAME"},
    {"sessions ", "--tenant", "choose its sessions with --filter tenant=NAME"},
    {"cache ", "--tenant", "choose it with --filter NAME"},
    {"settings ", "--one-node",
     "a setting holds on all nodes; for one node, change its option and run vinectl reload"},
    {"events tree ", "--all-nodes", "it shows one node, which you choose with --endpoint"},
    {"nodes ", "--all-nodes", "vinectl nodes -o wide queries all nodes"},
    {"events tree nodes workers config reload ", "--one-node",
     "leave it out; unless the command changes the cluster, it is for the node of --endpoint"},
    {"status doctor top reachability gossip wait workers diff cache sessions tenants models "
     "settings ",
     "--all-nodes", "leave it out, since the command is always for the whole cluster"},
    {NULL, "--watch",
     "--watch repeats only commands that show a state, as status does; run this one without it"},
};

const struct command_form *command_forms(size_t *count)
{
    *count = sizeof forms / sizeof forms[0];
    return forms;
}

static bool has_word(const char *list, const char *word)
{
    for (size_t len; *list != '\0'; list += len + 1) {
        len = strcspn(list, " ");
        if (len == strlen(word) && strncmp(list, word, len) == 0) {
            return true;
        }
    }
    return false;
}

static const struct command_form *find_form(const char *call)
{
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        if (strcmp(forms[i].call, call) == 0) {
            return &forms[i];
        }
    }
    return nullptr;
}

static const char *find_hint(const char *command, const char *flag)
{
    for (size_t i = 0; i < sizeof hints / sizeof hints[0]; i++) {
        if (strcmp(hints[i].flag, flag) == 0 &&
            (hints[i].commands == NULL || has_word(hints[i].commands, command))) {
            return hints[i].advice;
        }
    }
    return nullptr;
}

bool command_takes_flag(const char *command, const struct context *context, const char *flag)
{
    char call[64];
    snprintf(call, sizeof call, "%s %s", command, context->arg_count > 0 ? context->args[0] : "");
    const struct command_form *form = find_form(call);
    form = form != NULL ? form : find_form(command);
    struct gv_report_line_list takers = {};
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        if (has_word(forms[i].flags, flag)) {
            gv_report_add_line(scratch, &takers, forms[i].call);
        }
    }
    bool takes = takers.count == 0 || has_word(form->flags, flag);
    const char *hint = find_hint(command, flag);
    if (!takes && hint != NULL) {
        print_error("%s takes no %s: %s", form->call, flag, hint);
    } else if (!takes) {
        print_error("%s takes no %s: leave it out; it is for %s", form->call, flag,
                    gv_report_join(scratch, &takers, SIZE_MAX));
    }
    return takes;
}
