#include "common/forecast.h"

#include <string.h>

#define INTERVAL_US UINT64_C(300000000)
#define THIRD_SAMPLES ((FORECAST_SAMPLES - 1) / 3)
#define HORIZON_S 3.2e9 /* a century */

void forecast_observe(struct forecast *forecast, uint64_t time_us, uint64_t value) {
    if (forecast->count) {
        uint64_t newest_us = forecast->samples[forecast->count - 1].time_us;
        if (time_us < newest_us)
            forecast->count = 0;
        else if (time_us - newest_us < INTERVAL_US)
            return;
    }
    if (forecast->count == FORECAST_SAMPLES) {
        forecast->count--;
        memmove(forecast->samples, forecast->samples + 1,
                forecast->count * sizeof forecast->samples[0]);
    }
    forecast->samples[forecast->count++] = (struct forecast_sample){time_us, value};
}

double forecast_rate(const struct forecast *forecast) {
    double lowest = 0;
    if (forecast->count < FORECAST_SAMPLES)
        return 0;
    for (uint32_t i = 0; i + THIRD_SAMPLES < FORECAST_SAMPLES; i += THIRD_SAMPLES) {
        const struct forecast_sample *from = &forecast->samples[i], *to = from + THIRD_SAMPLES;
        int64_t growth = (int64_t)(to->value - from->value);
        if (growth <= 0)
            return 0;
        double rate = (double)growth * 1e6 / (double)(to->time_us - from->time_us);
        if (i == 0 || rate < lowest)
            lowest = rate;
    }
    return lowest;
}

uint64_t forecast_full_in_s(const struct forecast *forecast, uint64_t used, uint64_t limit) {
    if (used >= limit)
        return 0;
    double rate = forecast_rate(forecast), left = (double)(limit - used);
    return left < rate * HORIZON_S ? (uint64_t)(left / rate) : FORECAST_NEVER;
}
