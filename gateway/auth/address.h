/* Finds a client's address behind trusted proxies. IPv4 addresses are mapped into IPv6.
 *
 * Threads: any; the functions are pure.
 * Ownership: nothing is allocated. */
#ifndef MAROON_AUTH_ADDRESS_H
#define MAROON_AUTH_ADDRESS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>

#define ADDRESS_PROXIES_MAX 128

struct address_proxies {
    struct {
        struct in6_addr network;
        uint32_t bits;
    } list[ADDRESS_PROXIES_MAX];
    uint32_t count;
};

/* Reads "10.0.0.0/8, 192.0.2.1, fd00::/8". Returns NULL, or the start of the first invalid entry. */
const char *address_read_proxies(const char *text, struct address_proxies *ret_proxies);
bool address_is_proxy(const struct address_proxies *proxies, struct in6_addr address);
/* `ipv4` is in host byte order. */
struct in6_addr address_of_ipv4(uint32_t ipv4);
/* Returns what limits count as one client: an IPv4 address, or the /64 network of an IPv6 address. */
struct in6_addr address_owner(struct in6_addr address);

/* Sets *client to the last entry of an X-Forwarded-For header that is not a trusted proxy, if there is one. The client
 * itself may have written the entries before it. If that entry is not an address, the result is `peer`. */
void address_forwarded(const struct address_proxies *proxies, const char *header,
                       struct in6_addr peer, struct in6_addr *client);

const char *address_format(const struct in6_addr *address, char ret_text[INET6_ADDRSTRLEN]);

/* Whether the URL uses https, or plain http to a loopback host. */
bool address_url_is_https(const char *url);
bool address_url_is_loopback(const char *url);

#endif
