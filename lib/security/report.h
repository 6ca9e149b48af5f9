/* What one process knows about the security of its links, for status pages, alarms and metrics.
 *
 * Each port publishes its peers here (dataplane/port/port_report.h), and the admin port records plain
 * HTTP requests. security_report(security) returns the process's report. NULL stands for a process with
 * security off: nothing is recorded, and readers find nothing. Times are those of CLOCK_MONOTONIC.
 *
 * Threads: any. A port only tries its lock, so it never waits for a reader.
 * Ownership: the report must outlive its ports. */
#ifndef MAROON_SECURITY_REPORT_H
#define MAROON_SECURITY_REPORT_H

#include <stddef.h>

#include "proto/wire_security.h"

#define REPORT_CONNECTED_US 5000000 /* a running peer sends something every second */
#define REPORT_HTTP_CLIENTS_MAX 32
#define REPORT_ADDRESS_BYTES 48
#define REPORT_PATH_BYTES 64

struct security_report;
struct report_port;

struct security_report *security_report_create(void); /* NULL without memory */
void security_report_destroy(struct security_report *report);

/* ---- ports ---- */

struct report_peer {
    uint32_t ipv4;
    uint16_t port;
    uint8_t role;    /* enum wire_role; 0: the record is unused */
    uint8_t index;   /* of a node; 255: unknown */
    uint8_t stage;   /* enum wire_stage of our port */
    bool connected;  /* heard within REPORT_CONNECTED_US of this record's publication */
    bool encrypted;  /* then `identity` and `suite` are set */
    bool securable;  /* it announced an identity in plaintext */
    uint8_t suite;   /* enum packet_suite */
    uint8_t refusal; /* enum identity_refusal: why the last handshake with it failed */
    uint64_t process_token;
    uint64_t heard_us;     /* 0: never */
    uint64_t plaintext_us; /* its last accepted plaintext; 0: none since its last handshake */
    struct peer_identity identity;

    /* From a gateway's TRUST frame. */
    uint8_t mode;              /* enum security_mode; SECURITY_OFF: no frame has arrived */
    uint32_t revoked_received; /* how many of our revoked names it has */
    uint64_t ca_ids[WIRE_TRUSTED_CAS_MAX];
    uint64_t our_ca_id; /* of our certificate, on its channel to us */
};

struct report_counters {
    uint64_t handshakes, handshakes_failed;
    uint32_t channels, pending;
    uint64_t published_us; /* when the port last finished publishing all peers; 0: never */
};

/* Adds a port with peers numbered from 0 to peer_max - 1. NULL without memory. */
struct report_port *report_port_open(struct security_report *report, uint32_t peer_max);
void report_port_close(struct report_port *port); /* NULL is allowed */

/* Returns false while a reader copies this port's records; try again in a later pass. */
bool report_port_try_lock(struct report_port *port);
void report_port_unlock(struct report_port *port);

/* With the lock. `peer` is NULL if that number is unused. If this overwrites a gateway that sent
 * plaintext, the most recent such gateway stays in the report, as not connected. */
void report_port_set_peer(struct report_port *port, uint32_t number,
                          const struct report_peer *peer);
void report_port_set_counters(struct report_port *port, const struct report_counters *counters);

/* ---- the admin port ---- */

struct report_http_client {
    char address[REPORT_ADDRESS_BYTES];
    char path[REPORT_PATH_BYTES]; /* of its last request; printable ASCII */
    uint64_t requests, last_us;
};

/* Records a plain HTTP request that was accepted, and that `required` mode would refuse. `address` is
 * the client's IP address without a port. The most recent REPORT_HTTP_CLIENTS_MAX addresses are kept. */
void security_report_plain_http(struct security_report *report, const char *address,
                                const char *path);

/* ---- readers ---- */

struct report_snapshot {
    /* Nodes first, by index and stage: one record for each of our ports that talks to the node. Then
     * gateways by address, one record for each process, whichever receive queues have heard it. */
    struct report_peer *peers;
    size_t peer_count;
    struct report_counters counters; /* sums; published_us is the oldest, and 0 without ports */
    struct report_http_client http[REPORT_HTTP_CLIENTS_MAX];
    size_t http_count;
};

/* Copies the report. Gateways that are not connected are left out, unless they sent plaintext and no
 * encrypted gateway has taken their address since. Returns 0, or MRN_ERR_NO_MEMORY with an empty
 * snapshot. */
int security_report_read(struct security_report *report, struct report_snapshot *ret_snapshot);
void report_snapshot_free(struct report_snapshot *snapshot);

/* Whether a node that has a channel to this process, or a connected gateway, has a certificate with
 * this name; then *ret_peer is one of them. The process's own name is not considered. */
bool security_report_name_in_use(struct security_report *report, const char *name,
                                 struct report_peer *ret_peer);

/* Writes "10.1.2.3:3000" and returns ret_text. */
const char *report_peer_address(const struct report_peer *peer,
                                char ret_text[REPORT_ADDRESS_BYTES]);

#endif
