/* socket_buffers: the kernel's buffers of a UDP socket.
 *
 * They must hold the bursts that arrive while a process is not scheduled. Unless the process has NET_ADMIN,
 * the kernel silently grants at most net.core.rmem_max and net.core.wmem_max, which
 * deploy/sysctl/30-maroon.conf raises.
 *
 * Threads: any. */
#ifndef MAROON_NET_SOCKET_BUFFERS_H
#define MAROON_NET_SOCKET_BUFFERS_H

#include <stdint.h>

#define NET_SOCKET_BUFFER_BYTES (4 << 20)

/* Asks for NET_SOCKET_BUFFER_BYTES in both directions. Returns the smaller of the sizes that it has got. */
uint32_t net_socket_buffers_grow(int fd);

#endif
