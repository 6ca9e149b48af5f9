/* mellanox: recognizes the cards of DPDK's driver mlx5, which keep their kernel driver.
 *
 * The vendor tells, because early in the boot a port may have no driver yet. Threads: any. */
#ifndef MAROON_MELLANOX_H
#define MAROON_MELLANOX_H

#include <stdio.h>
#include <string.h>

#include "common/io.h"

static inline bool mellanox_is_port(const char *pci_address) {
    char path[160], vendor[16] = "";
    snprintf(path, sizeof path, "/sys/bus/pci/devices/%.64s/vendor", pci_address);
    (void)io_read_file(path, vendor, sizeof vendor - 1);
    return strcmp(vendor, "0x15b3\n") == 0;
}

#endif
