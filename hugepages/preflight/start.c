#include "common/log.h"
#include "hugepages/preflight/internal.h"

void preflight_warn(const struct config *g) {
    const struct system system = {""};
    char why[PREFLIGHT_WHY_BYTES];
    if (preflight_memory_is_short(g, &system, why))
        mrn_log_warning("memory_short", "why=%s", mrn_log_quote(why));
    if (preflight_cpus_are_few(g, &system, why))
        mrn_log_warning("few_cpus", "why=%s", mrn_log_quote(why));
    if (g->fabric == CONFIG_FABRIC_UDP && preflight_socket_buffers_are_small(why))
        mrn_log_warning("socket_buffers_small", "why=%s", mrn_log_quote(why));
    if (g->security == CONFIG_SECURITY_PERMISSIVE)
        mrn_log_warning("udp_open", "do=\"" CONFIG_PERMISSIVE_WARNING "\"");
    else if (g->program == CONFIG_NODE && config_udp_is_open(g))
        mrn_log_warning("udp_open", "port=%u do=\"" CONFIG_UDP_OPEN_WARNING "\"", g->port);
    if (g->program == CONFIG_NODE && g->durability == CONFIG_DURABILITY_MEMORY && !g->joins &&
        g->node_count > 1 && g->quorum == g->node_count)
        mrn_log_warning(
            "no_restart_tolerated",
            "nodes=%u quorum=%u do=\"the first restart of any node can stop this "
            "cluster permanently: set durability = disk, or run more nodes than the quorum\"",
            g->node_count, g->quorum);
    if (g->program == CONFIG_NODE && g->durability_auto &&
        g->durability == CONFIG_DURABILITY_MEMORY)
        mrn_log_warning("not_durable", "do=\"a single node loses its data when it stops: set "
                                       "durability = disk, or memory to silence this warning\"");
    const char *other = g->fabric == CONFIG_FABRIC_AF_XDP ? preflight_cut_off(g, &system) : NULL;
    if (other)
        mrn_log_warning("interface_shared",
                        "interface=%s carries=%s do=\"fabric af_xdp takes every frame from the "
                        "kernel, and these no longer arrive: choose an interface of its own, or "
                        "fabric = af_packet\"",
                        g->device, mrn_log_quote(other));
}
