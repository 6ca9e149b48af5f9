/* DPDK ports in another program. Its nets come and go, but EAL can start only once, so it runs until
 * the process ends, and each net attaches and detaches its own devices. A program that has started
 * EAL itself keeps it, and gets our devices beside its own. */
#include <dirent.h>
#include <rte_dev.h>
#include <rte_ethdev.h>
#include <rte_lcore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "dataplane/net/internal.h"
#include <maroon/error.h>

/* Without hugepages EAL's heap cannot grow. Its pages stay untouched until a net needs them. */
#define HEAP_NETS 8
#define FIRST_DEVICE_NUMBER 1000 /* above the numbers of the program's own virtual devices */
#define XDP_RELEASE_MS 5000
#define XDP_RETRY_US 100000
#define XDP_SOCKETS_MAX 256

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct net *open_nets[RTE_MAX_ETHPORTS];
static bool eal_has_failed;
static uint64_t xdp_busy_until_ms;

void net_devices_lock(void) {
    pthread_mutex_lock(&lock);
}

void net_devices_unlock(void) {
    pthread_mutex_unlock(&lock);
}

static bool uses_device(const struct net *net, const char *device) {
    for (uint32_t i = 0; i < net->config.port_count; i++)
        if (strcmp(net->config.ports[i].device, device) == 0)
            return true;
    return false;
}

static int reserve_devices(struct net *net, char *ret_error) {
    uint32_t free_slot = RTE_MAX_ETHPORTS;
    for (uint32_t slot = RTE_MAX_ETHPORTS; slot-- > 0;) {
        if (!open_nets[slot]) {
            free_slot = slot;
            continue;
        }
        for (uint32_t i = 0; i < net->config.port_count; i++) {
            const char *device = net->config.ports[i].device;
            if (!uses_device(open_nets[slot], device))
                continue;
            net_text(ret_error,
                     "%s is in use by another connection of this process: use that connection, "
                     "close it, or give this one another interface or link",
                     device);
            return MRN_ERR_EXISTS;
        }
    }
    if (free_slot == RTE_MAX_ETHPORTS) {
        net_text(ret_error, "DPDK supports %d ports in a process: close another connection",
                 RTE_MAX_ETHPORTS);
        return MRN_ERR_FULL;
    }
    open_nets[free_slot] = net;
    net->first_device_number = FIRST_DEVICE_NUMBER + free_slot * NET_PORTS_MAX;
    return 0;
}

static int ensure_eal(const struct net *net, char *ret_error) {
    if (eal_has_failed) {
        net_text(ret_error, "DPDK's environment failed to start earlier, and a process cannot "
                            "start it twice: correct the settings and restart the program");
        return MRN_ERR_UNAVAILABLE;
    }
    if (rte_lcore_count() > 0)
        return 0;

    struct net_eal_config eal = net_eal_config_of(net);
    if (eal.hugepages == NET_HUGEPAGES_AUTO && !net_hugepages_free(eal.memory_mb))
        eal.hugepages = NET_HUGEPAGES_OFF;
    /* VFIO would lock all of the heap into memory. */
    const bool needs_reserve = eal.hugepages == NET_HUGEPAGES_OFF && !eal.pci;
    if (needs_reserve && !net->config.eal.memory_mb)
        eal.memory_mb *= HEAP_NETS;
    const int error = net_eal_start_embedded(&eal, ret_error);
    eal_has_failed = error != 0;
    return error;
}

/* net_ports_open reports a device that did not attach. */
static int attach_devices(struct net *net, char *ret_error) {
    if (net->config.fabric == NET_FABRIC_PCI) {
        if (!rte_eal_has_pci()) {
            net_text(ret_error, "DPDK's environment runs without PCI devices: open the "
                                "connection with fabric pci before those with other DPDK fabrics");
            return MRN_ERR_UNAVAILABLE;
        }
        net_port_probe(net);
        return 0;
    }
    char texts[NET_PORTS_MAX][NET_VDEV_BYTES];
    const char *arguments[NET_PORTS_MAX];
    const int count = net_ports_arguments(net, texts, arguments);
    for (int i = 0; i < count; i++)
        (void)rte_dev_probe(arguments[i] + strlen("--vdev="));
    return 0;
}

/* ---- AF_XDP ----
 *
 * DPDK 22.11's driver leaves its socket open when the port closes, which keeps the interface's queue
 * busy. It does not reveal the socket either, so we note which one appears while the port opens. */

struct xdp_sockets {
    uint32_t count;
    int fds[XDP_SOCKETS_MAX];
    ino_t inodes[XDP_SOCKETS_MAX];
};

static void list_xdp_sockets(struct xdp_sockets *ret_sockets) {
    DIR *directory = opendir("/proc/self/fd");
    const struct dirent *entry;
    ret_sockets->count = 0;
    if (!directory)
        return;
    while (ret_sockets->count < XDP_SOCKETS_MAX && (entry = readdir(directory)) != NULL) {
        const int fd = (int)strtol(entry->d_name, NULL, 10);
        int family = 0;
        socklen_t family_bytes = sizeof family;
        struct stat status;
        if (getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &family, &family_bytes) != 0 ||
            family != AF_XDP || fstat(fd, &status) != 0)
            continue;
        ret_sockets->fds[ret_sockets->count] = fd;
        ret_sockets->inodes[ret_sockets->count] = status.st_ino;
        ret_sockets->count++;
    }
    closedir(directory);
}

/* Returns its descriptor, or -1. */
static int find_xdp_socket(const struct xdp_sockets *sockets, ino_t inode) {
    for (uint32_t i = 0; i < sockets->count; i++)
        if (sockets->inodes[i] == inode)
            return sockets->fds[i];
    return -1;
}

/* Returns 0 unless exactly one is new, because the program may be opening one of its own. */
static ino_t new_xdp_socket(const struct xdp_sockets *before) {
    struct xdp_sockets now;
    uint32_t new_count = 0;
    ino_t inode = 0;
    list_xdp_sockets(&now);
    for (uint32_t i = 0; i < now.count; i++) {
        if (find_xdp_socket(before, now.inodes[i]) >= 0)
            continue;
        inode = now.inodes[i];
        new_count++;
    }
    return new_count == 1 ? inode : 0;
}

static void close_xdp_socket(ino_t inode) {
    struct xdp_sockets sockets;
    list_xdp_sockets(&sockets);
    const int fd = find_xdp_socket(&sockets, inode);
    if (fd >= 0)
        close(fd);
    xdp_busy_until_ms = clock_now_ms() + XDP_RELEASE_MS;
}

/* ---- opening and closing ---- */

/* Also removes devices whose ports failed to start. Returns the number of buffers still in use. */
static uint32_t close_ports(struct net *net) {
    for (uint32_t i = net->port_count; i < net->config.port_count; i++)
        (void)net_port_find(net, i);
    net_ports_close(net);
    net->port_count = 0;
    for (uint32_t i = 0; i < net->config.port_count; i++)
        net_port_remove_device(&net->ports[i]);
    if (net->xdp_inode)
        close_xdp_socket(net->xdp_inode);
    return net_pool_close(net);
}

static int open_ports(struct net *net, char *ret_error) {
    const int error = attach_devices(net, ret_error);
    return error ? error : net_open_dpdk(net, ret_error);
}

/* The kernel releases the queue of a closed socket in the background, and refuses a new one until then. */
static int open_xdp_port(struct net *net, char *ret_error) {
    struct xdp_sockets before;
    list_xdp_sockets(&before);
    int error = open_ports(net, ret_error);
    while (error == MRN_ERR_UNAVAILABLE && clock_now_ms() < xdp_busy_until_ms) {
        (void)close_ports(net);
        usleep(XDP_RETRY_US);
        error = open_ports(net, ret_error);
    }
    if (!error)
        net->xdp_inode = new_xdp_socket(&before);
    return error;
}

struct opening {
    struct net *net;
    char *error_text;
    int error;
};

static void *open_on_thread(void *argument) {
    struct opening *opening = argument;
    int error = reserve_devices(opening->net, opening->error_text);
    if (!error)
        error = net_device_claim(opening->net, opening->error_text);
    if (!error)
        error = ensure_eal(opening->net, opening->error_text);
    if (!error && opening->net->config.fabric == NET_FABRIC_AF_XDP)
        error = open_xdp_port(opening->net, opening->error_text);
    else if (!error)
        error = open_ports(opening->net, opening->error_text);
    opening->error = error;
    return NULL;
}

/* A child has none of EAL's threads, and shares its hugepages with the parent. */
static bool has_inherited_eal(void) {
    static _Atomic pid_t owner;
    pid_t first = 0;
    return !atomic_compare_exchange_strong(&owner, &first, getpid()) && first != getpid();
}

/* EAL pins the thread that starts it and makes it an lcore, and DPDK's threads inherit the signal
 * mask of their creator. A thread of our own keeps both away from the caller's. */
int net_embedded_open(struct net *net, char *ret_error) {
    struct opening opening = {.net = net, .error_text = ret_error};
    pthread_t thread;
    if (has_inherited_eal()) {
        net_text(ret_error, "DPDK does not survive a fork, and the parent process has used it: "
                            "fork before opening a connection, or use fabric udp");
        return MRN_ERR_UNSUPPORTED;
    }

    net_devices_lock();
    const int error = net_thread_create_on(NULL, &thread, open_on_thread, &opening);
    if (error)
        net_text(ret_error, "cannot start a thread to open the port");
    else
        pthread_join(thread, NULL);
    net_devices_unlock();
    return error ? error : opening.error;
}

uint32_t net_embedded_close(struct net *net) {
    uint32_t held_count = 0;
    net_links_settle(net);
    net_devices_lock();
    for (uint32_t slot = 0; slot < RTE_MAX_ETHPORTS; slot++) {
        if (open_nets[slot] != net)
            continue;
        open_nets[slot] = NULL;
        held_count = close_ports(net);
    }
    net_devices_unlock();
    return held_count;
}
