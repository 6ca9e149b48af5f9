/* cluster-hello-sender: sends real ClientHellos to the three ports of a test node at a fixed rate.
 *
 *   cluster-hello-sender ADDRESS PORT PER_SECOND ignore|return
 *
 * With "ignore" it never returns a cookie. With "return" it does, so that the node's TLS thread signs
 * a flight; it then answers with an invalid flight, which frees the node's slot for the next handshake.
 * It prints "served" once every port has sent it a flight ("return") or a cookie ("ignore").
 * It stops at the end of its standard input, and prints its counts as one line of JSON. */
#include <arpa/inet.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "proto/wire_security.h"

#define KEYS 32 /* handshakes in progress per port; more than a node allows one address */
#define BURST_MAX 256
#define PRIORITY \
    "NONE:+VERS-TLS1.3:+AES-256-GCM:+CHACHA20-POLY1305:+AEAD:+GROUP-X25519:+SIGN-ALL:+CTYPE-X509"

struct target {
    int socket;
    uint8_t stage;
    bool served;
    struct wire_handshake keys[KEYS]; /* client_key modulo KEYS is the index */
};

static uint8_t hello[WIRE_HANDSHAKE_PIECE_BYTES];
static size_t hello_bytes;
static uint64_t packet_number, sent, with_cookie, cookies, flights;

static ssize_t keep_hello(gnutls_transport_ptr_t unused, const void *bytes, size_t length) {
    (void)unused;
    if (length > sizeof hello - hello_bytes)
        return -1;
    memcpy(hello + hello_bytes, bytes, length);
    hello_bytes += length;
    return (ssize_t)length;
}

static ssize_t nothing_to_read(gnutls_transport_ptr_t unused, void *bytes, size_t length) {
    (void)unused, (void)bytes, (void)length;
    errno = EAGAIN;
    return -1;
}

static bool make_hello(void) {
    static unsigned char protocol[] = "maroon/1";
    gnutls_session_t session;
    gnutls_certificate_credentials_t credentials;
    if (gnutls_certificate_allocate_credentials(&credentials) < 0 ||
        gnutls_init(&session, GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS) < 0)
        return false;
    gnutls_transport_set_push_function(session, keep_hello);
    gnutls_transport_set_pull_function(session, nothing_to_read);
    gnutls_handshake_set_timeout(session, 0);
    gnutls_datum_t alpn = {protocol, sizeof protocol - 1};
    bool made = gnutls_priority_set_direct(session, PRIORITY, NULL) == 0 &&
                gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, credentials) == 0 &&
                gnutls_alpn_set_protocols(session, &alpn, 1, 0) == 0 &&
                gnutls_handshake(session) == GNUTLS_E_AGAIN;
    gnutls_deinit(session);
    gnutls_certificate_free_credentials(credentials);
    return made && hello_bytes > 0;
}

static bool send_step(const struct target *target, struct wire_handshake step, const void *flight,
                      size_t flight_bytes) {
    uint8_t packet[WIRE_PACKET_MAX_BYTES];
    struct wire_writer writer;
    wire_writer_begin(&writer, packet, sizeof packet, target->stage, 0);
    uint8_t *frame =
        wire_writer_frame(&writer, WIRE_HANDSHAKE, 0, (uint32_t)(sizeof step + flight_bytes));
    if (!frame)
        return false;
    step.piece = 0;
    step.pieces = 1;
    memcpy(frame, &step, sizeof step);
    memcpy(frame + sizeof step, flight, flight_bytes);
    uint32_t length = wire_writer_end(&writer, ++packet_number, 0);
    return send(target->socket, packet, length, 0) == (ssize_t)length;
}

static void send_hello(const struct target *target, uint64_t turn) {
    static const uint8_t none[WIRE_COOKIE_BYTES];
    const struct wire_handshake *key = &target->keys[turn % KEYS];
    if (send_step(target, *key, hello, hello_bytes)) {
        sent++;
        with_cookie += memcmp(key->cookie, none, sizeof none) != 0;
    }
}

static void note_served(struct target *target) {
    static uint32_t ports;
    if (!target->served && ++ports == WIRE_STAGE_COUNT) {
        puts("served");
        fflush(stdout);
    }
    target->served = true;
}

static void receive(struct target *target, bool returns_cookies) {
    static const uint8_t invalid_record[5 + 32] = {23, 3, 3, 0, 32};
    uint8_t packet[WIRE_PACKET_MAX_BYTES];
    ssize_t got;
    while ((got = recv(target->socket, packet, sizeof packet, MSG_DONTWAIT)) > 0) {
        struct wire_packet_header header;
        struct wire_cursor cursor;
        struct wire_frame frame;
        enum wire_drop drop;
        if (wire_packet_open(packet, (size_t)got, 0, &header, &cursor) != WIRE_DROP_NONE ||
            wire_frame_next(&cursor, &frame, &drop) <= 0 || frame.kind != WIRE_HANDSHAKE)
            continue;
        struct wire_handshake step;
        memcpy(&step, frame.payload, sizeof step);
        struct wire_handshake *key = &target->keys[step.client_key % KEYS];
        if (step.client_key != key->client_key)
            continue;
        if (step.step == WIRE_STEP_COOKIE) {
            cookies++;
            if (returns_cookies)
                memcpy(key->cookie, step.cookie, sizeof key->cookie);
            else
                note_served(target);
        } else if (step.step == WIRE_STEP_SERVER_FLIGHT && step.piece == 0) {
            flights++;
            note_served(target);
            struct wire_handshake reply = *key;
            reply.step = WIRE_STEP_CLIENT_FLIGHT;
            reply.server_key = step.server_key;
            send_step(target, reply, invalid_record, sizeof invalid_record);
            /* The node remembers a failed key number. Half of the keys go on to repeat their valid
             * cookie, and the others start a new handshake. */
            if (key->client_key % 2 == 0)
                *key = (struct wire_handshake){.step = WIRE_STEP_CLIENT_HELLO,
                                               .client_key = key->client_key + KEYS};
        }
    }
}

static double now_s(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

int main(int argc, char *argv[]) {
    struct sockaddr_in address = {.sin_family = AF_INET};
    if (argc != 5 || inet_pton(AF_INET, argv[1], &address.sin_addr) != 1) {
        fprintf(stderr, "usage: cluster-hello-sender ADDRESS PORT PER_SECOND ignore|return\n");
        return 2;
    }
    if (!make_hello()) {
        fprintf(stderr, "hello-sender: GnuTLS made no ClientHello\n");
        return 2;
    }
    unsigned long port = strtoul(argv[2], NULL, 10);
    double rate = strtod(argv[3], NULL);
    bool returns_cookies = strcmp(argv[4], "return") == 0;
    static struct target targets[WIRE_STAGE_COUNT];
    for (uint32_t stage = 0; stage < WIRE_STAGE_COUNT; stage++) {
        struct target *target = &targets[stage];
        target->stage = (uint8_t)stage;
        for (uint32_t i = 0; i < KEYS; i++)
            target->keys[i] =
                (struct wire_handshake){.step = WIRE_STEP_CLIENT_HELLO, .client_key = KEYS + i};
        address.sin_port = htons((uint16_t)(port + (unsigned long)stage * WIRE_STAGE_PORT_STEP));
        target->socket = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
        if (target->socket < 0 ||
            connect(target->socket, (struct sockaddr *)&address, sizeof address) != 0) {
            perror("hello-sender: socket");
            return 2;
        }
    }
    double start_s = now_s();
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    for (uint64_t turn = 0; poll(&input, 1, 1) == 0;) {
        /* After a pause on a busy machine it catches up, in bursts that fit the node's queues. */
        uint64_t due = (uint64_t)((now_s() - start_s) * rate);
        for (uint32_t i = 0; i < BURST_MAX && turn < due; i++, turn++)
            send_hello(&targets[turn % WIRE_STAGE_COUNT], turn / WIRE_STAGE_COUNT);
        for (uint32_t stage = 0; stage < WIRE_STAGE_COUNT; stage++)
            receive(&targets[stage], returns_cookies);
    }
    printf("{\"seconds\": %.3f, \"sent\": %" PRIu64 ", \"with_cookie\": %" PRIu64
           ", \"cookies\": %" PRIu64 ", \"flights\": %" PRIu64 "}\n",
           now_s() - start_s, sent, with_cookie, cookies, flights);
    return 0;
}
