/* outbox: frames to the peers of one endpoint, gathered into packets. "Senders fill packets to the
 * MTU but never wait for more" (protocol.md §11), here as far as the session says
 * (net_peer.packet_bytes): everything is sent at the end of the poll that made it.
 *
 * Threads: the lcore of the endpoint.
 * Ownership: frames are copied at once.
 * Errors: when no packet buffer is free the frame is lost and counted by net; every frame of the
 * protocol is repeated while it is needed. */
#ifndef MAROON_OUTBOX_H
#define MAROON_OUTBOX_H

#include "common/copy.h"
#include "dataplane/net/net.h"
#include "dataplane/net/session.h"

struct outbox_packet {
    struct net_packet packet;
    struct wire_writer writer;
    bool open, listed; /* listed: in `open` of the outbox */
};

struct outbox {
    struct net_endpoint *endpoint;
    struct net_sessions *sessions;
    const struct net_peer *peers;  /* those of the sessions, by number */
    struct outbox_packet *packets; /* by peer number */
    uint32_t *open;                /* peer numbers that have, or had, an open packet */
    uint32_t open_count, peer_max;
    uint32_t probe_bytes; /* the longest probe of a path; 0: none is sent from here */
    uint64_t sent_packets;
    uint8_t hello[WIRE_PACKET_LONGEST_BYTES]; /* or an answer to a probe, before it has a buffer */
};

/* Returns 0 or MRN_ERR_NO_MEMORY. The sessions table is the caller's. */
int outbox_open(struct outbox *outbox, struct net_endpoint *endpoint,
                struct net_sessions *sessions);
void outbox_close(struct outbox *outbox);

/* Adds a frame to the peer's packet. Returns where its bytes are to be written at once; NULL: it is lost. */
uint8_t *outbox_room(struct outbox *outbox, struct net_peer *peer, uint64_t now_us,
                     enum wire_kind kind, uint8_t flags, uint32_t length_bytes);

/* The same with its bytes: payload, then tail. Inline, for mostly a packet is open and has room. */
static inline __attribute__((always_inline)) void
outbox_frame(struct outbox *outbox, struct net_peer *peer, uint64_t now_us, enum wire_kind kind,
             uint8_t flags, const void *payload, uint32_t payload_bytes, const void *tail,
             uint32_t tail_bytes) {
    struct outbox_packet *p = &outbox->packets[peer - outbox->peers];
    uint32_t bytes = payload_bytes + tail_bytes;
    uint8_t *at = p->open ? wire_writer_frame(&p->writer, kind, flags, bytes) : NULL;
    if (!at && !(at = outbox_room(outbox, peer, now_us, kind, flags, bytes)))
        return;
    copy_bytes(at, payload, payload_bytes);
    copy_bytes(at + payload_bytes, tail, tail_bytes);
}

/* Sends all open packets and the HELLOs that are due. Once per poll. */
void outbox_flush(struct outbox *outbox, uint64_t now_us);

#endif
