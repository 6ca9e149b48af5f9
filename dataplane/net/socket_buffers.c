#include "dataplane/net/socket_buffers.h"

#include <sys/socket.h>

static uint32_t grow(int fd, int option, int privileged_option) {
    int bytes = NET_SOCKET_BUFFER_BYTES;
    socklen_t length = sizeof bytes;
    if (setsockopt(fd, SOL_SOCKET, privileged_option, &bytes, length) != 0)
        (void)setsockopt(fd, SOL_SOCKET, option, &bytes, length);
    if (getsockopt(fd, SOL_SOCKET, option, &bytes, &length) != 0)
        return 0;
    return (uint32_t)bytes / 2; /* the kernel doubles the size for its own bookkeeping */
}

uint32_t net_socket_buffers_grow(int fd) {
    const uint32_t receive_bytes = grow(fd, SO_RCVBUF, SO_RCVBUFFORCE);
    const uint32_t send_bytes = grow(fd, SO_SNDBUF, SO_SNDBUFFORCE);
    return receive_bytes < send_bytes ? receive_bytes : send_bytes;
}
