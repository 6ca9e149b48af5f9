/* Encrypted packets: the header, the packet numbers and the replay window (protocol.md §11). */
#include "dataplane/net/channel_private.h"

#include <string.h>

#include "common/mutant.h"

#define HEADER_BYTES 40
#define TAG_AT 16
#define KEY_AT 32

static_assert(HEADER_BYTES == sizeof(struct wire_packet_header) + sizeof(struct wire_packet_seal) &&
                  TAG_AT == offsetof(struct wire_packet_header, checksum) &&
                  KEY_AT == TAG_AT + PACKET_TAG_BYTES,
              "the layout of version 4");

static struct wire_packet_seal *seal_of(void *packet) {
    return (struct wire_packet_seal *)((struct wire_packet_header *)packet + 1);
}

static void associated_data(const uint8_t *packet, uint8_t ret_bytes[PACKET_ASSOCIATED_BYTES]) {
    memcpy(ret_bytes, packet, TAG_AT);
    memcpy(ret_bytes + TAG_AT, packet + KEY_AT, HEADER_BYTES - KEY_AT);
}

static void count_bytes(struct net_channels *all, struct channel *channel, size_t length_bytes) {
    channel->bytes += length_bytes;
    if (channel->bytes < all->config.rekey_bytes)
        return;
    if (channel->bytes - length_bytes < all->config.rekey_bytes)
        channel_renew_now(all, channel);
    if (channel->bytes >= all->config.key_limit_bytes) {
        channel->expires_us = 0;
        all->due_us = 0;
    }
}

/* ---- the replay window (RFC 6479) ---- */

static bool window_allows(const struct channel *channel, uint64_t number) {
    if (number > channel->received_number)
        return true;
    return number != 0 && channel->received_number - number < NET_REPLAY_WINDOW_PACKETS &&
           !(channel->window[number / 64 % CHANNEL_WINDOW_WORDS] >> number % 64 & 1);
}

static void window_add(struct channel *channel, uint64_t number) {
    if (number > channel->received_number) {
        uint64_t top = channel->received_number / 64, words = number / 64 - top;
        for (uint64_t i = 1; i <= words && i <= CHANNEL_WINDOW_WORDS; i++)
            channel->window[(top + i) % CHANNEL_WINDOW_WORDS] = 0;
        channel->received_number = number;
    }
    channel->window[number / 64 % CHANNEL_WINDOW_WORDS] |= UINT64_C(1) << number % 64;
}

/* ---- receiving ---- */

enum wire_drop channel_decrypt(struct net_sessions *s, void *packet, size_t length_bytes,
                               struct net_address source, struct channel **ret_channel) {
    struct net_channels *all = s->channels;
    const struct wire_packet_header *header = packet;
    const struct wire_packet_seal *seal = seal_of(packet);
    if (header->stage != s->own.stage)
        return WIRE_DROP_FRAME_ROLE;
    if (seal->reserved)
        return WIRE_DROP_SEAL;
    struct channel *channel = channel_find(all, seal->key, source);
    if (!channel) {
        channel_missing(s, source, seal->key, false);
        return WIRE_DROP_KEY_UNKNOWN;
    }
    uint64_t number = header->packet_number;
    if (!window_allows(channel, number))
        return WIRE_DROP_REPLAY;
    bool first = channel->received_number == 0;
    if (MUTANT(replay_window_before_tag))
        window_add(channel, number);
    uint8_t *bytes = packet, associated[PACKET_ASSOCIATED_BYTES];
    associated_data(bytes, associated);
    if (!packet_cipher_decrypt(&channel->receive, number, associated, bytes + HEADER_BYTES,
                               length_bytes - HEADER_BYTES, bytes + TAG_AT))
        return WIRE_DROP_TAG;
    window_add(channel, number);
    channel->heard_us = all->now_us;
    count_bytes(all, channel, length_bytes);
    if (first && !channel->server)
        channel_handshake_confirmed(s, channel);
    *ret_channel = channel;
    return WIRE_DROP_NONE;
}

/* ---- sending ---- */

uint32_t channel_encrypt(struct net_sessions *s, struct channel *channel,
                         struct wire_writer *writer) {
    uint8_t *bytes = writer->bytes, associated[PACKET_ASSOCIATED_BYTES];
    struct wire_packet_header *header = (struct wire_packet_header *)bytes;
    /* No channel's number exceeds the table's, so taking the table's never repeats a nonce. */
    s->packet_number++;
    if (channel->sent_number == 0)
        channel->sent_number = s->packet_number;
    else if (!(MUTANT(packet_counter_reused) && header->session == 0))
        channel->sent_number++;
    header->packet_number = channel->sent_number;
    seal_of(bytes)->key = channel->peer_key;
    associated_data(bytes, associated);
    packet_cipher_encrypt(&channel->send, channel->sent_number, associated, bytes + HEADER_BYTES,
                          writer->length_bytes - HEADER_BYTES, bytes + TAG_AT);
    count_bytes(s->channels, channel, writer->length_bytes);
    return writer->length_bytes;
}

/* An open packet keeps this where its number and checksum will be. Its channel is chosen only at the end,
 * because channels may change in between. */
struct destination {
    uint32_t number, generation, ipv4;
    uint16_t port;
    bool encrypts;
};
#define DESTINATION_AT offsetof(struct wire_packet_header, packet_number)
static_assert(DESTINATION_AT + sizeof(struct destination) <= sizeof(struct wire_packet_header),
              "it fits into the header of every version");

void channel_packet_begin(struct net_sessions *s, const struct net_peer *peer,
                          struct wire_writer *writer, void *bytes, uint32_t room_bytes) {
    struct destination to = {.number = (uint32_t)(peer - s->peers),
                             .generation = peer->generation,
                             .ipv4 = peer->address.ipv4,
                             .port = peer->address.port,
                             .encrypts = !channel_allows_plaintext_to(s, peer)};
    session_data_begin(s, peer, writer, bytes, room_bytes);
    memcpy(writer->bytes + DESTINATION_AT, &to, sizeof to);
}

uint32_t channel_packet_end(struct net_sessions *s, struct wire_writer *writer) {
    struct destination to;
    memcpy(&to, writer->bytes + DESTINATION_AT, sizeof to);
    const struct net_peer *peer = &s->peers[to.number];
    struct channel *channel = channel_to(s, peer);
    /* A node's record stays that node's; a gateway's may have passed to another gateway. */
    if (to.number < WIRE_NODES_MAX || peer->generation == to.generation) {
        if (channel && writer->header_bytes == HEADER_BYTES && channel->address.ipv4 == to.ipv4 &&
            channel->address.port == to.port)
            return channel_encrypt(s, channel, writer);
        if (!to.encrypts && channel_allows_plaintext_to(s, peer))
            return wire_writer_end(writer, ++s->packet_number, s->own.configuration_id);
    }
    return 0;
}
