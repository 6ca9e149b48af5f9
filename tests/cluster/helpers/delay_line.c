/* cluster-delay-line TAP TAP DELAY_US: creates two tap devices, and forwards every frame from one to the
 * other after a delay. It stands in for a long link on kernels without netem. Frames keep their order,
 * and are forwarded in batches every TICK_US. */
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "common/clock.h"

enum { FRAMES = 16384, FRAME_BYTES = 1600, TICK_US = 500 };

struct direction {
    int from_fd, to_fd;
    uint64_t received, sent;
    struct {
        uint64_t due_ns;
        size_t length_bytes;
        uint8_t bytes[FRAME_BYTES];
    } frames[FRAMES];
};

static int open_tap(const char *name) {
    struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
    snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0) {
        perror(name);
        exit(1);
    }
    return fd;
}

static void forward(struct direction *d, uint64_t now_ns, uint64_t delay_ns) {
    for (; d->received - d->sent < FRAMES; d->received++) {
        ssize_t length = read(d->from_fd, d->frames[d->received % FRAMES].bytes, FRAME_BYTES);
        if (length <= 0)
            break;
        d->frames[d->received % FRAMES].length_bytes = (size_t)length;
        d->frames[d->received % FRAMES].due_ns = now_ns + delay_ns;
    }
    for (; d->sent < d->received && d->frames[d->sent % FRAMES].due_ns <= now_ns; d->sent++) {
        ssize_t length = write(d->to_fd, d->frames[d->sent % FRAMES].bytes,
                               d->frames[d->sent % FRAMES].length_bytes);
        (void)length; /* a device that is down loses the frame */
    }
}

int main(int argc, char **argv) {
    static struct direction there, back;
    if (argc != 4) {
        fputs("usage: cluster-delay-line TAP TAP DELAY_US\n", stderr);
        return 2;
    }
    there.from_fd = back.to_fd = open_tap(argv[1]);
    there.to_fd = back.from_fd = open_tap(argv[2]);
    const uint64_t delay_ns = strtoull(argv[3], NULL, 10) * 1000;
    for (;;) {
        forward(&there, clock_read_ns(CLOCK_MONOTONIC), delay_ns);
        forward(&back, clock_read_ns(CLOCK_MONOTONIC), delay_ns);
        usleep(TICK_US);
    }
}
