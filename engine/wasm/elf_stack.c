#include "wasm/elf_stack.h"

#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <string.h>
#include <unistd.h>

#define SEGMENTS_MAX 32

/* The table has no room for another entry, so a longer copy goes to the end of the file. */
static bool mark(int fd) {
    ElfW(Ehdr) head;
    ElfW(Phdr) segments[SEGMENTS_MAX + 1];
    errno = ENOEXEC;
    if (pread(fd, &head, sizeof head, 0) != sizeof head ||
        memcmp(head.e_ident, ELFMAG, SELFMAG) != 0 || head.e_phentsize != sizeof *segments ||
        head.e_phnum > SEGMENTS_MAX)
        return false;
    size_t table_bytes = head.e_phnum * sizeof *segments;
    if (pread(fd, segments, table_bytes, (off_t)head.e_phoff) != (ssize_t)table_bytes)
        return false;
    for (unsigned i = 0; i < head.e_phnum; i++)
        if (segments[i].p_type == PT_GNU_STACK)
            return true;
    off_t end = lseek(fd, 0, SEEK_END);
    if (end < 0)
        return false;
    segments[head.e_phnum++] = (ElfW(Phdr)){.p_type = PT_GNU_STACK, .p_flags = PF_R | PF_W};
    table_bytes += sizeof *segments;
    head.e_phoff = ((ElfW(Off))end + 7) / 8 * 8;
    errno = ENOSPC; /* the cause of a short write */
    return pwrite(fd, segments, table_bytes, (off_t)head.e_phoff) == (ssize_t)table_bytes &&
           pwrite(fd, &head, sizeof head, 0) == sizeof head;
}

bool elf_stack_mark(const char *path) {
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool marked = mark(fd);
    int error = errno;
    close(fd);
    errno = error;
    return marked;
}
