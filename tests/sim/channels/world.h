/* A simulated cluster of real session tables, in virtual time. The channel simulator (main.c), the
 * exhaustive search (tests/model/channels.c) and the fuzzer (tests/fuzz/fuzz_channels.c) drive it.
 *
 *   world.c     processes, their passes, the network and the event queue
 *   check.c     the properties, checked on each packet that is sent or received
 *   forge.c     packets that no session table wrote
 *   stub_tls.c  the TLS engine
 *
 * There is one world per process, and one thread. A failed check prints `world.label` and the
 * reason, and calls abort. */
#ifndef MAROON_SIM_CHANNELS_WORLD_H
#define MAROON_SIM_CHANNELS_WORLD_H

#include "dataplane/net/channels.h"
#include "tests/sim/channels/stub_tls.h"

#define MS UINT64_C(1000)
#define SECONDS UINT64_C(1000000)

#define WORLD_NODES_MAX 4
#define WORLD_GATEWAYS_MAX 3
#define WORLD_PROCESSES_MAX (WORLD_NODES_MAX + WORLD_GATEWAYS_MAX)
#define WORLD_QUEUES_MAX 3
#define WORLD_ENDPOINTS_MAX (WORLD_QUEUES_MAX + 2) /* of one process */
#define WORLD_CAPACITY_MAX 16
#define WORLD_REVOKED_MAX 64
#define WORLD_CONFIGURATION UINT64_C(0x6d61726f6f6e)
#define WORLD_PACKET_BYTES NET_SESSION_PAYLOAD_BYTES
#define WORLD_FORGED_ID 0 /* in a data frame that no process sent */
/* Addresses of no process. The attacker receives at the first network, but not at the second. */
#define WORLD_ATTACKER_NETWORK UINT32_C(0x0a420000)
#define WORLD_VICTIM_NETWORK UINT32_C(0x0a430000)
#define WORLD_NETWORK_MASK UINT32_C(0xffff0000)
/* After the last fault: a handshake times out on each side, and retries are up to 1 s apart. */
#define WORLD_RECOVERY_US (UINT64_C(2) * HANDSHAKE_TIMEOUT_US + 5 * SECONDS)

enum tally {
#define TALLY(name) TALLY_##name,
#include "tests/sim/channels/tally.def"
#undef TALLY
    TALLY_COUNT
};

/* The keys that the TLS engine gave to one table. */
struct keys {
    struct packet_cipher cipher; /* for the direction in which this table should send */
    uint8_t sending[PACKET_KEY_BYTES], receiving[PACKET_KEY_BYTES];
    uint32_t own_key, peer_key;
    uint64_t done_us, sent_bytes, last_number, highest_received;
    struct net_address destination; /* of its packets; port 0: it has sent none */
    struct peer_identity peer;
    bool misused;               /* forge_encrypted has used its packet numbers */
    struct keys *older, *chain; /* of the same table; of the world */
};

/* What the checks remember about one generation of a peer record. */
struct peer_view {
    uint32_t generation;
    bool encrypted; /* the table has accepted an encrypted packet on this session */
    uint64_t last_number;
    const struct keys *last_keys;
};

struct endpoint {
    struct process *process;
    uint8_t stage, queue;
    uint32_t session;
    struct net_sessions *sessions;
    void *table_memory, *channel_memory;
    struct stub_tls tls;
    uint64_t engine_at_us; /* events reach the table in order */
    uint64_t data_at_us;
    struct keys *keys; /* newest first */
    struct peer_view views[WORLD_CAPACITY_MAX + WIRE_NODES_MAX];
};

struct process {
    uint32_t number; /* nodes come first, so this is also a node's index */
    bool node, up;
    bool lies; /* it has sent an authenticated HELLO that its table did not write */
    enum security_mode mode;
    struct peer_identity identity;
    uint64_t token;             /* new at each start */
    struct net_address address; /* of a node: its ingress port */
    uint64_t steering;          /* of a node: selects the ingress queue of each source address */
    uint32_t revoked_count;     /* how many of world.revoked it knows */
    uint32_t endpoint_count;
    struct endpoint endpoints[WORLD_ENDPOINTS_MAX];
};

/* The truth about a packet that a table wrote. Its index is the id of the packet's data frame. */
struct sent {
    const struct process *process;
    uint64_t token, at_us, number;
    struct net_address source, destination;
    struct keys *keys; /* NULL: plaintext */
    bool abandoned;    /* it is for a session that its gateway has given up */
    bool data, arrived, accepted;
};

struct packet {
    struct net_address source, destination;
    uint32_t sent;  /* index in world.sent, also in an exact copy; 0: forged or changed */
    bool injected;  /* the attacker sent it */
    bool authentic; /* its tag is valid */
    uint32_t length_bytes;
    uint8_t bytes[WORLD_PACKET_BYTES];
};

struct world_config {
    uint64_t seed;
    uint32_t nodes, gateways, queues, capacity;
    uint32_t stages; /* bit mask of the node ports in use */
    /* By stage, whether the TLS client or the server sends no data. */
    bool client_silent[WIRE_STAGE_COUNT], server_silent[WIRE_STAGE_COUNT];
    enum security_mode mode;
    uint8_t suite;
    uint32_t flight_max_bytes;
    bool probes, shared_gateway_name;
    uint64_t tick_us, data_us, latency_us;
    uint64_t rekey_us, rekey_bytes, key_limit_us, key_limit_bytes;
    /* Must pass the packet to world_deliver, or it is lost. */
    void (*transmit)(const struct packet *packet);
    /* Returns the delay of a request and its event, or WORLD_LOST. NULL: no delay. */
    uint64_t (*engine_delay)(void);
};
#define WORLD_LOST UINT64_MAX

struct world {
    struct world_config config;
    char label[256]; /* how to repeat this run; the driver sets it */
    bool trace;
    uint64_t now_us;
    struct sim_random random;
    uint32_t process_count, serials;
    struct process processes[WORLD_PROCESSES_MAX];
    uint32_t revoked_count;
    char revoked[WORLD_REVOKED_MAX][IDENTITY_NAME_BYTES];
    struct sent *sent;
    uint32_t sent_count, sent_capacity;
    /* Data that is sent from this time on must be accepted; 0: no such promise. */
    uint64_t lossless_from_us;
    /* By sender, receiver and stage: when the newest accepted data was sent. Plaintext counts only
     * if one of the two has security off. */
    uint64_t reached_us[WORLD_PROCESSES_MAX][WORLD_PROCESSES_MAX][WIRE_STAGE_COUNT];
    uint64_t tallies[TALLY_COUNT]; /* over all runs */
};

extern struct world world;

#define COUNT(name) (world.tallies[TALLY_##name]++)
#define TRACE(...) (world.trace ? world_trace(__VA_ARGS__) : (void)0)

/* ---- world.c ---- */

void world_open(const struct world_config *config); /* starts all processes */
void world_close(void);
void world_run(uint64_t duration_us);

/* Runs until every pair has exchanged data in each direction that sends any, and returns how long
 * that took. Fails after WORLD_RECOVERY_US. */
uint64_t world_await_data(void);

void world_deliver(const struct packet *packet, uint64_t delay_us);
void world_send_data(struct endpoint *endpoint, struct net_peer *peer);

/* Starts or restarts a process with its current mode, identity and address. It takes effect between
 * passes, so the callbacks of world_config must not call it; they may call world_restart_soon. */
void world_start(struct process *process);
void world_restart_soon(struct process *process, enum security_mode mode);
void world_issue(struct process *process, const char *name, uint32_t roles);
void world_renew(struct process *process);
void world_learn_revocations(struct process *process);
bool world_knows_revoked(const struct process *process, const char *name);

struct net_address world_address(const struct process *process, uint8_t stage);
struct endpoint *world_route(struct net_address source, struct net_address destination);
const char *world_name(const struct endpoint *endpoint);

void world_trace(const char *format, ...) __attribute__((format(printf, 1, 2)));
_Noreturn void world_fail(const char *check, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* ---- check.c ---- */

void check_keys(struct endpoint *endpoint, const struct handshake_event *event, bool server,
                uint32_t peer_key);
uint32_t check_new_id(const struct endpoint *endpoint);
uint32_t check_data_frame_bytes(uint32_t id);
void check_write_data(struct wire_writer *writer, uint32_t id);
void check_sent(struct endpoint *endpoint, const struct packet *packet);
/* `was_encrypted`: whether the peer had an encrypted session when the packet was begun. */
void check_data_sent(struct endpoint *endpoint, const struct net_peer *peer, uint32_t generation,
                     bool was_encrypted, const struct sent *sent);
void check_receive(struct endpoint *endpoint, const struct packet *packet); /* calls the table */
void check_table(struct endpoint *endpoint);
void check_close(void);

/* ---- forge.c: each function keeps the packet's addresses ---- */

uint32_t packet_key_number(const struct packet *packet);        /* 0: plaintext */
struct wire_handshake *packet_handshake(struct packet *packet); /* NULL: it is something else */
bool packet_decrypt(struct packet *packet, const struct packet_cipher *cipher);
void packet_describe(const struct packet *packet, char *text, size_t text_bytes);

void forge_begin(struct packet *packet, struct wire_writer *writer, uint8_t version, uint8_t stage,
                 uint32_t session);
void forge_plaintext(struct packet *packet, struct wire_writer *writer);
/* As the holder of `keys`, with its next packet number. The writer must be of version 4. */
void forge_encrypted(struct packet *packet, struct wire_writer *writer, struct keys *keys);
/* Recomputes the checksum of a plaintext packet that was changed. */
void forge_checksum(struct packet *packet);
void forge_step(struct packet *packet, uint8_t stage, const struct wire_handshake *step,
                const void *piece, uint32_t piece_bytes);
struct wire_hello forge_hello(const struct endpoint *as);

#endif
