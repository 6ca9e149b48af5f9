/* A plan as text, and the names of the --allow flags. */
#include <inttypes.h>
#include <string.h>

#include "schema/changes/plan.h"

/* ---- --allow ---- */

static const struct {
    const char *name;
    enum schema_mark mark;
} FLAGS[] = {{"package", SCHEMA_NEEDS_PACKAGE},
             {"stored-values", SCHEMA_NEEDS_STORED_VALUES},
             {"waiting-calls", SCHEMA_NEEDS_WAITING_CALLS},
             {"workers", SCHEMA_NEEDS_WORKERS}};
#define FLAG_COUNT (sizeof FLAGS / sizeof FLAGS[0])

bool schema_allow_parse(const char *list, uint32_t *ret_marks) {
    *ret_marks = 0;
    for (;; list++) {
        size_t length = strcspn(list, ","), i = 0;
        while (i < FLAG_COUNT &&
               (strlen(FLAGS[i].name) != length || strncmp(FLAGS[i].name, list, length) != 0))
            i++;
        if (i == FLAG_COUNT)
            return false;
        *ret_marks |= FLAGS[i].mark;
        list += length;
        if (*list == '\0')
            return true;
    }
}

const char *schema_allow_text(uint32_t marks, char ret_text[SCHEMA_ALLOW_TEXT_BYTES]) {
    size_t used = 0;
    *ret_text = '\0';
    for (size_t i = 0; i < FLAG_COUNT; i++)
        if (marks & FLAGS[i].mark)
            used += (size_t)snprintf(ret_text + used, SCHEMA_ALLOW_TEXT_BYTES - used, "%s%s",
                                     used > 0 ? "," : "", FLAGS[i].name);
    return ret_text;
}

/* ---- lines ---- */

/* 412,000 */
static void print_number(uint64_t number, FILE *out) {
    char digits[24];
    int count = snprintf(digits, sizeof digits, "%" PRIu64, number);
    for (int i = 0; i < count; i++)
        fprintf(out, "%c%s", digits[i], i + 1 < count && (count - i) % 3 == 1 ? "," : "");
}

static int width_of(const struct schema_plan *plan, bool subject) {
    enum { SUBJECT_LEAST = 10, SUBJECT_MOST = 24, WHAT_LEAST = 20, WHAT_MOST = 36 };
    size_t least = subject ? SUBJECT_LEAST : WHAT_LEAST, most = subject ? SUBJECT_MOST : WHAT_MOST;
    for (uint32_t i = 0; i < plan->count; i++) {
        const struct schema_change *change = &plan->changes[i];
        size_t length = strlen(subject ? change->subject : change->what);
        if (length > least && length <= most)
            least = length;
    }
    return (int)least;
}

/* " [--allow waiting-calls: 3 calls]" */
static void print_verdict(const struct schema_change *change, FILE *out) {
    char flags[SCHEMA_ALLOW_TEXT_BYTES];
    if (change->marks & SCHEMA_REFUSED) {
        fputs(" [refused]", out);
    } else if (change->marks & SCHEMA_NEEDS_ANY) {
        fprintf(out, " [--allow %s", schema_allow_text(change->marks, flags));
        if (change->calls > 0) {
            fputs(": ", out);
            print_number(change->calls, out);
            fputs(change->calls == 1 ? " call" : " calls", out);
        }
        fputs("]", out);
    }
}

/* "! Order      note -> remark      JSON has the name" */
static void print_change(const struct schema_change *change, FILE *out, int subject_width,
                         int what_width) {
    bool counted = change->rows != SCHEMA_NO_ROWS, noted = *change->note != '\0';
    fprintf(out, "%c %-*s ", change->marks == 0 ? ' ' : '!', subject_width, change->subject);
    if (*change->what != '\0' && (counted || noted))
        fprintf(out, "%-*s  ", what_width, change->what);
    else
        fputs(change->what, out);
    if (counted) {
        print_number(change->rows, out);
        fprintf(out, " row%s%s", change->rows == 1 ? "" : "s", noted ? ", " : "");
    }
    fputs(change->note, out);
    print_verdict(change, out);
    fputs("\n", out);
}

void schema_plan_print(const struct schema_plan *plan, FILE *out) {
    int subject_width = width_of(plan, true), what_width = width_of(plan, false);
    const char *clients = "old ones keep working";
    uint32_t widened = 0;
    for (uint32_t i = 0; i < plan->count; i++) {
        print_change(&plan->changes[i], out, subject_width, what_width);
        widened += (plan->changes[i].marks & SCHEMA_WIDENS_ACCESS) != 0;
    }
    if (widened > 0)
        fprintf(out, "! %-*s WIDER for %u method%s\n", subject_width, "access", widened,
                widened == 1 ? "" : "s");
    if (plan->marks & SCHEMA_REFUSED)
        clients = "notice nothing: this version cannot become active";
    else if (plan->marks & SCHEMA_BREAKS_CLIENTS)
        clients = "those that use what is marked get errors";
    fprintf(out, "  %-*s %s\n", subject_width, "clients", clients);
}
