#include "common/alarms.h"

#include <assert.h>
#include <string.h>

static const struct {
    const char *label, *prefix;
    enum alarm_source source;
} alarms[] = {
#define ALARM(label, source, prefix) {#label, prefix, ALARM_SOURCE_##source},
#include "common/alarms.def"
};

#define ALARM_COUNT (sizeof alarms / sizeof *alarms)
static_assert(ALARM_COUNT <= 64, "each alarm has a bit");

uint64_t alarm_bit(const char *text) {
    for (size_t i = 0; text != NULL && i < ALARM_COUNT; i++)
        if (strncmp(text, alarms[i].prefix, strlen(alarms[i].prefix)) == 0)
            return UINT64_C(1) << i;
    return 0;
}

void alarms_write(struct metric metric, enum alarm_source source, uint64_t raised) {
    for (size_t i = 0; i < ALARM_COUNT; i++)
        if (alarms[i].source == ALARM_SOURCE_ANY || alarms[i].source == source)
            metric_series(metric, "alarm", alarms[i].label, raised >> i & 1);
}
