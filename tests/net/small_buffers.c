/* A preloaded library that limits socket buffers as Linux before 6.18 does. A network namespace cannot change that limit. */
#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static const int LIMIT_BYTES = 212992;

__attribute__((visibility("default"))) int setsockopt(int fd, int level, int optname,
                                                      const void *optval, socklen_t optlen) {
    const bool is_forced =
        level == SOL_SOCKET && (optname == SO_RCVBUFFORCE || optname == SO_SNDBUFFORCE);
    const bool is_limited = level == SOL_SOCKET && (optname == SO_RCVBUF || optname == SO_SNDBUF);
    if (is_forced && getenv("WITHOUT_NET_ADMIN")) {
        errno = EPERM;
        return -1;
    }
    if (is_limited && *(const int *)optval > LIMIT_BYTES)
        optval = &LIMIT_BYTES;
    return (int)syscall(SYS_setsockopt, fd, level, optname, optval, optlen);
}
