#include "controlplane/admin/admin_standby.h"

#include <string.h>
#include <sys/socket.h>

#include "controlplane/admin/admin_request.h"

#define CONNECTIONS_MAX 64u
#define TIMEOUT_S 2u

static enum MHD_Result respond(void *context, struct MHD_Connection *connection, const char *url,
                               const char *method, const char *version, const char *body,
                               size_t *body_bytes, void **request_context) {
    static char text[] =
        "{\"status\":\"waiting\",\"message\":\"this node waits to be added to the cluster\","
        "\"reason\":\"busy\"}\n";
    (void)context, (void)method, (void)version, (void)body, (void)request_context;
    *body_bytes = 0;
    struct MHD_Response *response =
        MHD_create_response_from_buffer(sizeof text - 1, text, MHD_RESPMEM_PERSISTENT);
    if (!response)
        return MHD_NO;
    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, "application/json");
    enum MHD_Result result = MHD_queue_response(
        connection, strcmp(url, "/healthz") ? MHD_HTTP_SERVICE_UNAVAILABLE : MHD_HTTP_OK, response);
    MHD_destroy_response(response);
    return result;
}

void admin_standby_serve(struct admin *admin) {
    if (!admin)
        return;
    if (!admin->standby && listen(admin->fd, CONNECTIONS_MAX) == 0)
        admin->standby =
            MHD_start_daemon(MHD_USE_EPOLL, 0, NULL, NULL, respond, NULL, MHD_OPTION_LISTEN_SOCKET,
                             admin->fd, MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX,
                             MHD_OPTION_CONNECTION_TIMEOUT, TIMEOUT_S, MHD_OPTION_END);
    if (admin->standby)
        MHD_run(admin->standby);
}

void admin_standby_stop(struct admin *admin) {
    if (!admin || !admin->standby)
        return;
    (void)MHD_quiesce_daemon(admin->standby); /* keeps the port open */
    MHD_stop_daemon(admin->standby);
    admin->standby = NULL;
}
