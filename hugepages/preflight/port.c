/* The port: who else needs it, and where it is. */
#include <arpa/inet.h>
#include <dirent.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "dataplane/net/socket_buffers.h"
#include "hugepages/need.h"
#include "hugepages/preflight/internal.h"

#define NAME_BYTES 32
#define TOWER_MOST 8 /* a VLAN on a bridge on a bond ... */
#define SSH_PORT 22

/* ---- a Linux interface: whom af_xdp would cut off ---- */

/* Whether `upper` is `name` or stands on it, as a bridge, bond or VLAN. */
static bool stands_on(const struct system *s, const char *upper, const char *name, uint32_t depth) {
    char path[SYSTEM_PATH_BYTES];
    bool found = !strcmp(upper, name);
    DIR *directory =
        found || !depth ? NULL : opendir(system_path(s, path, "sys/class/net/%s", upper));
    for (struct dirent *entry; !found && directory && (entry = readdir(directory)) != NULL;)
        if (!strncmp(entry->d_name, "lower_", 6))
            found = stands_on(s, entry->d_name + 6, name, depth - 1);
    if (directory)
        closedir(directory);
    return found;
}

/* Whether the kernel reaches `ipv4` (as the wire has it) over the interface; 0: the default route.
 */
static bool reaches_over(const struct system *s, uint32_t ipv4, const char *name) {
    char path[SYSTEM_PATH_BYTES], row[256], carrier[NAME_BYTES], best[NAME_BYTES] = "";
    uint32_t to, mask, metric, best_mask = 0, best_metric = UINT32_MAX;
    unsigned flags;
    FILE *routes = fopen(system_path(s, path, "proc/net/route"), "re");
    while (routes && fgets(row, sizeof row, routes)) {
        if (sscanf(row, "%31s %" SCNx32 " %*x %x %*u %*u %" SCNu32 " %" SCNx32, carrier, &to,
                   &flags, &metric, &mask) != 5 ||
            !(flags & 1) || (ipv4 & mask) != to || (!ipv4 && mask))
            continue;
        if (ntohl(mask) > ntohl(best_mask) || (mask == best_mask && metric < best_metric)) {
            snprintf(best, sizeof best, "%s", carrier);
            best_mask = mask;
            best_metric = metric;
        }
    }
    if (routes)
        fclose(routes);
    return best[0] && stands_on(s, best, name, TOWER_MOST);
}

static bool default_ipv6_over(const struct system *s, const char *name) {
    char path[SYSTEM_PATH_BYTES], row[256], to[40], carrier[NAME_BYTES];
    unsigned bits;
    bool found = false;
    FILE *routes = fopen(system_path(s, path, "proc/net/ipv6_route"), "re");
    while (!found && routes && fgets(row, sizeof row, routes))
        found = sscanf(row, "%39s %x %*s %*s %*s %*s %*s %*s %*s %31s", to, &bits, carrier) == 3 &&
                !bits && strspn(to, "0") == strlen(to) && strcmp(carrier, "lo") &&
                stands_on(s, carrier, name, TOWER_MOST);
    if (routes)
        fclose(routes);
    return found;
}

/* Whether somebody is logged in here over the interface: "N: ADDRESS:PORT PEER:PORT STATE". */
static bool ssh_over(const struct system *s, const char *table, const char *name) {
    char path[SYSTEM_PATH_BYTES], row[512], own[40];
    unsigned port, state;
    bool found = false;
    FILE *connections = fopen(system_path(s, path, "proc/net/%s", table), "re");
    while (!found && connections && fgets(row, sizeof row, connections)) {
        if (sscanf(row, "%*u: %39[0-9A-F]:%x %*s %x", own, &port, &state) != 3 ||
            port != SSH_PORT || state != 1 || strlen(own) < 8)
            continue;
        uint32_t ipv4 = (uint32_t)strtoul(own + strlen(own) - 8, NULL, 16);
        found = (strlen(own) == 8 || strstr(own, "FFFF0000")) && ipv4 &&
                (ntohl(ipv4) >> 24) != 127 && reaches_over(s, ipv4, name);
    }
    if (connections)
        fclose(connections);
    return found;
}

/* Of "HOST:PORT" or a URL, when the host is a number; 0: a name, all addresses, or this machine. */
static uint32_t address_in(const char *text) {
    char host[64];
    struct in_addr a;
    const char *begin = strstr(text, "://");
    snprintf(host, sizeof host, "%.63s", begin ? begin + 3 : text);
    host[strcspn(host, ":/,")] = '\0';
    return inet_pton(AF_INET, host, &a) == 1 && ntohl(a.s_addr) >> 24 != 127 ? a.s_addr : 0;
}

const char *preflight_cut_off(const struct config *g, const struct system *s) {
    const char *name = g->device;
    uint32_t ipv4 = address_in(g->program == CONFIG_GATEWAY ? g->http_address : g->admin);
    if (reaches_over(s, 0, name) || default_ipv6_over(s, name))
        return "the default route";
    if (ssh_over(s, "tcp", name) || ssh_over(s, "tcp6", name))
        return "ssh";
    if (ipv4 && reaches_over(s, ipv4, name))
        return g->program == CONFIG_GATEWAY ? "the HTTP port" : "the admin port";
    for (const char *at = g->program == CONFIG_GATEWAY ? NULL : g->etcd_endpoints; at && *at;
         at = strchr(at, ',')) {
        at += *at == ',';
        if ((ipv4 = address_in(at)) != 0 && reaches_over(s, ipv4, name))
            return "the way to etcd";
    }
    return NULL;
}

/* ---- where it is ---- */

static void port_numa(struct preflight *p) {
    const struct config *g = p->config;
    char why[HUGEPAGES_WHY_BYTES];
    struct config only_port = *g, only_cpu = *g;
    bool two = system_exists(p->system, "sys/devices/system/node/node1");
    if (!two) {
        preflight_say(p, PREFLIGHT_OK, "numa", "one NUMA node");
        return;
    }
    only_port.cpu_count = 0;
    uint32_t of_port = hugepages_need_where(&only_port, p->system, why);
    if (strncmp(why, "the port", 8)) {
        preflight_say(p, g->cpu_count ? PREFLIGHT_OK : PREFLIGHT_WARN, "numa",
                      g->cpu_count ? "several NUMA nodes; the port is at none, or says not which"
                                   : "several NUMA nodes, and threads are not pinned: set `cpus`");
        return;
    }
    only_cpu.device[0] = '\0';
    for (uint32_t i = 0; i < g->cpu_count; i++) {
        only_cpu.cpu[0] = g->cpu[i];
        only_cpu.cpu_count = 1;
        uint32_t of_cpu = hugepages_need_where(&only_cpu, p->system, why);
        if (of_cpu != of_port) {
            preflight_say(p, PREFLIGHT_WARN, "numa",
                          "the port is on NUMA node %" PRIu32 ", CPU %" PRIu32 " on %" PRIu32
                          ": each packet crosses over; take `cpus` from /sys/devices/system/node/"
                          "node%" PRIu32 "/cpulist",
                          of_port, g->cpu[i], of_cpu, of_port);
            return;
        }
    }
    preflight_say(p, g->cpu_count ? PREFLIGHT_OK : PREFLIGHT_WARN, "numa",
                  g->cpu_count ? "port and `cpus` are on NUMA node %" PRIu32
                               : "the port is on NUMA node %" PRIu32 ", threads are not pinned",
                  of_port);
}

/* The guard comes first, because opening the port would cut the others off. For pci, the net has its own. */
static void port_device(struct preflight *p) {
    const struct config *g = p->config;
    const char *other = g->fabric == CONFIG_FABRIC_AF_XDP ? preflight_cut_off(g, p->system) : NULL;
    if (other)
        preflight_say(p, PREFLIGHT_FAIL, "port",
                      "%s carries %s, too, and fabric af_xdp takes every frame from the kernel: "
                      "choose an interface of its own, or fabric = af_packet",
                      g->device, other);
    else if (p->system->root[0])
        preflight_say(p, PREFLIGHT_OK, "port", "%s is not tried under another root", g->device);
    else
        preflight_try_port(p);
}

bool preflight_socket_buffers_are_small(char ret_why[PREFLIGHT_WHY_BYTES]) {
    const int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    const uint32_t granted_bytes = net_socket_buffers_grow(fd);
    close(fd);
    snprintf(ret_why, PREFLIGHT_WHY_BYTES,
             "the kernel limits UDP socket buffers to %" PRIu32
             " KiB, so bursts lose packets; on the host, "
             "run sysctl -w net.core.rmem_max=%d net.core.wmem_max=%d",
             granted_bytes >> 10, NET_SOCKET_BUFFER_BYTES, NET_SOCKET_BUFFER_BYTES);
    return granted_bytes < NET_SOCKET_BUFFER_BYTES;
}

void preflight_port(struct preflight *p) {
    char why[PREFLIGHT_WHY_BYTES];
    port_numa(p);
    if (p->config->fabric == CONFIG_FABRIC_UDP && !p->system->root[0] &&
        preflight_socket_buffers_are_small(why))
        preflight_say(p, PREFLIGHT_WARN, "buffers", "%s", why);
    switch (p->config->fabric) {
    case CONFIG_FABRIC_PCI:
    case CONFIG_FABRIC_AF_PACKET:
    case CONFIG_FABRIC_AF_XDP: port_device(p); break;
    case CONFIG_FABRIC_UDP:
    case CONFIG_FABRIC_MEMIF:
    case CONFIG_FABRIC_VIRTIO_USER:
    case CONFIG_FABRIC_VHOST:
        preflight_say(p, PREFLIGHT_OK, "port", "fabric %s needs no device",
                      config_fabric_name(p->config->fabric));
        break;
    }
}
