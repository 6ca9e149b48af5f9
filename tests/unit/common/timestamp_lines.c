/* Runs timestamp_read for test_timestamp.py. Each line of the input has a form, a zone, a first year and
 * a text, separated by tabs. Each line of the output has seconds and nanoseconds, or the problem. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/timestamp.h"

int main(void) {
    char line[1024];
    while (fgets(line, sizeof line, stdin)) {
        char *rest = line;
        struct timestamp_rules rules = {0};
        struct timestamp time;
        line[strcspn(line, "\n")] = '\0';
        rules.form = (enum timestamp_form)strtol(strsep(&rest, "\t"), NULL, 10);
        const char *zone = strsep(&rest, "\t");
        if (*zone && !timestamp_zone_read(zone, &rules.zone))
            return 1;
        rules.first_year = (int)strtol(strsep(&rest, "\t"), NULL, 10);
        rules.allows_packed = rules.form != TIMESTAMP_ANY;

        const enum timestamp_result result = timestamp_read(rest, &rules, &time);
        if (result == TIMESTAMP_OK)
            printf("%" PRId64 " %" PRId32 "\n", time.seconds, time.nanos);
        else
            puts(timestamp_problem(result));
    }
    return 0;
}
