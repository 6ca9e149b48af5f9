/* The part of `maroonctl install` for a node that has a network port of its own.
 *
 * The node's unit prepares the port and the hugepages before each start, so they return by themselves after a
 * reboot or a replaced card. */
#include <string.h>
#include <unistd.h>

#include "common/embedded.h"
#include "common/io.h"
#include "common/mellanox.h"
#include "ctl/ctl_progress.h"
#include "ctl/setup/setup.h"

#define PREFLIGHT_UNIT "/run/systemd/system/maroon-preflight.service"
#define PREFLIGHT_LOG "/run/maroon-preflight.log"
#define COMMAND_LINE_BYTES 4096

extern const struct embedded_file setup_drop_ins[];

static const char *drop_in_for(const char *fabric, const char *port) {
    const char *name = setup_format("%s.conf", mellanox_is_port(port) ? "mlx5" : fabric);
    const struct embedded_file *file = setup_drop_ins;
    while (file->path && strcmp(file->path, name) != 0)
        file++;
    return file->path ? file->text : "";
}

static bool has_kernel_parameters(const char *cpus) {
    char text[COMMAND_LINE_BYTES] = "";
    (void)io_read_file("/proc/cmdline", text, sizeof text - 1);
    return strstr(text, setup_format("isolcpus=%s", cpus)) != NULL;
}

bool setup_plan_port(json_t *bundle) {
    const char *fabric = ctl_said(bundle, "fabric"), *port = ctl_said(bundle, "port");
    const char *cpus = ctl_said(bundle, "cpus");
    if (!*port)
        return true;
    if (!has_kernel_parameters(cpus))
        setup_print_kernel_parameters(cpus);
    if (!SETUP_RUN("sh", "-c", "PATH=$PATH:/usr/sbin maroon-nic prepare --dry-run $0 $1 >/dev/null",
                   fabric, port))
        return ctl_fail("the node cannot have the port %s, so nothing was installed", port);

    json_t *files = json_object_get(bundle, "files");
    json_t *values = ctl_must(json_pack("{ss ss}", "fabric", fabric, "port", port));
    if (strcmp(fabric, "pci") == 0)
        json_object_set_new(values, "pci-port", json_string(port));
    json_object_set_new(files, SETUP_NODE_DROP_IN,
                        json_string(setup_format("%s%s%s", ctl_said(files, SETUP_NODE_DROP_IN),
                                                 setup_render("port-unit.conf", values),
                                                 drop_in_for(fabric, port))));
    json_decref(values);
    return true;
}

/* A copy of the node's unit has exactly its privileges, and an interrupted command leaves the node's own alone. */
static bool write_preflight_unit(void) {
    json_t *values = ctl_must(json_pack("{ss}", "log", PREFLIGHT_LOG));
    const char *changes = setup_render("preflight-unit.conf", values);
    json_decref(values);
    return SETUP_RUN("sh", "-c", "{ systemctl cat maroon-node.service && echo \"$1\"; } >$0",
                     PREFLIGHT_UNIT, changes) &&
           SETUP_RUN("systemctl", "daemon-reload");
}

bool setup_try_port(const json_t *bundle) {
    if (!json_object_get(bundle, "port") ||
        SETUP_RUN("systemctl", "is-active", "--quiet", "maroon-node.service"))
        return true;
    (void)unlink(PREFLIGHT_LOG);
    /* A node that keeps failing would compete for the port. */
    const bool passed = SETUP_RUN("systemctl", "stop", "maroon-node.service") &&
                        write_preflight_unit() &&
                        SETUP_RUN("systemctl", "start", "--quiet", "maroon-preflight.service");
    const char *report = setup_exists(PREFLIGHT_LOG) ? setup_read(PREFLIGHT_LOG) : NULL;
    if (report)
        fputs(report, stdout);
    (void)unlink(PREFLIGHT_LOG);
    (void)unlink(PREFLIGHT_UNIT);
    return passed || ctl_fail("the node's preflight has failed; correct that, and install again");
}
