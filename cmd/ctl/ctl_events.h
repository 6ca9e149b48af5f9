/* ctl_events: prints the events of a call's history (docs/reference/reader-api.md) as lines of text.
 *
 * Threads: one. Errors: exits when out of memory. */
#ifndef MAROON_CTL_EVENTS_H
#define MAROON_CTL_EVENTS_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

struct ctl_events { /* start with zeros */
    uint64_t count;
    uint32_t step_rows; /* of the current step; only the first ones are printed */
};

void ctl_events_print(struct ctl_events *events, const json_t *event);
/* Call this after the last event. */
void ctl_events_end(struct ctl_events *events);

/* Whether a complete history starts with this event, which may be NULL. */
bool ctl_events_is_start(const json_t *event);

#endif
