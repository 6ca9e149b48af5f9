/* forecast: estimates how fast a quantity grows, from samples of the last hour.
 *
 * The estimate is the lowest growth rate among the three thirds of that hour. A burst falls into
 * at most two of them, so only sustained growth counts.
 *
 * Pure. A zeroed struct has no samples. */
#ifndef MAROON_FORECAST_H
#define MAROON_FORECAST_H

#include <stdint.h>

#define FORECAST_SAMPLES 13 /* five minutes apart */
#define FORECAST_NEVER UINT64_MAX
#define FORECAST_ALARM_S 86400 /* a limit that will be reached within this time raises an alarm */

struct forecast {
    struct forecast_sample {
        uint64_t time_us, value;
    } samples[FORECAST_SAMPLES]; /* oldest first */
    uint32_t count;
};

/* Call this often; it keeps the samples that it needs. `value` may wrap around. If the time goes
 * back, the forecast starts again. */
void forecast_observe(struct forecast *forecast, uint64_t time_us, uint64_t value);

/* Returns the growth per second: 0 if there is none, or less than an hour has been observed. */
double forecast_rate(const struct forecast *forecast);

/* Returns the seconds until `used` reaches `limit` at that rate, or FORECAST_NEVER. */
uint64_t forecast_full_in_s(const struct forecast *forecast, uint64_t used, uint64_t limit);

#endif
