#include "node/admin_look.h"

#include "controlplane/admin/admin_access.h"

void admin_look(struct preflight *p, const struct config *g) {
    char token[ADMIN_TOKEN_BYTES], why[ADMIN_ACCESS_BYTES];
    if (g->admin_token_file[0] && admin_token_read(g->admin_token_file, token, why))
        preflight_say(p, PREFLIGHT_FAIL, "admin", "%s", why);
    else if (g->admin[0] && g->identity_file[0] &&
             (g->security == CONFIG_SECURITY_AUTO || g->security == CONFIG_SECURITY_REQUIRED))
        preflight_say(p, PREFLIGHT_OK, "admin", "%.95s: requests need TLS and a role", g->admin);
    else if (g->admin[0] && !g->admin_token_file[0] && !admin_address_is_local(g->admin))
        preflight_say(p, PREFLIGHT_WARN, "admin",
                      "%.95s: everybody who reaches it may change things; set admin-token-file",
                      g->admin);
    else
        preflight_say(p, PREFLIGHT_OK, "admin",
                      !g->admin[0]             ? "off"
                      : g->admin_token_file[0] ? "%.95s: changes need the token"
                                               : "%.95s: this machine only",
                      g->admin);
}
