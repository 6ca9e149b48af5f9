/* Schedules in (maroon.every). Nodes of every release must read a schedule in the same way, so their
 * syntax (schema/clock.h) is fixed. This file translates other common cron syntax into it, explains
 * what cannot be translated, and warns about steps that do not mean "every N". */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "schema/clock.h"
#include "sdk/generator/plugin.h"

enum { MINUTE, HOUR, DAY, MONTH, WEEKDAY, FIELD_COUNT };
#define NUMBER_MAX 99999 /* larger numbers are read as this one */

static const char *const MONTHS[] = {"january",  "february", "march",  "april",     "may",
                                     "june",     "july",     "august", "september", "october",
                                     "november", "december", NULL};
static const char *const WEEKDAYS[] = {"sunday",   "monday", "tuesday",  "wednesday",
                                       "thursday", "friday", "saturday", NULL};

static const struct field {
    const char *name;
    uint32_t first, last;
    const char *const *names; /* of the values from `first` on */
} FIELDS[FIELD_COUNT] = {{"minute", 0, 59, NULL},
                         {"hour", 0, 23, NULL},
                         {"day of the month", 1, 31, NULL},
                         {"month", 1, 12, MONTHS},
                         {"day of the week", 0, 6, WEEKDAYS}};

struct schedule {
    struct plugin_report *report;
    const char *method, *text;
    FILE *out; /* the translation */
    bool refused;
};

/* One element of a comma-separated list. */
struct range {
    uint32_t from, to, step;
    bool any, has_step;
};

#define DIAGNOSE(s, severity, format, ...)                                                         \
    plugin_diagnose((s)->report, severity, (s)->method, "%s: (maroon.every) = \"%.60s\": " format, \
                    (s)->method, (s)->text, ##__VA_ARGS__)
#define REFUSE(s, ...) ((s)->refused = true, DIAGNOSE(s, PLUGIN_ERROR, __VA_ARGS__))

/* Reads a number, or at least three letters of a name. */
static bool take_value(const char **at, const struct field *field, uint32_t *ret_value) {
    size_t letters = 0;
    if (isdigit((unsigned char)**at)) {
        char *end;
        unsigned long number = strtoul(*at, &end, 10);
        *ret_value = number < NUMBER_MAX ? (uint32_t)number : NUMBER_MAX;
        *at = end;
        return true;
    }
    while (isalpha((unsigned char)(*at)[letters]))
        letters++;
    for (uint32_t i = 0; letters >= 3 && field->names != NULL && field->names[i] != NULL; i++)
        if (strncasecmp(*at, field->names[i], letters) == 0) {
            *ret_value = field->first + i;
            *at += letters;
            return true;
        }
    return false;
}

static bool parse_range(const char *at, const struct field *field, struct range *ret_range) {
    struct range range = {.from = field->first, .to = field->last, .step = 1};
    bool is_day = field == &FIELDS[DAY] || field == &FIELDS[WEEKDAY];
    range.any = *at == '*' || (*at == '?' && is_day);
    if (range.any) {
        at++;
    } else if (!take_value(&at, field, &range.from)) {
        return false;
    } else if (*at == '-') {
        at++;
        if (!take_value(&at, field, &range.to))
            return false;
    } else if (*at != '/' || range.from > range.to) { /* "5/15" runs to the field's last value */
        range.to = range.from;
    }
    range.has_step = *at == '/';
    at += range.has_step;
    if (range.has_step && !take_value(&at, &FIELDS[MINUTE], &range.step))
        return false;
    *ret_range = range;
    return *at == '\0';
}

static void warn_about_step(struct schedule *s, const struct field *field, const char *text,
                            const struct range *range) {
    uint32_t size = field->last - field->first + 1;
    if (range->step > range->to - range->from && !(range->any && range->step == size))
        DIAGNOSE(s, PLUGIN_WARNING,
                 "the step in `%s` exceeds its range, so only %s %u matches; for a longer "
                 "interval, use the next field, or mrn_sleep in a durable method",
                 text, field->name, range->from);
    else if (range->any && size % range->step != 0 && field <= &FIELDS[HOUR])
        DIAGNOSE(s, PLUGIN_WARNING,
                 "the step in `%s` starts again at %s 0, so one interval is %u instead of %u; "
                 "use a divisor of %u, or write `0-%u/%u` if this is intended",
                 text, field->name, size % range->step, range->step, size, field->last,
                 range->step);
}

static void write_range(FILE *out, const struct range *range) {
    bool single = range->step > range->to - range->from;
    if (range->any)
        fputc('*', out);
    else
        fprintf(out, single ? "%u" : "%u-%u", range->from, range->to);
    if (range->step > 1 && (range->any || !single))
        fprintf(out, "/%u", range->step < 999 ? range->step : 999);
}

static void translate_range(struct schedule *s, const struct field *field, const char *text) {
    struct range range;
    uint32_t most = field == &FIELDS[WEEKDAY] ? 7 : field->last; /* 7 is Sunday too */
    if (!parse_range(text, field, &range)) {
        bool quartz =
            field >= &FIELDS[DAY] &&
            (strchr(text, '#') != NULL ||
             (*text != '\0' && strchr("LlWw", *text) != NULL && !isalpha((unsigned char)text[1])) ||
             strpbrk(text, "LW") == text + strlen(text) - 1);
        if (quartz)
            REFUSE(s,
                   "`%s` is not supported: L, W and # do not exist here; run the method daily "
                   "and check the date in it",
                   text);
        else
            REFUSE(s,
                   "`%s` is not supported as the %s; write *, a value, a range (1-5), a step "
                   "(*/2, 1-5/2), or a list of these (1,3-5)",
                   text, field->name);
        return;
    }
    if (range.step == 0) {
        REFUSE(s, "the step in `%s` must be at least 1", text);
        return;
    }
    if (range.from < field->first || range.to < field->first || range.from > most ||
        range.to > most) {
        fputs(text, s->out); /* the schema's check names the allowed values */
        return;
    }
    if (field == &FIELDS[WEEKDAY] && range.from > range.to && range.from == 7)
        range.from = 0;
    if (field == &FIELDS[WEEKDAY] && range.from > range.to && range.to == 0)
        range.to = 7;
    if (range.from > range.to && range.has_step) {
        REFUSE(s, "a step is not supported in `%s`, which wraps around; list the values instead",
               text);
    } else if (range.from > range.to) {
        write_range(s->out, &(struct range){.from = range.from, .to = field->last, .step = 1});
        fputc(',', s->out);
        write_range(s->out, &(struct range){.from = field->first, .to = range.to, .step = 1});
    } else {
        if (range.step > 1)
            warn_about_step(s, field, text, &range);
        write_range(s->out, &range);
    }
}

static void translate_shorthand(struct schedule *s, const char *word) {
    static const char *const WORDS[][2] = {{"@hourly", "@hourly"},   {"@daily", "@daily"},
                                           {"@midnight", "@daily"},  {"@weekly", "@weekly"},
                                           {"@monthly", "@monthly"}, {"@yearly", "@yearly"},
                                           {"@annually", "@yearly"}};
    for (size_t i = 0; i < sizeof WORDS / sizeof WORDS[0]; i++)
        if (strcasecmp(word, WORDS[i][0]) == 0) {
            fputs(WORDS[i][1], s->out);
            return;
        }
    REFUSE(s, "this shorthand is not supported; write @hourly, @daily, @weekly, @monthly, @yearly, "
              "or five fields such as \"*/5 * * * *\"");
}

static void translate(struct schedule *s) {
    char *copy = plugin_must(strdup(s->text)), *words[FIELD_COUNT + 1], *rest = NULL;
    uint32_t count = 0;
    while (count <= FIELD_COUNT &&
           (words[count] = strtok_r(count == 0 ? copy : NULL, " \t\r\n", &rest)) != NULL)
        count++;
    if (count > 0 && strstr(words[0], "TZ=") != NULL)
        REFUSE(s, "name the time zone in the option (maroon.zone) instead");
    else if (count > 0 && *words[0] == '@')
        translate_shorthand(s, count == 1 ? words[0] : s->text);
    else if (count > FIELD_COUNT)
        REFUSE(s, "it has more than five fields; seconds and years are not supported, so write "
                  "minute, hour, day of the month, month and day of the week");
    else if (count < FIELD_COUNT)
        fputs(s->text, s->out); /* the schema's check lists the fields */
    else
        for (uint32_t i = 0; i < FIELD_COUNT; i++)
            for (const char *range; (range = strsep(&words[i], ",")) != NULL;) {
                translate_range(s, &FIELDS[i], range);
                fputs(words[i] != NULL ? "," : i < WEEKDAY ? " " : "", s->out);
            }
    free(copy);
}

static void check_method(struct plugin_report *report, const char *name, char **every) {
    struct schedule s = {.report = report, .method = name, .text = *every};
    struct schema_clock clock;
    char *translated = NULL;
    size_t length_bytes;
    s.out = plugin_must(open_memstream(&translated, &length_bytes));
    translate(&s);
    (void)plugin_must(fclose(s.out) == 0 ? translated : NULL);
    const char *wrong = schema_clock_parse(translated, &clock);
    if (!s.refused && wrong != NULL)
        REFUSE(&s, "%s", wrong);
    if (s.refused || schema_clock_parse(*every, &clock) != NULL) {
        free(*every);
        /* A valid stand-in keeps the schema's check from reporting the error again. */
        *every = plugin_must(strdup(s.refused ? "@daily" : translated));
    }
    free(translated);
}

void plugin_translate_schedules(struct plugin_report *report, Schema__File *file) {
    for (size_t i = 0; i < file->n_service; i++)
        for (size_t m = 0; m < file->service[i]->n_method; m++) {
            Schema__Method *method = file->service[i]->method[m];
            char name[3 * PLUGIN_NAME_BYTES];
            if (method->options == NULL)
                continue;
            snprintf(name, sizeof name, "%s%s%s.%s", file->package != NULL ? file->package : "",
                     file->package != NULL ? "." : "", file->service[i]->name, method->name);
            plugin_embed_zone(report, name, method->options);
            if (method->options->every != NULL && *method->options->every != '\0')
                check_method(report, name, &method->options->every);
        }
}
