#include "reader/console/sessions.h"

#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "config/config.h"
#include "controlplane/admin/admin.h"
#include "reader/nodes_view.h"

#define SIGN_IN_MAX_BYTES 4096 /* a tree of JSON can take 80 times the memory of its text */
#define SESSIONS_MAX 64
#define LIFETIME_S (12 * 3600)
#define SECRET_DIGITS 64
#define COOKIE_NAME_BYTES 32

struct session {
    char id[SECRET_DIGITS + 1], key[SECRET_DIGITS + 1];
    char token[ADMIN_TOKEN_BYTES];
    uint64_t expires_ms, used_ms; /* 0 in a free slot */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct session sessions[SESSIONS_MAX];

/* ---- the cookie ---- */

/* The name has the port that the browser uses, so that consoles on one host keep separate cookies. */
static void cookie_name(const struct request *request, char ret_name[COOKIE_NAME_BYTES]) {
    const char *host = request_header(request, "Host");
    const char *colon = host ? strrchr(host, ':') : NULL;
    const char *port = colon && !colon[1 + strspn(colon + 1, "0123456789")] ? colon + 1 : "";
    snprintf(ret_name, COOKIE_NAME_BYTES, "maroon_session%.5s", port);
}

static void set_cookie(struct request *request, const char *id, unsigned lifetime_s) {
    char name[COOKIE_NAME_BYTES], cookie[256];
    const char *origin = request_header(request, "Origin"); /* a proxy may have ended TLS */
    bool secure = request_is_tls(request) || (origin && !strncmp(origin, "https://", 8));
    cookie_name(request, name);
    snprintf(cookie, sizeof cookie, "%s=%s; Path=/; Max-Age=%u; HttpOnly; SameSite=Strict%s", name,
             id, lifetime_s, secure ? "; Secure" : "");
    request_add_header(request, "Set-Cookie", cookie);
}

/* ---- the table ---- */

static bool is_secret(const char *given, const char *secret) {
    return given && strlen(given) == SECRET_DIGITS && !sodium_memcmp(given, secret, SECRET_DIGITS);
}

/* The caller holds the lock. This also erases expired sessions. */
static struct session *find_session(const struct request *request) {
    char name[COOKIE_NAME_BYTES];
    cookie_name(request, name);
    const char *id = request_cookie(request, name),
               *key = request_header(request, "Maroon-Console");
    uint64_t now_ms = clock_now_ms();
    for (struct session *session = sessions; session < sessions + SESSIONS_MAX; session++) {
        if (session->expires_ms && session->expires_ms <= now_ms)
            sodium_memzero(session, sizeof *session);
        if (session->expires_ms && is_secret(id, session->id) && is_secret(key, session->key)) {
            session->used_ms = now_ms;
            return session;
        }
    }
    return NULL;
}

static void end_session(const struct request *request) {
    pthread_mutex_lock(&lock);
    struct session *session = find_session(request);
    if (session)
        sodium_memzero(session, sizeof *session);
    pthread_mutex_unlock(&lock);
}

static void make_secret(char ret_secret[SECRET_DIGITS + 1]) {
    unsigned char bytes[SECRET_DIGITS / 2];
    randombytes_buf(bytes, sizeof bytes);
    (void)sodium_bin2hex(ret_secret, SECRET_DIGITS + 1, bytes, sizeof bytes);
}

static void start_session(struct request *request, const char *token) {
    struct session session = {.used_ms = clock_now_ms()};
    session.expires_ms = session.used_ms + (uint64_t)LIFETIME_S * 1000;
    make_secret(session.id);
    make_secret(session.key);
    snprintf(session.token, sizeof session.token, "%s", token);
    end_session(request);

    pthread_mutex_lock(&lock);
    struct session *slot = sessions;
    for (struct session *other = sessions; other < sessions + SESSIONS_MAX; other++)
        slot = other->used_ms < slot->used_ms ? other : slot;
    *slot = session;
    pthread_mutex_unlock(&lock);

    set_cookie(request, session.id, LIFETIME_S);
    request_reply_json(request, 200, json_pack("{ss}", "key", session.key));
    sodium_memzero(&session, sizeof session);
}

/* ---- the interface ---- */

bool console_session_token(struct reader *reader, const struct request *request,
                           char ret_token[ADMIN_TOKEN_BYTES]) {
    (void)reader;
    pthread_mutex_lock(&lock);
    const struct session *session = find_session(request);
    if (session)
        memcpy(ret_token, session->token, ADMIN_TOKEN_BYTES);
    pthread_mutex_unlock(&lock);
    return session != NULL;
}

static bool has_token(const struct reader *reader) {
    return reader_config(reader)->admin_token_file[0] != '\0';
}

bool console_may_act(struct reader *reader, struct request *request,
                     char ret_token[ADMIN_TOKEN_BYTES]) {
    ret_token[0] = '\0';
    if (!has_token(reader))
        return !reader_security(reader);
    if (!console_session_token(reader, request, ret_token))
        return false;
    if (request_check_token(request, ret_token))
        return true;
    sodium_memzero(ret_token, ADMIN_TOKEN_BYTES);
    end_session(request);
    return false;
}

void console_get_session(struct reader *reader, struct request *request) {
    char token[ADMIN_TOKEN_BYTES];
    bool may_act = console_may_act(reader, request, token), may_read = request_may_read(request);
    const char *gateway = reader_config(reader)->gateway;
    json_t *nodes = json_array();
    sodium_memzero(token, sizeof token);
    struct nodes_view view;
    reader_nodes(reader, &view);
    for (uint32_t i = 0; may_read && nodes_view_address(&view, i); i++)
        (void)json_array_append_new(nodes, admin_text(nodes_view_address(&view, i)));
    request_reply_json(request, 200,
                       json_pack("{sb sb sb sb so so}", "hasToken", has_token(reader), "signedIn",
                                 may_act && has_token(reader), "canRead", may_read, "canAct",
                                 may_act, "nodes", nodes, "gateway",
                                 may_read && *gateway ? admin_text(gateway) : json_null()));
}

void console_sign_in(struct reader *reader, struct request *request) {
    size_t body_bytes;
    const char *body = request_body(request, &body_bytes);
    json_t *json = body_bytes <= SIGN_IN_MAX_BYTES ? json_loadb(body, body_bytes, 0, NULL) : NULL;
    const char *token = json_string_value(json_object_get(json, "token"));
    if (!has_token(reader))
        request_reply_error(request, 409, "this reader has no admin-token-file to sign in with");
    else if (!token)
        request_reply_error(request, 400, "the body must be a JSON object with the member token");
    else if (strlen(token) >= ADMIN_TOKEN_BYTES || !request_check_token(request, token))
        request_reply_error(request, 401, "that is not the token of this reader");
    else
        start_session(request, token);
    json_decref(json);
}

void console_sign_out(struct reader *reader, struct request *request) {
    (void)reader;
    end_session(request);
    set_cookie(request, "", 0);
    request_reply_json(request, 200, json_object());
}
