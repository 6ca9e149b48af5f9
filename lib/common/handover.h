/* handover: why a leader transfers leadership by itself (protocol.md §6). Pure. */
#ifndef MAROON_HANDOVER_H
#define MAROON_HANDOVER_H

enum handover_reason { HANDOVER_DISK, HANDOVER_EXECUTION, HANDOVER_ETCD, HANDOVER_JOURNAL };
#define HANDOVER_REASONS 4

/* The label in metrics and logs. */
static inline const char *handover_reason_name(enum handover_reason reason) {
    static const char *const names[HANDOVER_REASONS] = {"disk", "execution", "etcd", "journal"};
    return names[reason];
}

#endif
