/* alarms: turns the texts of a program's alarms into the series of the metric maroon_alarm.
 *
 * Threads: any. Errors are those of the metric's stream. */
#ifndef MAROON_ALARMS_H
#define MAROON_ALARMS_H

#include <stdint.h>

#include "common/metrics.h"

enum alarm_source { ALARM_SOURCE_ANY, ALARM_SOURCE_NODE };

/* The bit of the alarm in alarms.def that has this text, or 0 if there is none. */
uint64_t alarm_bit(const char *text);

/* Writes one series for each alarm that the program can raise: 1 if its bit is in `raised`, else 0. */
void alarms_write(struct metric metric, enum alarm_source source, uint64_t raised);

#endif
