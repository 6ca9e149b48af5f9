/* Finds a client's address behind trusted proxies.
 *
 * Threads: any; the functions are pure.
 * Ownership: nothing is allocated. */
#ifndef MAROON_AUTH_ADDRESS_H
#define MAROON_AUTH_ADDRESS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>

#define ADDRESS_PROXIES_MAX 128

/* An IPv4 address in its mapped form, or the first 64 bits of an IPv6 address, since one client usually owns the rest. */
struct address {
    struct in6_addr ip;
};

struct address_proxies {
    struct {
        uint32_t network, mask;
    } list[ADDRESS_PROXIES_MAX];
    uint32_t count;
};

/* Reads "10.0.0.0/8, 192.0.2.1". Returns NULL, or the start of the first invalid entry. */
const char *address_read_proxies(const char *text, struct address_proxies *ret_proxies);
/* IPv4 addresses are in host byte order. */
bool address_is_proxy(const struct address_proxies *proxies, uint32_t ipv4);
struct address address_of_ipv4(uint32_t ipv4);

/* Sets *client to the last entry of an X-Forwarded-For header that is not a trusted proxy, if there is one. The client
 * itself may have written the entries before it. If that entry is not an address, the result is `peer`. */
void address_forwarded(const struct address_proxies *proxies, const char *header, uint32_t peer,
                       struct address *client);

const char *address_format(const struct address *address, char ret_text[INET6_ADDRSTRLEN]);

/* Whether the URL uses https, or plain http to a loopback host. */
bool address_url_is_https(const char *url);
bool address_url_is_loopback(const char *url);

#endif
