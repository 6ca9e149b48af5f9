#include <string.h>

#include "common/log.h"
#include "config/config.h"

void log_from_config(const struct config *config) {
    for (const char *note = config->notes; *note != '\0'; note += strcspn(note, "\n") + 1) {
        char line[256] = "";
        size_t length = strcspn(note, "\n");
        memcpy(line, note, length < sizeof line ? length : sizeof line - 1);
        mrn_log_warning("config", "note=%s", mrn_log_quote(line));
    }
}
