#include "controlplane/arbiter/initial_settings.h"

#define LEADER_POLL_MS 1
#define POLL_MS 10
#define RESEND_NS UINT64_C(1000000000)

uint64_t initial_settings_next(const struct arbiter_genesis *genesis,
                               const struct mailbox_status *status) {
    for (uint32_t i = 0; i < WIRE_SETTINGS_COUNT; i++)
        if (genesis->initial_settings[i] && !atomic_load(&status->settings[i].was_set))
            return wire_setting_pack(wire_setting_at(i)->setting | WIRE_SETTING_INITIAL,
                                     genesis->initial_settings[i]);
    return 0;
}

/* The replica holds one proposal at a time, and drops it when it stops leading. */
static void on_tick(void *context) {
    struct initial_settings *settings = context;
    const struct mailbox_status *status = mailbox_status(settings->mailbox);
    struct mailbox_down message = {.kind = MAILBOX_DOWN_SETTING,
                                   .revision = initial_settings_next(settings->genesis, status)};
    uint64_t now_ns = loop_now_ns(settings->loop);
    struct mailbox_facts facts;
    if (!message.revision)
        return;
    mailbox_facts_read(status, &facts);
    bool leads = facts.role == MAILBOX_ROLE_LEADER && level_has(facts.level, FEATURE_MEMORY_BUDGET);
    if (leads && (message.revision != settings->sent || now_ns - settings->sent_ns >= RESEND_NS) &&
        mailbox_send_down(settings->mailbox, &message) == 0) {
        settings->sent = message.revision;
        settings->sent_ns = now_ns;
    }
    loop_timer_set(settings->loop, &settings->timer, leads ? LEADER_POLL_MS : POLL_MS, on_tick,
                   settings);
}

void initial_settings_start(struct initial_settings *settings, const struct arbiter *arbiter,
                            struct mailbox *mailbox) {
    *settings = (struct initial_settings){
        .loop = arbiter->setup.loop, .genesis = arbiter_genesis(arbiter), .mailbox = mailbox};
    on_tick(settings);
}

void initial_settings_stop(struct initial_settings *settings) {
    loop_timer_clear(settings->loop, &settings->timer);
}
