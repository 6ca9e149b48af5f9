/* Time zones in (maroon.zone). The C library reads the system's tzdata, and this file embeds the zone's
 * periods in the method's options. The years are fixed, so that builds are reproducible. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "schema/build/build.h"
#include "sdk/generator/plugin.h"
#include "transcode/pb.h"

#define ZONES "/usr/share/zoneinfo"
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/_+-"
#define FIRST_MINUTE (1577836800 / 60) /* 1 January 2020 */
#define END_MINUTE (4102444800 / 60)   /* 1 January 2100 */
#define DAY_MINUTES 1440               /* no zone has two transitions in a day */

static const char *zones_directory(void) {
    const char *directory = getenv("TZDIR");
    return directory != NULL && *directory != '\0' ? directory : ZONES;
}

/* Makes it this process's zone. The C library would take an unknown name for UTC. Names in lowercase, such
 * as localtime and right/UTC, depend on the machine or count leap seconds. */
static bool select_zone(const char *name) {
    char path[4096], magic[4];
    if (!isupper((unsigned char)*name) || name[strspn(name, NAME_CHARACTERS)] != '\0' ||
        strlen(name) >= SCHEMA_ZONE_NAME_BYTES)
        return false;
    snprintf(path, sizeof path, "%s/%s", zones_directory(), name);
    char *whole = realpath(path, NULL);
    FILE *file = whole != NULL ? fopen(whole, "re") : NULL;
    bool known = file != NULL && fread(magic, sizeof magic, 1, file) == 1 &&
                 memcmp(magic, "TZif", sizeof magic) == 0 && setenv("TZ", whole, 1) == 0;
    if (file != NULL)
        (void)fclose(file);
    free(whole);
    tzset();
    return known;
}

static int16_t offset_at(uint32_t minute) {
    const time_t time_s = (time_t)minute * 60;
    struct tm local = {0};
    (void)localtime_r(&time_s, &local);
    return (int16_t)(local.tm_gmtoff / 60);
}

static size_t find_periods(struct schema_zone_period ret_periods[SCHEMA_ZONE_PERIODS_MAX]) {
    size_t count = 1;
    ret_periods[0] = (struct schema_zone_period){0, offset_at(FIRST_MINUTE)};
    for (uint32_t day = FIRST_MINUTE; day < END_MINUTE && count < SCHEMA_ZONE_PERIODS_MAX;
         day += DAY_MINUTES) {
        const int16_t offset = ret_periods[count - 1].offset_minutes;
        uint32_t before = day, after = day + DAY_MINUTES;
        if (offset_at(after) == offset)
            continue;
        while (after - before > 1) {
            const uint32_t middle = before + (after - before) / 2;
            *(offset_at(middle) == offset ? &before : &after) = middle;
        }
        ret_periods[count++] = (struct schema_zone_period){after, offset_at(after)};
    }
    return count;
}

static void embed_periods(ProtobufCMessage *options) {
    struct schema_zone_period periods[SCHEMA_ZONE_PERIODS_MAX];
    const size_t length_bytes = find_periods(periods) * sizeof *periods;
    uint8_t *data = plugin_must(malloc(PB_VARINT_MAX_BYTES + length_bytes));
    uint8_t *at = data + pb_write_varint(data, length_bytes);
    memcpy(at, periods, length_bytes);
    options->unknown_fields =
        plugin_must(realloc(options->unknown_fields,
                            (options->n_unknown_fields + 1) * sizeof *options->unknown_fields));
    options->unknown_fields[options->n_unknown_fields++] =
        (ProtobufCMessageUnknownField){OPTION_ZONE_PERIODS, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
                                       (size_t)(at - data) + length_bytes, data};
}

void plugin_embed_zone(struct plugin_report *report, const char *method,
                       Schema__MethodOptions *options) {
    size_t name_bytes;
    const char *text = (const char *)build_option_bytes(options, OPTION_ZONE, &name_bytes);
    if (text == NULL)
        return;
    char *name = plugin_must(strndup(text, name_bytes));
    if (options->every == NULL || *options->every == '\0')
        plugin_diagnose(report, PLUGIN_ERROR, method,
                        "%s: (maroon.zone) is the time zone of (maroon.every); add a schedule, or "
                        "remove the zone",
                        method);
    else if (strlen(name) != name_bytes || !select_zone(name))
        plugin_diagnose(report, PLUGIN_ERROR, method,
                        "%s: (maroon.zone) = \"%.60s\" is not a time zone in %.200s (package "
                        "tzdata); use a name such as \"Europe/Berlin\"",
                        method, name, zones_directory());
    else
        embed_periods(&options->base);
    free(name);
}
