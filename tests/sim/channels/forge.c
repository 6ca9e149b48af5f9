/* Reads and writes packets as protocol.md §11 specifies them, without the session table's code. */
#include "tests/sim/channels/world.h"

#include <inttypes.h>
#include <stdio.h>

#define TAG_AT 16
#define KEY_AT 32
#define ENCRYPTED_AT 40
#define FIRST_FRAME_AT sizeof(struct wire_packet_header)
#define STEP_AT (FIRST_FRAME_AT + sizeof(struct wire_frame_header))

static const struct wire_packet_header *header_of(const struct packet *packet) {
    return (const struct wire_packet_header *)packet->bytes;
}

static void associated_data(const struct packet *packet, uint8_t ret[PACKET_ASSOCIATED_BYTES]) {
    memcpy(ret, packet->bytes, TAG_AT);
    memcpy(ret + TAG_AT, packet->bytes + KEY_AT, ENCRYPTED_AT - KEY_AT);
}

uint32_t packet_key_number(const struct packet *packet) {
    uint32_t key = 0;
    if (packet->length_bytes >= ENCRYPTED_AT && header_of(packet)->version == 4)
        memcpy(&key, packet->bytes + KEY_AT, sizeof key);
    return key;
}

static bool is_handshake(const struct packet *packet) {
    return packet->length_bytes >= STEP_AT + sizeof(struct wire_handshake) &&
           header_of(packet)->version == WIRE_PACKET_VERSION_FIRST &&
           packet->bytes[FIRST_FRAME_AT] == WIRE_HANDSHAKE;
}

struct wire_handshake *packet_handshake(struct packet *packet) {
    return is_handshake(packet) ? (struct wire_handshake *)(packet->bytes + STEP_AT) : NULL;
}

bool packet_decrypt(struct packet *packet, const struct packet_cipher *cipher) {
    uint8_t associated[PACKET_ASSOCIATED_BYTES];
    associated_data(packet, associated);
    return packet_cipher_decrypt(cipher, header_of(packet)->packet_number, associated,
                                 packet->bytes + ENCRYPTED_AT, packet->length_bytes - ENCRYPTED_AT,
                                 packet->bytes + TAG_AT);
}

void packet_describe(const struct packet *packet, char *text, size_t text_bytes) {
    static const char *const steps[] = {
        "?", "CLIENT_HELLO", "COOKIE", "SERVER_FLIGHT", "CLIENT_FLIGHT", "REFUSED", "INVITE"};
    const struct wire_packet_header *header = header_of(packet);
    const struct wire_handshake *step = (const struct wire_handshake *)(packet->bytes + STEP_AT);
    uint32_t frames_at = wire_packet_header_bytes(header->version);
    if (packet->length_bytes <= frames_at)
        snprintf(text, text_bytes, "%u bytes", packet->length_bytes);
    else if (is_handshake(packet))
        snprintf(text, text_bytes, "%s %u/%u keys %08x %08x",
                 steps[step->step <= WIRE_STEP_INVITE ? step->step : 0], step->piece + 1u,
                 step->pieces, step->client_key, step->server_key);
    else if (packet_key_number(packet))
        snprintf(text, text_bytes, "key %08x session %08x number %" PRIu64 ", %u bytes",
                 packet_key_number(packet), header->session, header->packet_number,
                 packet->length_bytes);
    else
        snprintf(text, text_bytes, "plaintext %s session %08x",
                 wire_kind_name(packet->bytes[frames_at]), header->session);
}

void forge_begin(struct packet *packet, struct wire_writer *writer, uint8_t version, uint8_t stage,
                 uint32_t session) {
    packet->sent = 0;
    packet->injected = true;
    packet->authentic = false;
    if (version == WIRE_PACKET_VERSION_FIRST)
        wire_writer_begin(writer, packet->bytes, sizeof packet->bytes, stage, session);
    else
        wire_writer_begin_4(writer, packet->bytes, sizeof packet->bytes, stage, session,
                            WORLD_PACKET_BYTES);
}

void forge_plaintext(struct packet *packet, struct wire_writer *writer) {
    packet->length_bytes = wire_writer_end(writer, world.now_us, WORLD_CONFIGURATION);
}

void forge_encrypted(struct packet *packet, struct wire_writer *writer, struct keys *keys) {
    uint8_t associated[PACKET_ASSOCIATED_BYTES];
    uint64_t number = ++keys->last_number;
    keys->misused = true;
    packet->authentic = true;
    packet->length_bytes = writer->length_bytes;
    ((struct wire_packet_header *)packet->bytes)->packet_number = number;
    memcpy(packet->bytes + KEY_AT, &keys->peer_key, sizeof keys->peer_key);
    associated_data(packet, associated);
    packet_cipher_encrypt(&keys->cipher, number, associated, packet->bytes + ENCRYPTED_AT,
                          packet->length_bytes - ENCRYPTED_AT, packet->bytes + TAG_AT);
}

void forge_checksum(struct packet *packet) {
    uint32_t header_bytes = wire_packet_header_bytes(header_of(packet)->version);
    struct wire_writer writer = {packet->bytes, packet->length_bytes, packet->length_bytes,
                                 header_bytes};
    if (packet->length_bytes >= header_bytes && !packet_key_number(packet))
        wire_writer_end(&writer, header_of(packet)->packet_number, WORLD_CONFIGURATION);
}

void forge_step(struct packet *packet, uint8_t stage, const struct wire_handshake *step,
                const void *piece, uint32_t piece_bytes) {
    struct wire_writer writer;
    forge_begin(packet, &writer, WIRE_PACKET_VERSION_FIRST, stage, 0);
    uint8_t *payload =
        wire_writer_frame(&writer, WIRE_HANDSHAKE, 0, (uint32_t)sizeof *step + piece_bytes);
    assert(payload);
    memcpy(payload, step, sizeof *step);
    if (piece_bytes)
        memcpy(payload + sizeof *step, piece, piece_bytes);
    forge_plaintext(packet, &writer);
}

struct wire_hello forge_hello(const struct endpoint *as) {
    const struct process *process = as->process;
    return (struct wire_hello){.session = as->session,
                               .role = process->node ? WIRE_ROLE_NODE : WIRE_ROLE_GATEWAY,
                               .index = (uint8_t)(process->node ? process->number : 0),
                               .stage = as->stage,
                               .newest = WIRE_PACKET_VERSION_NEWEST,
                               .incarnation = 1,
                               .process_token = process->token,
                               .configuration_id = WORLD_CONFIGURATION,
                               .ranges = {WIRE_RANGE_NONE, WIRE_RANGE_NONE}};
}
