#include "dataplane/net/link_log.h"

#include "common/log.h"

void link_log(const char *device, bool lost) {
    if (lost)
        mrn_log_warning("link_lost",
                        "interface=%s do=\"no packets pass until the link is back: check the "
                        "cable, the switch port, and whether the interface is up\"",
                        device);
    else
        mrn_log_info("link_back", "interface=%s", device);
}
