#include "node/own_address.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <stdio.h>

#include "common/clock.h"

#define CHECK_INTERVAL_MS 1000

static bool is_local(uint32_t ipv4) {
    struct ifaddrs *all;
    bool found = false;
    if (getifaddrs(&all))
        return false;
    for (const struct ifaddrs *one = all; one && !found; one = one->ifa_next)
        found = one->ifa_addr && one->ifa_addr->sa_family == AF_INET &&
                ((const struct sockaddr_in *)(void *)one->ifa_addr)->sin_addr.s_addr == htonl(ipv4);
    freeifaddrs(all);
    return found;
}

bool own_address_moved(struct own_address *own, char ret_address[CONTROL_ADDRESS_MAX]) {
    if (!own->names || clock_now_ms() < own->next_check_ms)
        return false;
    own->next_check_ms = clock_now_ms() + CHECK_INTERVAL_MS;
    if (is_local(own->ipv4))
        return false;
    net_names_want(own->names, own->index);
    uint32_t ipv4 = net_names_found(own->names, own->index);
    if (!ipv4 || ipv4 == own->ipv4)
        return false;
    own->ipv4 = ipv4;
    snprintf(ret_address, CONTROL_ADDRESS_MAX, "%u.%u.%u.%u:%u", ipv4 >> 24, ipv4 >> 16 & 255,
             ipv4 >> 8 & 255, ipv4 & 255, own->port);
    return true;
}
