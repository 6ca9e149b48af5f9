#include "security/security.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <maroon/error.h>

#include "common/alarms.h"
#include "common/fork_guard.h"
#include "common/log.h"
#include "config/config.h"
#include "security/certificate.h"
#include "security/identity_files.h"
#include "security/report.h"
#include "security/revocations.h"

/* A change is loaded once two checks agree, so that a file is not used while it is being written. */
#define CHECK_INTERVAL_NS 400000000
#define SECOND_NS 1000000000

struct security {
    struct security_setup setup; /* points to `path` and `cluster` */
    char path[PATH_MAX], cluster[IDENTITY_NAME_BYTES];
    struct revocations *revocations;
    struct security_report *report;
    _Atomic uint32_t version;
    pthread_t thread;
    bool has_thread;

    pthread_mutex_t lock; /* for what follows */
    pthread_cond_t stop_signal;
    bool stopping;
    struct identity *identity;
    struct alarm_board alarms;
};

/* ---- checks ---- */

int security_check_fit(const struct security_setup *setup, const struct identity_facts *facts,
                       char ret_error[IDENTITY_ERROR_BYTES]) {
    const char *path = setup->identity_path;
    char listed[IDENTITY_ROLES_TEXT_BYTES], needed[IDENTITY_ROLES_TEXT_BYTES];
    identity_roles_format(facts->own.roles, listed);
    identity_roles_format(setup->role, needed);
    if (setup->cluster && strcmp(setup->cluster, facts->cluster) != 0)
        return pem_fail(MRN_ERR_INVALID, ret_error, path,
                        "certificate \"%s\" is for cluster %s, but this process belongs to %s; use "
                        "a certificate from `maroonctl cert init DIR --cluster %s`",
                        facts->own.name, facts->cluster, setup->cluster, setup->cluster);
    if (setup->role == IDENTITY_ROLE_DATA && !identity_roles_allow(facts->own.roles, setup->role))
        return pem_fail(MRN_ERR_INVALID, ret_error, path,
                        "certificate \"%s\" has the role %s, but a reader needs data; create one "
                        "with `maroonctl cert issue DIR reader --role data --host HOST`",
                        facts->own.name, listed);
    if (setup->role != IDENTITY_ROLE_DATA && !(facts->own.roles & setup->role))
        return pem_fail(MRN_ERR_INVALID, ret_error, path,
                        "certificate \"%s\" has the role %s, but this process needs %s; use %s.pem",
                        facts->own.name, listed, needed, needed);
    if (setup->role == IDENTITY_ROLE_NODE && !facts->has_node_name)
        return pem_fail(MRN_ERR_INVALID, ret_error, path,
                        "certificate \"%s\" lacks the DNS name %s" IDENTITY_DNS_SUFFIX
                        ", which clients of the admin port verify; issue it with that name",
                        facts->own.name, facts->cluster);
    if (facts->flight_bytes > WIRE_FLIGHT_MAX_BYTES)
        return pem_fail(MRN_ERR_INVALID, ret_error, path,
                        "the certificate chain has %" PRIu32 " bytes, which is %" PRIu32
                        " too many for a handshake; use ECDSA keys or fewer intermediate CAs",
                        facts->chain_bytes, facts->flight_bytes - WIRE_FLIGHT_MAX_BYTES);
    return 0;
}

/* Releases an identity that does not fit. */
static int keep_if_fit(const struct security_setup *setup, struct identity **identity,
                       char ret_error[IDENTITY_ERROR_BYTES]) {
    int error = security_check_fit(setup, identity_facts(*identity), ret_error);
    if (error) {
        identity_release(*identity);
        *identity = NULL;
    }
    return error;
}

static int load(const struct security_setup *setup, struct identity **ret_identity,
                char ret_error[IDENTITY_ERROR_BYTES]) {
    int error = identity_load(setup->identity_path, ret_identity, ret_error);
    return error ? error : keep_if_fit(setup, ret_identity, ret_error);
}

bool security_expiry_warning(const struct identity_facts *facts,
                             char ret_text[IDENTITY_ERROR_BYTES]) {
    char when[CERTIFICATE_TIME_BYTES];
    int64_t now_s = time(NULL), expires_s = facts->own.expires_s;
    ret_text[0] = '\0';
    if (now_s < facts->starts_s)
        snprintf(ret_text, IDENTITY_ERROR_BYTES, ALARM_TEXT_certificate_expires, facts->own.name,
                 "is not valid before", certificate_format_time(facts->starts_s, when),
                 "check this host's clock");
    else if (now_s > facts->renew_s)
        snprintf(ret_text, IDENTITY_ERROR_BYTES, ALARM_TEXT_certificate_expires, facts->own.name,
                 now_s > expires_s ? "expired at" : "expires at",
                 certificate_format_time(expires_s, when),
                 "renew it and replace the identity-file");
    return ret_text[0] != '\0';
}

/* ---- reloading ---- */

/* An empty text clears the alarm. */
static void set_alarm(struct security *security, enum alarm alarm, const char *text) {
    const char *event =
        alarm == ALARM_certificate_expires ? "identity_expiry" : "identity_file_refused";
    if (!alarm_board_set(&security->alarms, alarm, text))
        return;
    if (*text)
        mrn_log_warning(event, "why=%s", mrn_log_quote(text));
    else
        mrn_log_info("identity_alarm_cleared", "alarm=%s", event);
}

/* Only the thread that replaces the identity calls these two, so they read it without the lock. */
static void check_expiry(struct security *security) {
    char text[IDENTITY_ERROR_BYTES];
    (void)security_expiry_warning(identity_facts(security->identity), text);
    set_alarm(security, ALARM_certificate_expires, text);
}

static void log_identity(const struct security *security, const char *event) {
    const struct identity_facts *facts = identity_facts(security->identity);
    char expires[CERTIFICATE_TIME_BYTES];
    mrn_log_info(event, "security=%s name=%s cluster=%s serial=%s ca=%016" PRIx64 " expires=%s",
                 security_mode_name(security->setup.mode), facts->own.name, facts->cluster,
                 facts->own.serial, facts->own.ca_id,
                 certificate_format_time(facts->own.expires_s, expires));
    if (facts->own.ca_id == 0)
        mrn_log_warning("identity_untrusted", "do=\"" SECURITY_UNTRUSTED_WARNING "\"");
}

static bool are_equal(const struct identity *a, const struct identity *b) {
    return strcmp(identity_facts(a)->chain_pem, identity_facts(b)->chain_pem) == 0 &&
           strcmp(identity_facts(a)->ca_pem, identity_facts(b)->ca_pem) == 0;
}

static bool share_a_ca(const struct identity_facts *a, const struct identity_facts *b) {
    for (unsigned i = 0; i < WIRE_TRUSTED_CAS_MAX; i++)
        for (unsigned j = 0; j < WIRE_TRUSTED_CAS_MAX; j++)
            if (a->ca_ids[i] != 0 && a->ca_ids[i] == b->ca_ids[j])
                return true;
    return false;
}

/* Refuses an identity that would lock this process out. The result changes with time and revocations. */
static int check_successor(const struct security *security, const struct identity_facts *next,
                           char ret_error[IDENTITY_ERROR_BYTES]) {
    const struct identity_facts *current = identity_facts(security->identity);
    const char *path = security->path, *name = next->own.name;
    char when[CERTIFICATE_TIME_BYTES];
    int64_t now_s = time(NULL);
    if (revocations_contain(security->revocations, name))
        return pem_fail(MRN_ERR_INVALID, ret_error, path,
                        "the name \"%s\" is revoked; use a certificate with a new name", name);
    if (now_s > next->own.expires_s)
        return pem_fail(MRN_ERR_INVALID, ret_error, path,
                        "certificate \"%s\" or its CA expired at %s; renew it", name,
                        certificate_format_time(next->own.expires_s, when));
    bool is_locked_out = now_s > current->own.expires_s ||
                         revocations_contain(security->revocations, current->own.name);
    if (!is_locked_out && !share_a_ca(current, next))
        return pem_fail(MRN_ERR_INVALID, ret_error, path,
                        "the file trusts the CA %016" PRIx64 " and none that this process trusts, "
                        "such as %016" PRIx64 "; use a file from this cluster's CA, or restart the "
                        "process if the change of CA is deliberate",
                        next->ca_ids[0], current->ca_ids[0]);
    if (now_s < next->starts_s)
        return pem_fail(MRN_ERR_INVALID, ret_error, path,
                        "certificate \"%s\" or its CA is not valid before %s; wait until it is "
                        "loaded then, or correct this host's clock",
                        name, certificate_format_time(next->starts_s, when));
    return 0;
}

static void refuse_file(struct security *security, const char *cause) {
    char text[IDENTITY_ERROR_BYTES];
    snprintf(text, sizeof text, ALARM_TEXT_identity_file_unusable, cause);
    set_alarm(security, ALARM_identity_file_unusable, text);
}

/* Returns NULL, and raises the alarm, if the files hold no identity that fits this process. */
static struct identity *parse_candidate(struct security *security,
                                        const struct identity_files *files) {
    char error[IDENTITY_ERROR_BYTES];
    struct identity *identity;
    if (identity_parse(files, &identity, error) || keep_if_fit(&security->setup, &identity, error))
        refuse_file(security, error);
    return identity;
}

/* Takes the caller's reference and returns true, or raises the alarm. */
static bool adopt(struct security *security, struct identity *candidate) {
    char error[IDENTITY_ERROR_BYTES];
    struct identity *current = security->identity;
    if (are_equal(candidate, current)) {
        identity_release(candidate);
    } else if (check_successor(security, identity_facts(candidate), error)) {
        refuse_file(security, error);
        return false;
    } else {
        pthread_mutex_lock(&security->lock);
        security->identity = candidate;
        atomic_fetch_add(&security->version, 1);
        pthread_mutex_unlock(&security->lock);
        identity_release(current);
        log_identity(security, "identity_reloaded");
    }
    set_alarm(security, ALARM_identity_file_unusable, "");
    return true;
}

/* Returns false when the thread must stop. */
static bool wait_for_next_check(struct security *security) {
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += CHECK_INTERVAL_NS;
    until.tv_sec += until.tv_nsec / SECOND_NS;
    until.tv_nsec %= SECOND_NS;
    pthread_mutex_lock(&security->lock);
    while (!security->stopping &&
           pthread_cond_timedwait(&security->stop_signal, &security->lock, &until) != ETIMEDOUT) {
    }
    bool stopping = security->stopping;
    pthread_mutex_unlock(&security->lock);
    return !stopping;
}

static void *watch(void *argument) {
    struct security *security = argument;
    uint8_t seen[IDENTITY_DIGEST_BYTES] = {0}, tried[IDENTITY_DIGEST_BYTES] = {0};
    struct identity *candidate = NULL; /* from the files `tried`, until it is adopted */
    pthread_setname_np(pthread_self(), "identity");
    while (wait_for_next_check(security)) {
        struct identity_files files;
        fork_guard_enter();
        identity_files_read(security->path, &files);
        bool is_stable = memcmp(files.digest, seen, sizeof seen) == 0;
        if (is_stable && memcmp(files.digest, tried, sizeof tried) != 0) {
            memcpy(tried, files.digest, sizeof tried);
            identity_release(candidate);
            candidate = parse_candidate(security, &files);
        }
        if (is_stable && candidate && adopt(security, candidate))
            candidate = NULL;
        memcpy(seen, files.digest, sizeof seen);
        identity_files_free(&files);
        check_expiry(security);
        fork_guard_leave();
    }
    identity_release(candidate);
    return NULL;
}

/* ---- opening ---- */

static int start_thread(struct security *security) {
    sigset_t all, before;
    sigfillset(&all); /* signals are for the program's own threads */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&security->thread, NULL, watch, security);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    security->has_thread = error == 0;
    return error;
}

static struct security *create(const struct security_setup *setup, struct identity *identity) {
    struct security *security = calloc(1, sizeof *security);
    if (!security)
        return NULL;
    if (!(security->revocations = revocations_create()) ||
        !(security->report = security_report_create())) {
        revocations_destroy(security->revocations);
        free(security);
        return NULL;
    }
    snprintf(security->path, sizeof security->path, "%s", setup->identity_path);
    memcpy(security->cluster, identity_facts(identity)->cluster, sizeof security->cluster);
    security->setup = *setup;
    security->setup.identity_path = security->path;
    security->setup.cluster = security->cluster;
    security->identity = identity_retain(identity);
    atomic_init(&security->version, 1);
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&security->stop_signal, &monotonic);
    pthread_condattr_destroy(&monotonic);
    pthread_mutex_init(&security->lock, NULL);
    return security;
}

int security_open(const struct security_setup *setup, struct security **ret_security,
                  char ret_error[IDENTITY_ERROR_BYTES]) {
    struct identity *identity;
    *ret_security = NULL;
    int error = load(setup, &identity, ret_error);
    if (error)
        return error;
    struct security *security = create(setup, identity);
    identity_release(identity);
    if (security) {
        log_identity(security, "identity_loaded");
        check_expiry(security);
    }
    error = security ? start_thread(security) : ENOMEM;
    if (error) {
        security_close(security);
        return pem_fail(MRN_ERR_NO_MEMORY, ret_error, setup->identity_path,
                        "cannot watch the file: %s", strerror(error));
    }
    *ret_security = security;
    return 0;
}

/* A gateway has no key `cluster`: its certificate decides. */
static struct security_setup setup_of(const struct config *config, enum identity_role role) {
    return (struct security_setup){
        .identity_path = config->identity_file,
        .mode = !config_is_secured(config)                       ? SECURITY_OFF
                : config->security == CONFIG_SECURITY_PERMISSIVE ? SECURITY_PERMISSIVE
                                                                 : SECURITY_REQUIRED,
        .role = role,
        .cluster = config->program == CONFIG_NODE ? config->cluster : NULL};
}

static int name_the_key(const struct config *config, int error,
                        char ret_error[IDENTITY_ERROR_BYTES]) {
    char cause[IDENTITY_ERROR_BYTES];
    if (!error)
        return 0;
    snprintf(cause, sizeof cause, "%s", ret_error);
    if (config_source_of(config, "identity-file") == CONFIG_SOURCE_ENVIRONMENT)
        return pem_fail(error, ret_error, "identity-file",
                        "%.360s (the path is from the environment variable MAROON_IDENTITY_FILE: "
                        "change or unset it, or pass --identity-file)",
                        cause);
    return pem_fail(error, ret_error, "identity-file", "%s", cause);
}

int security_open_from_config(const struct config *config, enum identity_role role,
                              struct security **ret_security,
                              char ret_error[IDENTITY_ERROR_BYTES]) {
    struct security_setup setup = setup_of(config, role);
    *ret_security = NULL;
    return setup.mode == SECURITY_OFF
               ? 0
               : name_the_key(config, security_open(&setup, ret_security, ret_error), ret_error);
}

int security_check_config(const struct config *config, struct identity **ret_identity,
                          char ret_error[IDENTITY_ERROR_BYTES]) {
    struct security_setup setup =
        setup_of(config, config->program == CONFIG_NODE     ? IDENTITY_ROLE_NODE
                         : config->program == CONFIG_READER ? IDENTITY_ROLE_DATA
                                                            : IDENTITY_ROLE_GATEWAY);
    struct identity *identity = NULL;
    int error = setup.mode == SECURITY_OFF ? 0 : load(&setup, &identity, ret_error);
    if (ret_identity)
        *ret_identity = identity;
    else
        identity_release(identity);
    return name_the_key(config, error, ret_error);
}

void security_close(struct security *security) {
    if (!security)
        return;
    pthread_mutex_lock(&security->lock);
    security->stopping = true;
    pthread_cond_signal(&security->stop_signal);
    pthread_mutex_unlock(&security->lock);
    if (security->has_thread)
        pthread_join(security->thread, NULL);
    pthread_cond_destroy(&security->stop_signal);
    pthread_mutex_destroy(&security->lock);
    identity_release(security->identity);
    security_report_destroy(security->report);
    revocations_destroy(security->revocations);
    free(security);
}

/* ---- queries ---- */

enum security_mode security_mode(const struct security *security) {
    return security ? security->setup.mode : SECURITY_OFF;
}

struct identity *security_identity(struct security *security) {
    if (!security)
        return NULL;
    pthread_mutex_lock(&security->lock);
    struct identity *identity = identity_retain(security->identity);
    pthread_mutex_unlock(&security->lock);
    return identity;
}

uint32_t security_identity_version(const struct security *security) {
    return security ? atomic_load_explicit(&security->version, memory_order_acquire) : 0;
}

struct revocations *security_revocations(struct security *security) {
    return security ? security->revocations : NULL;
}

struct security_report *security_report(struct security *security) {
    return security ? security->report : NULL;
}

enum identity_refusal security_verify(struct security *security, gnutls_session_t session,
                                      uint32_t roles, struct peer_identity *ret_peer,
                                      char ret_error[IDENTITY_ERROR_BYTES]) {
    if (!security) {
        *ret_peer = (struct peer_identity){0};
        snprintf(ret_error, IDENTITY_ERROR_BYTES, "security is off, so no CA is trusted");
        return IDENTITY_WRONG_CA;
    }
    struct identity *identity = security_identity(security);
    enum identity_refusal refusal = identity_verify(identity, session, roles, ret_peer, ret_error);
    identity_release(identity);
    if (refusal != IDENTITY_ACCEPTED || !revocations_contain(security->revocations, ret_peer->name))
        return refusal;
    snprintf(ret_error, IDENTITY_ERROR_BYTES,
             "the name \"%s\" is revoked; issue a certificate with another name", ret_peer->name);
    return IDENTITY_REVOKED;
}

enum identity_refusal security_recheck(struct security *security,
                                       const struct peer_identity *peer) {
    if (!security)
        return IDENTITY_WRONG_CA;
    if (revocations_contain(security->revocations, peer->name))
        return IDENTITY_REVOKED;
    if (time(NULL) > peer->expires_s)
        return IDENTITY_EXPIRED;
    bool trusted = false;
    pthread_mutex_lock(&security->lock);
    for (unsigned i = 0; i < WIRE_TRUSTED_CAS_MAX; i++)
        trusted |= identity_facts(security->identity)->ca_ids[i] == peer->ca_id;
    pthread_mutex_unlock(&security->lock);
    return trusted && peer->ca_id != 0 ? IDENTITY_ACCEPTED : IDENTITY_WRONG_CA;
}

void security_identity_alarms(struct security *security, struct alarms *alarms) {
    if (security)
        alarms_add_board(alarms, &security->alarms);
}
