/* messenger.v1.Messenger: rooms whose members watch the newest messages. */
#include "messenger.h"

#define PATIENCE (60 * MRN_SECOND)

enum mrn_code messenger_send(const struct messenger_message *request,
                             struct messenger_message *response) {
    struct messenger_room room;
    messenger_room_get(request->room, &room);
    room.count++;
    messenger_room_save(&room); /* wakes every call that waits for it */
    *response = *request;
    response->number = room.count;
    messenger_message_insert(response);
    return MRN_CODE_OK;
}

/* A watch of this method runs it again whenever a message is added to the room. */
enum mrn_code messenger_recent(const struct messenger_recent_request *request,
                               struct messenger_messages *response) {
    struct messenger_message_scan scan = messenger_message_in_room_down(request->room);
    mrn_page_start(messenger_message, &scan, request->page_token);
    response->messages_count = mrn_list(response->messages, messenger_message_next, &scan);
    mrn_copy(response->next_page_token, mrn_page_token(messenger_message, &scan));
    return MRN_CODE_OK;
}

enum mrn_code messenger_next(struct mrn_task *task, const struct messenger_next_request *request,
                             struct messenger_messages *response) {
    struct messenger_room room;
    messenger_room_get(request->room, &room);
    if (room.count <= request->after) /* after a quiet minute the list is empty */
        messenger_room_wait(task, &room, PATIENCE);
    struct messenger_message_scan scan =
        messenger_message_in_room_after(request->room, request->after);
    response->messages_count = mrn_list(response->messages, messenger_message_next, &scan);
    return MRN_CODE_OK;
}
