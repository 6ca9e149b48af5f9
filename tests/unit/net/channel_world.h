/* Session tables on an in-memory network, with a stub TLS engine, for the tests of channels.h.
 * A packet takes one step of STEP_US. Failures are CMocka assertions. */
#ifndef MAROON_TEST_CHANNEL_WORLD_H
#define MAROON_TEST_CHANNEL_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "dataplane/net/channels.h"

#define STEP_US 100
#define QUICK_US 1500 /* a handshake and the HELLOs after it, without any resend */
#define SECOND_US UINT64_C(1000000)
#define SIDES_MAX 24
#define PACKETS_MAX 512

struct packet {
    struct net_address from, to;
    uint32_t length_bytes;
    uint8_t bytes[WIRE_PACKET_LONGEST_BYTES];
};

struct side {
    /* Set these, then call side_start. */
    struct net_session_config config;
    struct net_channels_config security;
    struct peer_identity identity;
    struct net_address address;
    uint8_t refuses; /* its engine refuses every certificate with this reason */
    bool probes;

    struct net_sessions *table; /* NULL: stopped */
    void *channels;
    uint32_t starts;          /* handshakes that its engine has started */
    uint32_t data_count;      /* data packets accepted */
    struct net_peer *heard;   /* the sender of the last */
    uint32_t plaintext_count; /* plaintext packets sent, other than HANDSHAKE */
    uint32_t steps_sent[WIRE_STEP_INVITE + 1];
};

extern struct world {
    uint64_t now_us;
    uint8_t suite;
    uint16_t flight_bytes;
    bool (*loses)(const struct packet *packet); /* may be NULL */
    struct side sides[SIDES_MAX];
    uint32_t side_count, started_count;
    struct packet packets[PACKETS_MAX]; /* in flight */
    uint32_t packet_count;
} world;

int world_setup(void **state);
int world_teardown(void **state);
#define WORLD_TEST(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

/* Added stopped, at 10.0.0.(index + 1) and at 10.0.1.1. */
struct side *add_node(uint8_t index, enum wire_stage stage, enum security_mode mode);
struct side *add_gateway(enum security_mode mode);
/* Starts a new process. A gateway, and a node port, is configured with all other nodes of the world. */
void side_start(struct side *side);
void side_stop(struct side *side);

/* Delivers the packets in flight, runs the engines, and collects the packets that are due. */
void step(void);
/* Takes longer steps while nothing is in flight. */
void run(uint64_t duration_us);

/* The record that `side` has for the current process of `other`, or for its address; NULL: none. */
struct net_peer *peer_of(struct side *side, const struct side *other);

/* Writes a data packet with one frame of `payload_bytes`. False: the table may not send. */
bool data_packet(struct side *from, const struct side *to, uint32_t payload_bytes,
                 struct packet *ret_packet);
/* A plaintext packet of `session` with one frame. */
void forge(struct net_address from, const struct side *to, uint32_t session, enum wire_kind kind,
           const void *payload, uint32_t payload_bytes, struct packet *ret_packet);
/* Gives a copy to `to` at once. */
enum wire_drop deliver(struct side *to, const struct packet *packet);
/* Whether a data packet, delivered at once, is accepted. */
bool reaches(struct side *from, struct side *to);
/* Sends data in both directions in every step until both arrive; returns how long that took. */
uint64_t connect_us(struct side *a, struct side *b);

/* Starts both, connects them, and lets the rate limits of responses pass. */
void start_pair(struct side *a, struct side *b);
bool is_encrypted(struct side *side, const struct side *other);

uint32_t key_of(const struct packet *packet);                      /* 0: plaintext */
const struct wire_handshake *step_of(const struct packet *packet); /* NULL: no HANDSHAKE */

#endif
