/* The kernel's view of a card: whether a net may take it, and why DPDK could not open it. */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/mellanox.h"
#include "dataplane/net/internal.h"
#include <maroon/error.h>

#define PATH_BYTES 256
#define NAME_BYTES 64

/* ---- taking a device ---- */

static bool has_address(const char *interface) {
    struct ifaddrs *all;
    bool found = false;
    if (getifaddrs(&all))
        return false;
    for (const struct ifaddrs *each = all; each && !found; each = each->ifa_next) {
        const struct sockaddr *address = each->ifa_addr;
        const size_t length = strcspn(each->ifa_name, ":"); /* an alias is NAME:LABEL */
        if (!address || length != strlen(interface) ||
            strncmp(each->ifa_name, interface, length) != 0)
            continue;
        const struct sockaddr_in6 *ipv6 = (const void *)address;
        found = address->sa_family == AF_INET ||
                (address->sa_family == AF_INET6 && !IN6_IS_ADDR_LINKLOCAL(&ipv6->sin6_addr));
    }
    freeifaddrs(all);
    return found;
}

/* Stores the last component of the first path that matches. */
static bool find_entry(const char *pattern, char ret_name[NAME_BYTES]) {
    glob_t paths;
    if (glob(pattern, 0, NULL, &paths) != 0)
        return false;
    snprintf(ret_name, NAME_BYTES, "%s", strrchr(paths.gl_pathv[0], '/') + 1);
    globfree(&paths);
    return true;
}

/* A Mellanox port keeps its kernel interface, but DPDK's driver takes all frames away from it. */
static int refuse_shared_port(const char *device, char *ret_error) {
    char pattern[PATH_BYTES], interface[NAME_BYTES], upper[NAME_BYTES];
    snprintf(pattern, sizeof pattern, "/sys/bus/pci/devices/%s/net/*", device);
    if (!find_entry(pattern, interface))
        return 0;
    snprintf(pattern, sizeof pattern, "/sys/bus/pci/devices/%s/net/*/upper_*", device);
    const bool has_upper = find_entry(pattern, upper);
    if (!has_upper && !has_address(interface))
        return 0;
    net_text(
        ret_error,
        "the kernel uses %s as %s, which %s%s, and fabric pci would cut off that traffic: give "
        "the process a port of its own, or use fabric udp",
        device, interface, has_upper ? "carries " : "has an IP address",
        has_upper ? upper + strlen("upper_") : "");
    return MRN_ERR_INVALID;
}

/* Only VFIO keeps a second process away. With other drivers, it would reset the card or detach the first
 * process's XDP program. The kernel frees the name of an abstract socket when its process ends. */
static int lock_device(struct net *net, const char *device, char *ret_error) {
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "maroon/port/%.64s", device);
    net->claim_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (net->claim_fd < 0 || bind(net->claim_fd, (struct sockaddr *)&name, sizeof name) == 0 ||
        errno != EADDRINUSE)
        return 0;
    net_text(ret_error, "%s is in use by another process", device);
    return MRN_ERR_AGAIN;
}

int net_device_claim(struct net *net, char *ret_error) {
    const enum net_fabric fabric = net->config.fabric;
    const char *device = net->config.ports[0].device;
    if (fabric != NET_FABRIC_PCI && fabric != NET_FABRIC_AF_XDP)
        return 0;
    const int error = fabric == NET_FABRIC_PCI ? refuse_shared_port(device, ret_error) : 0;
    return error ? error : lock_device(net, device, ret_error);
}

/* ---- explaining a failure ---- */

static const char *link_target(const char *device, const char *link, char ret_path[PATH_BYTES]) {
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "/sys/bus/pci/devices/%s/%s", device, link);
    const ssize_t length = readlink(path, ret_path, PATH_BYTES - 1);
    ret_path[length > 0 ? length : 0] = '\0';
    return strrchr(ret_path, '/') ? strrchr(ret_path, '/') + 1 : "none";
}

/* Returns false if this process may open the file. */
static bool explain_denied(const char *path, const char *remedy, char *ret_error) {
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd >= 0)
        close(fd);
    else
        net_text(ret_error, "cannot open %s: %s; %s", path, strerror(errno),
                 errno == EBUSY ? "another process uses the card" : remedy);
    return fd < 0;
}

static void explain_vfio(const char *device, char *ret_error) {
    static const char REMEDY[] = "the process needs access to it, and a unit the drop-in pci.conf";
    char target[PATH_BYTES], path[PATH_BYTES];
    const char *group = link_target(device, "iommu_group", target);
    snprintf(path, sizeof path, "/dev/vfio/noiommu-%.32s", group);
    if (access(path, F_OK) != 0)
        snprintf(path, sizeof path, "/dev/vfio/%.32s", group);
    if (!explain_denied("/dev/vfio/vfio", REMEDY, ret_error) &&
        access(path, R_OK | W_OK) != 0) /* a group that DPDK has opened would seem busy */
        (void)explain_denied(path, REMEDY, ret_error);
}

static void explain_mlx5(const char *device, char *ret_error) {
    char path[PATH_BYTES], verbs[NAME_BYTES] = "uverbs0";
    snprintf(path, sizeof path, "/sys/bus/pci/devices/%s/infiniband_verbs/*", device);
    (void)find_entry(path, verbs);
    snprintf(path, sizeof path, "/dev/infiniband/%s", verbs);
    (void)explain_denied(path,
                         "a Mellanox port needs the modules mlx5_ib and ib_uverbs, and a unit the "
                         "drop-in mlx5.conf",
                         ret_error);
}

void net_device_explain(const char *device, char *ret_error) {
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "/sys/bus/pci/devices/%s", device);
    if (access(path, F_OK) != 0) {
        if (strchr(device, ':'))
            net_text(ret_error, "there is no PCI device %s; `maroon-nic list` shows the ports",
                     device);
        return;
    }

    const char *driver = link_target(device, "driver", path);
    if (strcmp(driver, "vfio-pci") == 0 && !mellanox_is_port(device))
        explain_vfio(device, ret_error);
    else if (strcmp(driver, "mlx5_core") == 0)
        explain_mlx5(device, ret_error);
    else if (!strstr(driver, "uio"))
        net_text(ret_error, "%s has the driver %s, which DPDK cannot use: run `maroon-nic bind %s`",
                 device, driver, device);
    else if (geteuid() != 0)
        net_text(ret_error, "%s has the driver %s, which only root can use", device, driver);
}
