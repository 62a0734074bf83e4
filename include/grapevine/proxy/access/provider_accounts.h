/* provider_accounts.h - the accounts in which the tokens of a provider are counted. Pure. */
#ifndef GV_PROXY_PROVIDER_ACCOUNTS_H
#define GV_PROXY_PROVIDER_ACCOUNTS_H

#include "grapevine/routing/tenants/token_limit.h"
#include "grapevine/routing/workers/providers.h"

/** The provider's limit for a minute, whose `most` is 0 if it has none. Its id is also the account
 * in daily_tokens.h. */
struct gv_token_limit gv_provider_account(const struct gv_provider *provider);

#endif
