#include "dataplane/port/port_security.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <sodium.h>

#include "common/clock.h"
#include "dataplane/net/channels.h"
#include "security/handshaker.h"
#include "security/revocations.h"
#include "security/security.h"
#include <maroon/error.h>

#define CHANGES_LOOK_US 100000 /* for a new identity or revoked name */
#define EXPIRY_LOOK_US 1000000
#define EVENTS_PER_PASS 4

struct port_security {
    struct security *security;
    struct net_sessions *sessions;
    struct handshaker_link *link;
    void *memory; /* of the channels */
    size_t memory_bytes;
    const struct net_channel_counters *counters;
    uint64_t refusals_seen, changes_at_us, expiry_at_us;
    uint32_t identity_version, revoked_count;
    int64_t wall_s; /* during a look for expired certificates */
};

/* Untouched pages cost nothing, and the keys stay out of core dumps and child processes. */
static void *map_for_keys(size_t bytes) {
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED)
        return NULL;
    (void)madvise(memory, bytes, MADV_DONTDUMP);
    (void)madvise(memory, bytes, MADV_WIPEONFORK);
    return memory;
}

int port_security_open(struct security *security, struct net_sessions *sessions,
                       const struct net_session_config *config, struct port_security **ret_secure) {
    struct port_security *p = malloc(sizeof *p);
    if (!p)
        return MRN_ERR_NO_MEMORY;
    *p = (struct port_security){.security = security,
                                .sessions = sessions,
                                .memory_bytes = net_channels_size(config->capacity),
                                .identity_version = security_identity_version(security)};
    struct handshaker_link_setup setup = {.security = security,
                                          .serves_gateways = config->role == WIRE_ROLE_NODE &&
                                                             config->stage == WIRE_STAGE_INGRESS,
                                          .aes = packet_cipher_has_aes()};
    int error = handshaker_link_open(&setup, &p->link);
    if (!error && !(p->memory = map_for_keys(p->memory_bytes)))
        error = MRN_ERR_NO_MEMORY;
    if (error) {
        port_security_close(p);
        return error;
    }
    struct net_channels_config channels = {.mode = security_mode(security)};
    randombytes_buf(channels.seed, sizeof channels.seed);
    net_channels_init(sessions, p->memory, &channels);
    explicit_bzero(&channels, sizeof channels);
    p->counters = net_channel_counters(sessions);
    *ret_secure = p;
    return 0;
}

void port_security_close(struct port_security *p) {
    if (!p)
        return;
    handshaker_link_close(p->link);
    if (p->memory) {
        net_channels_wipe(p->sessions);
        munmap(p->memory, p->memory_bytes);
    }
    free(p);
}

void port_security_wakes(struct port_security *p, struct sleeper *sleeper) {
    handshaker_link_wakes(p->link, sleeper);
}

bool port_security_has_work(const struct port_security *p) {
    return handshaker_has_event(p->link);
}

/* ---- certificates that are no longer accepted ---- */

static enum identity_refusal check_peer(void *context, const struct peer_identity *identity,
                                        struct net_address address) {
    struct port_security *p = context;
    enum identity_refusal refusal = security_recheck(p->security, identity);
    if (refusal != IDENTITY_ACCEPTED)
        handshaker_log(p->link, &(struct refusal_notice){.kind = REFUSAL_OF_CHANNEL,
                                                         .refusal = (uint8_t)refusal,
                                                         .ipv4 = address.ipv4,
                                                         .port = address.port,
                                                         .peer = *identity});
    return refusal;
}

/* Takes no mutex for a certificate that is still valid. */
static enum identity_refusal check_expiry(void *context, const struct peer_identity *identity,
                                          struct net_address address) {
    const struct port_security *p = context;
    return identity->expires_s > p->wall_s ? IDENTITY_ACCEPTED
                                           : check_peer(context, identity, address);
}

static void apply_changes(struct port_security *p, uint64_t now_us) {
    uint32_t version = security_identity_version(p->security);
    uint32_t revoked = revocations_count(security_revocations(p->security));
    p->changes_at_us = now_us + CHANGES_LOOK_US;
    if (version != p->identity_version || revoked != p->revoked_count)
        net_channels_recheck(p->sessions, now_us, check_peer, p);
    if (version != p->identity_version)
        net_channels_renew(p->sessions, now_us);
    p->identity_version = version;
    p->revoked_count = revoked;
    if (now_us < p->expiry_at_us)
        return;
    p->expiry_at_us = now_us + EXPIRY_LOOK_US;
    p->wall_s = clock_read(CLOCK_REALTIME_COARSE).tv_sec;
    net_channels_recheck(p->sessions, now_us, check_expiry, p);
}

/* ---- the engine ---- */

static __attribute__((noinline)) void take_events(struct port_security *p, uint64_t now_us) {
    struct handshake_event event;
    for (uint32_t i = 0; i < EVENTS_PER_PASS && handshaker_event_next(p->link, &event); i++) {
        /* A revocation may have been applied while the event was in the ring. The peer's next attempt
         * is refused by the engine, which logs it. */
        enum identity_refusal refusal = event.kind == HANDSHAKE_DONE
                                            ? security_recheck(p->security, &event.peer)
                                            : IDENTITY_ACCEPTED;
        if (refusal != IDENTITY_ACCEPTED) {
            event.kind = HANDSHAKE_FAILED;
            event.refusal = (uint8_t)refusal;
            event.flight_bytes = 0;
        }
        net_channels_event(p->sessions, &event, now_us);
        explicit_bzero(event.client_key, sizeof event.client_key);
        explicit_bzero(event.server_key, sizeof event.server_key);
    }
}

void port_security_begin(struct port_security *p, uint64_t now_us) {
    net_channels_pass(p->sessions, now_us);
    if (handshaker_has_event(p->link))
        take_events(p, now_us);
    if (now_us >= p->changes_at_us)
        apply_changes(p, now_us);
}

void port_security_end(struct port_security *p) {
    struct handshake_request request;
    while (handshaker_has_room(p->link) && net_channels_request_next(p->sessions, &request))
        (void)handshaker_request(p->link, &request);
    const struct net_channel_counters *counters = p->counters;
    while (counters->silent_nodes) {
        struct net_address node = net_channels_take_silent(p->sessions);
        handshaker_log(p->link, &(struct refusal_notice){
                                    .kind = REFUSAL_SILENCE, .ipv4 = node.ipv4, .port = node.port});
    }
    if (counters->refusals_received == p->refusals_seen)
        return;
    p->refusals_seen = counters->refusals_received;
    handshaker_log(p->link, &(struct refusal_notice){.kind = REFUSAL_BY_PEER,
                                                     .refusal = counters->refusal,
                                                     .ipv4 = counters->refused_by.ipv4,
                                                     .port = counters->refused_by.port});
}
