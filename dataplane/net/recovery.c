/* Notices a dead port, and resets it in place. The carrier's thread does this, because a driver may
 * take seconds.
 *
 *   WORKING --a reset request, a removal, a stall or an empty pool--> RESETTING --the port starts--> WORKING
 *   RESETTING --ATTEMPTS_MAX attempts without lasting success--> FAILED --the port starts--> WORKING
 *
 * With af_packet and af_xdp, the kernel resets the card. Their port dies while its pool is empty, and when its
 * interface is removed. The latter is final, because its sockets belong to that interface. */
#define ALLOW_EXPERIMENTAL_API /* device events, until DPDK 23.11 */
#include <errno.h>
#include <net/if.h>
#include <rte_dev.h>
#include <rte_ethdev.h>
#include <sys/ioctl.h>

#include "common/clock.h"
#include "dataplane/net/internal.h"

#define STALL_US 2000000 /* far longer than the flow control of a working switch pauses a card */
#define SILENT_LOOKS 12  /* three seconds; some cards update their counters only once a second */
#define STARVED_LOOKS 12
#define RETRY_MS 1000
#define ATTEMPTS_MAX 10
#define LASTING_MS 10000 /* a port that has worked for this long has recovered */

static const char STARVED[] = "all packet buffers stay in use";
static const enum rte_eth_event_type EVENTS[] = {RTE_ETH_EVENT_INTR_RESET, RTE_ETH_EVENT_INTR_RMV,
                                                 RTE_ETH_EVENT_RECOVERY_FAILED};

/* ---- events, on DPDK's threads ---- */

static int on_port_event(uint16_t port_id, enum rte_eth_event_type event, void *context,
                         void *unused) {
    struct net_recovery *recovery = context;
    (void)port_id;
    (void)unused;
    atomic_store(event == RTE_ETH_EVENT_INTR_RESET ? &recovery->wants_reset : &recovery->is_removed,
                 true);
    return 0;
}

/* VFIO asks for the device back. The kernel finishes the removal only after we have released it. */
static void on_device_event(const char *name, enum rte_dev_event_type event, void *context) {
    struct net_recovery *recovery = context;
    (void)name;
    if (event == RTE_DEV_EVENT_REMOVE)
        atomic_store(&recovery->is_removed, true);
}

/* Returns 0 if there is no such interface, and -1 if that is unknown. */
static int interface_index(const struct net *net) {
    struct ifreq request = {0};
    if (net_interface_ask(net->config.ports[0].device, SIOCGIFINDEX, &request))
        return request.ifr_ifindex;
    return errno == ENODEV ? 0 : -1;
}

void net_recovery_watch(struct net *net) {
    struct net_recovery *recovery = &net->recovery;
    if (net_on_kernel_interface(net))
        recovery->interface_index = interface_index(net);
    if (net->config.fabric != NET_FABRIC_PCI)
        return;
    for (size_t i = 0; i < RTE_DIM(EVENTS); i++)
        (void)rte_eth_dev_callback_register(net->ports[0].id, EVENTS[i], on_port_event, recovery);
    (void)rte_dev_event_callback_register(net->config.ports[0].device, on_device_event, recovery);
    recovery->is_watching = true;
}

/* A callback that is running cannot be unregistered. */
void net_recovery_unwatch(struct net *net) {
    struct net_recovery *recovery = &net->recovery;
    if (!recovery->is_watching)
        return;
    recovery->is_watching = false;
    for (size_t i = 0; i < RTE_DIM(EVENTS); i++)
        while (rte_eth_dev_callback_unregister(net->ports[0].id, EVENTS[i], on_port_event,
                                               recovery) == -EAGAIN)
            sched_yield();
    while (rte_dev_event_callback_unregister(net->config.ports[0].device, on_device_event,
                                             recovery) == -EAGAIN)
        sched_yield();
}

/* ---- noticing ---- */

/* A card takes no packets while it has no link, so that time does not count. */
static bool is_stalled(struct net *net) {
    const bool has_link = !atomic_load(&net->carrier.lost);
    bool any = false;
    for (uint32_t i = 0; i < net->port_queues->tx_count; i++) {
        const uint64_t stalled_us = atomic_load(&net->port_queues->tx[i].stalled_us);
        uint64_t *excused_us = &net->recovery.excused_us[i];
        if (!has_link || stalled_us < *excused_us)
            *excused_us = stalled_us;
        any |= stalled_us - *excused_us >= STALL_US;
    }
    return any;
}

/* A port that sends little would take minutes to fill its ring, and a virtual function can miss the notice
 * of a reset. So the card's own counter must follow the frames that it takes, if it has shown that it counts. */
static bool is_silent(struct net *net) {
    struct net_recovery *recovery = &net->recovery;
    struct rte_eth_stats stats;
    uint64_t own_count = 0;
    if (rte_eth_stats_get(net->ports[0].id, &stats) != 0)
        return false;
    for (uint32_t i = 0; i < net->port_queues->tx_count; i++)
        own_count += atomic_load(&net->port_queues->tx[i].sent_count);

    const bool has_sent = stats.opackets != recovery->progress.card_count;
    recovery->progress.counts |= has_sent;
    if (has_sent || atomic_load(&net->carrier.lost)) {
        recovery->progress.card_count = stats.opackets;
        recovery->progress.own_count = own_count;
    }
    const bool is_due = recovery->progress.counts && own_count != recovery->progress.own_count;
    recovery->progress.silent_looks = is_due ? recovery->progress.silent_looks + 1 : 0;
    return recovery->progress.silent_looks >= SILENT_LOOKS;
}

/* Without buffers, a port can neither send nor receive. */
static bool is_starved(struct net *net) {
    struct net_recovery *recovery = &net->recovery;
    recovery->starved_looks = net_pool_is_empty(net) ? recovery->starved_looks + 1 : 0;
    return recovery->starved_looks >= STARVED_LOOKS;
}

static bool is_interface_removed(struct net *net) {
    struct net_recovery *recovery = &net->recovery;
    const int index = interface_index(net);
    if (recovery->interface_index > 0 && index >= 0 && index != recovery->interface_index)
        atomic_store(&recovery->is_removed, true);
    return atomic_load(&recovery->is_removed);
}

/* Returns NULL while the port works. */
static const char *cause_of_death(struct net *net) {
    struct net_recovery *recovery = &net->recovery;
    if (is_starved(net))
        return STARVED;
    if (net_on_kernel_interface(net))
        return is_interface_removed(net) ? "the interface was removed" : NULL;
    if (atomic_load(&recovery->is_removed))
        return "the card was removed";
    if (atomic_load(&recovery->wants_reset))
        return "the card asks for a reset";
    return is_stalled(net) || is_silent(net) ? "the card has a link, but sends no packets" : NULL;
}

/* ---- resetting ---- */

/* Drivers without a reset of their own reset the card when it starts. */
static bool reset_port(struct net *net, char *ret_error) {
    const uint16_t id = net->ports[0].id;
    int error = rte_eth_dev_reset(id);
    if (error == -ENOTSUP)
        error = rte_eth_dev_stop(id);
    if (error)
        net_text(ret_error, "the driver cannot reset the card: %s", rte_strerror(-error));
    return !error && !net_port_start(net, 0, ret_error);
}

static bool attach_again(struct net *net, char *ret_error) {
    net_port_detach(net);
    return !net_port_attach(net, ret_error) && !net_port_start(net, 0, ret_error);
}

static bool revive_interface(struct net *net, char *ret_error) {
    if (is_interface_removed(net)) {
        net_text(ret_error, "only a restart can open a new interface");
        return false;
    }
    net_backlog_reclaim(net, &net->port_queues->tx[0]); /* its only queue */
    if (!net_pool_is_empty(net))
        return true;
    net_text(ret_error, "%s", STARVED);
    return false;
}

/* A plain reset is tried only once. Attaching the device again also lets the kernel reset it. */
static bool revive(struct net *net, char *ret_error) {
    struct net_recovery *recovery = &net->recovery;
    if (net_on_kernel_interface(net))
        return revive_interface(net, ret_error);
    atomic_store(&recovery->wants_reset, false);
    const bool is_removed = atomic_exchange(&recovery->is_removed, false);
    net_devices_lock();
    const bool revived =
        (!is_removed && recovery->attempt_count == 1 && reset_port(net, ret_error)) ||
        attach_again(net, ret_error);
    net_devices_unlock();
    return revived;
}

static void set_state(struct net *net, enum net_port_state state, const char *why) {
    if (atomic_exchange(&net->recovery.state, state) != state && net->config.port_told)
        net->config.port_told(net->config.ports[0].device, state, why);
}

bool net_recovery_look(struct net *net) {
    struct net_recovery *recovery = &net->recovery;
    if (atomic_load(&recovery->state) == NET_PORT_WORKING) {
        const char *cause = cause_of_death(net);
        if (!cause)
            return true;
        if (clock_now_ms() - recovery->attempt_ms >= LASTING_MS)
            recovery->attempt_count = 0;
        atomic_fetch_add(&recovery->death_count, 1);
        set_state(net, NET_PORT_RESETTING, cause);
        net_queues_suspend(net);
        net_queues_discard(net);
        for (uint32_t i = 0; i < net->port_queues->tx_count; i++) /* we may miss announcements */
            net_neighbors_doubt(net->port_queues->tx[i].neighbors);
        if (recovery->attempt_count >= ATTEMPTS_MAX) {
            recovery->attempt_ms = clock_now_ms(); /* gives the owner time to see the failure */
            set_state(net, NET_PORT_FAILED, "the port dies again after every reset");
        }
    }
    if (clock_now_ms() - recovery->attempt_ms < RETRY_MS)
        return false;

    char why[NET_TEXT_BYTES] = "";
    recovery->attempt_count++;
    const bool revived = revive(net, why);
    recovery->attempt_ms = clock_now_ms();
    if (revived) {
        recovery->progress = (struct net_progress){0};
        recovery->starved_looks = 0;
        net_queues_resume(net);
        atomic_fetch_add(&net->carrier.returns, 1);
        set_state(net, NET_PORT_WORKING, "");
    } else if (recovery->attempt_count >= ATTEMPTS_MAX) {
        set_state(net, NET_PORT_FAILED, why);
    }
    return revived;
}
