#include "gateway/auth/address.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#define SEPARATORS ", \t"
#define DIGITS "0123456789"

static bool parse(int family, const char *text, size_t length, void *ret_address) {
    char copy[INET6_ADDRSTRLEN];
    if (length >= sizeof copy)
        return false;
    memcpy(copy, text, length);
    copy[length] = '\0';
    return inet_pton(family, copy, ret_address) == 1;
}

static bool parse_ipv4(const char *text, size_t length, uint32_t *ret_ipv4) {
    struct in_addr address = {0};
    bool good = parse(AF_INET, text, length, &address);
    *ret_ipv4 = ntohl(address.s_addr);
    return good;
}

struct in6_addr address_of_ipv4(uint32_t ipv4) {
    struct in6_addr address = {0};
    address.s6_addr32[2] = htonl(0xffff);
    address.s6_addr32[3] = htonl(ipv4);
    return address;
}

static struct in6_addr first_bits(struct in6_addr address, uint32_t bits) {
    for (uint32_t i = bits / 8; i < sizeof address.s6_addr; i++)
        address.s6_addr[i] &= (uint8_t)(i == bits / 8 ? 0xff00 >> bits % 8 : 0);
    return address;
}

struct in6_addr address_owner(struct in6_addr address) {
    return IN6_IS_ADDR_V4MAPPED(&address) ? address : first_bits(address, 64);
}

const char *address_read_proxies(const char *text, struct address_proxies *ret_proxies) {
    ret_proxies->count = 0;
    for (; *(text += strspn(text, SEPARATORS)); text += strcspn(text, SEPARATORS)) {
        size_t length = strcspn(text, SEPARATORS), host = strcspn(text, "/" SEPARATORS);
        uint32_t ipv4;
        bool is_ipv4 = parse_ipv4(text, host, &ipv4);
        struct in6_addr network = address_of_ipv4(ipv4);
        unsigned long all_bits = is_ipv4 ? 32 : 128, bits = all_bits;
        if (host < length) {
            size_t digits = strspn(text + host + 1, DIGITS);
            bits = digits && host + 1 + digits == length ? strtoul(text + host + 1, NULL, 10)
                                                         : all_bits + 1;
        }
        if (bits > all_bits || (!is_ipv4 && !parse(AF_INET6, text, host, &network)) ||
            ret_proxies->count == ADDRESS_PROXIES_MAX)
            return text;
        bits += 128 - all_bits;
        ret_proxies->list[ret_proxies->count].network = first_bits(network, (uint32_t)bits);
        ret_proxies->list[ret_proxies->count++].bits = (uint32_t)bits;
    }
    return NULL;
}

bool address_is_proxy(const struct address_proxies *proxies, struct in6_addr address) {
    for (uint32_t i = 0; i < proxies->count; i++) {
        struct in6_addr network = first_bits(address, proxies->list[i].bits);
        if (IN6_ARE_ADDR_EQUAL(&network, &proxies->list[i].network))
            return true;
    }
    return false;
}

/* Some proxies add a port: "192.0.2.1:4711" or "[2001:db8::1]:4711". */
static bool parse_entry(const char *text, size_t length, struct in6_addr *ret_address) {
    const char *colon = memchr(text, ':', length), *bracket = memchr(text, ']', length);
    uint32_t ipv4;
    if (parse_ipv4(text, colon ? (size_t)(colon - text) : length, &ipv4)) {
        *ret_address = address_of_ipv4(ipv4);
        return true;
    }
    if (*text == '[' && bracket)
        length = (size_t)(bracket - ++text);
    return parse(AF_INET6, text, length, ret_address);
}

void address_forwarded(const struct address_proxies *proxies, const char *header,
                       struct in6_addr peer, struct in6_addr *client) {
    for (; *(header += strspn(header, SEPARATORS)); header += strcspn(header, SEPARATORS)) {
        struct in6_addr entry;
        if (!parse_entry(header, strcspn(header, SEPARATORS), &entry))
            *client = peer;
        else if (!address_is_proxy(proxies, entry))
            *client = entry;
    }
}

const char *address_format(const struct in6_addr *address, char ret_text[INET6_ADDRSTRLEN]) {
    if (IN6_IS_ADDR_V4MAPPED(address))
        return inet_ntop(AF_INET, address->s6_addr + 12, ret_text, INET6_ADDRSTRLEN);
    return inet_ntop(AF_INET6, address, ret_text, INET6_ADDRSTRLEN);
}

bool address_url_is_https(const char *url) {
    return !strncmp(url, "https://", 8) && !strchr("/?#", url[8]);
}

bool address_url_is_loopback(const char *url) {
    if (strncmp(url, "http://", 7) != 0)
        return false;
    const char *host = url + 7;
    size_t length = !strncmp(host, "[::1]", 5) ? 5 : strcspn(host, ":/");
    const char *rest = host + length;
    uint32_t ipv4;
    if (*rest == ':')
        rest += 1 + strspn(rest + 1, DIGITS);
    if (*rest && *rest != '/')
        return false;
    return !strncmp(host, "[::1]", 5) || (length == 9 && !strncmp(host, "localhost", 9)) ||
           (parse_ipv4(host, length, &ipv4) && ipv4 >> 24 == IN_LOOPBACKNET);
}
