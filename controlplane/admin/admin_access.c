#include "controlplane/admin/admin_access.h"

#include <arpa/inet.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/config_lines.h"
#include "maroon/error.h"

#define HOST_BYTES 256

/* ---- names ---- */

/* "[::1]:9100" -> "::1", "Node.:9100" -> "Node" */
static void host_of(const char *address, char ret_host[HOST_BYTES]) {
    size_t length = strlen(address);
    const char *colon = strrchr(address, ':');
    if (address[0] == '[') {
        address++;
        length = strcspn(address, "]");
    } else if (colon && strchr(address, ':') == colon) {
        length = (size_t)(colon - address);
    }
    if (length > 0 && address[length - 1] == '.')
        length--;
    snprintf(ret_host, HOST_BYTES, "%.*s", (int)(length < HOST_BYTES ? length : HOST_BYTES - 1),
             address);
}

static bool is_address(const char *host) {
    unsigned char bytes[16];
    return inet_pton(AF_INET, host, bytes) == 1 || inet_pton(AF_INET6, host, bytes) == 1;
}

bool admin_address_is_local(const char *address) {
    char host[HOST_BYTES];
    host_of(address, host);
    return strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0 ||
           strcasecmp(host, "localhost") == 0;
}

/* Names that nobody on the internet can own, and ours. */
static bool is_foreign(const struct admin_rules *rules, const char *address) {
    char host[HOST_BYTES], own[HOST_BYTES];
    host_of(address, host);
    host_of(rules->own_address, own);
    return strchr(host, '.') && !is_address(host) && strcasecmp(host, own) != 0;
}

/* ---- browsers ---- */

static bool is_browser(const struct admin_caller *caller) {
    return caller->language || caller->origin || caller->fetch_site ||
           (caller->agent && strncmp(caller->agent, "Mozilla/", 8) == 0);
}

/* Not what a person typed into its address line. */
static bool is_page(const struct admin_caller *caller) {
    return caller->origin || (caller->fetch_site && strcmp(caller->fetch_site, "none") != 0);
}

/* ---- the token ---- */

int admin_token_read(const char *path, char ret_token[ADMIN_TOKEN_BYTES],
                     char ret_why[ADMIN_ACCESS_BYTES]) {
    char why[CONFIG_LINES_WHY_BYTES];
    int error = config_lines_load_token(path, ret_token, ADMIN_TOKEN_BYTES - 1, why);
    if (error) {
        snprintf(ret_why, ADMIN_ACCESS_BYTES, "admin-token-file %.300s: %s", path, why);
        return error;
    }
    if (strlen(ret_token) < ADMIN_TOKEN_LEAST || strchr(ret_token, ' ')) {
        ret_token[0] = '\0';
        snprintf(ret_why, ADMIN_ACCESS_BYTES,
                 "admin-token-file %.300s: one line of %d to %d letters, digits and signs, as of "
                 "`openssl rand -hex 32`",
                 path, ADMIN_TOKEN_LEAST, ADMIN_TOKEN_BYTES - 1);
        return MRN_ERR_INVALID;
    }
    return 0;
}

static bool has_token(const char *authorization, const char *token) {
    char given[ADMIN_TOKEN_BYTES] = "", wanted[ADMIN_TOKEN_BYTES] = "";
    if (!authorization || strncasecmp(authorization, "Bearer ", 7) != 0)
        return false;
    authorization += 7 + strspn(authorization + 7, " ");
    if (strlen(authorization) >= sizeof given)
        return false;
    strcpy(given, authorization);
    strcpy(wanted, token);
    return sodium_memcmp(given, wanted, sizeof given) == 0; /* as long for each of them */
}

/* ---- rules ---- */

static unsigned refuse(unsigned status, char ret_why[ADMIN_ACCESS_BYTES], const char *why) {
    snprintf(ret_why, ADMIN_ACCESS_BYTES, "%s", why);
    return status;
}

bool admin_access_needs_token(const struct admin_rules *rules, enum admin_need need) {
    return rules->token_file[0] &&
           (need == ADMIN_NEED_CHANGE || (need == ADMIN_NEED_DATA && rules->token_for_data));
}

unsigned admin_access_refuses(const struct admin_rules *rules, enum admin_need need,
                              const struct admin_caller *caller, char ret_why[ADMIN_ACCESS_BYTES]) {
    char token[ADMIN_TOKEN_BYTES];
    if (need == ADMIN_NEED_NOTHING)
        return 0;
    if (admin_access_needs_token(rules, need)) {
        if (admin_token_read(rules->token_file, token, ret_why))
            return 503;
        return has_token(caller->authorization, token)
                   ? 0
                   : refuse(401, ret_why,
                            "this needs the token of admin-token-file: Authorization: Bearer "
                            "TOKEN, or maroonctl --admin-token-file FILE");
    }
    if (is_page(caller))
        return refuse(403, ret_why, "a page in a browser may not do this; use maroonctl or curl");
    if (is_browser(caller) && caller->host && is_foreign(rules, caller->host))
        return refuse(403, ret_why,
                      "a browser may do this under this node's address only, not under a name that "
                      "it does not know; use maroonctl or curl");
    return 0;
}
