#include "runtime/state/span.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/poison.h"
#include <maroon/error.h>

static uint64_t whole_pages(uint64_t length_bytes) {
    uint64_t page_bytes = (uint64_t)sysconf(_SC_PAGESIZE);
    return (length_bytes + page_bytes - 1) / page_bytes * page_bytes;
}

/* Who has a limit needs what is below it for other things. */
static bool may_reserve(void) {
    struct rlimit limit;
    return getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur == RLIM_INFINITY;
}

/* Reservations are sized for 47 bits of addresses. Some arm64 kernels have 39, and the stack is at their top. */
static uint64_t scaled(uint64_t reserve_bytes) {
    const int bits = 64 - __builtin_clzll((uintptr_t)__builtin_frame_address(0));
    return bits < 47 ? reserve_bytes >> (47 - bits) : reserve_bytes;
}

static void *map(uint64_t length_bytes, int protection) {
    void *at =
        mmap(NULL, length_bytes, protection, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    return at == MAP_FAILED ? NULL : at;
}

int runtime_span_open(struct span *span, uint64_t length_bytes, uint64_t reserve_bytes) {
    length_bytes = whole_pages(length_bytes);
    reserve_bytes = whole_pages(scaled(reserve_bytes));
    memset(span, 0, sizeof *span);
    for (; may_reserve() && reserve_bytes > length_bytes;
         reserve_bytes = whole_pages(reserve_bytes / 2)) {
        span->at = map(reserve_bytes, PROT_NONE);
        if (span->at == NULL)
            continue;
        span->reserved_bytes = reserve_bytes;
        if (runtime_span_extend(span, length_bytes) == 0)
            return 0;
        runtime_span_close(span);
        return MRN_ERR_NO_MEMORY;
    }
    span->at = map(length_bytes, PROT_READ | PROT_WRITE);
    if (span->at == NULL)
        return MRN_ERR_NO_MEMORY;
    span->length_bytes = span->reserved_bytes = length_bytes;
    return 0;
}

void runtime_span_close(struct span *span) {
    if (span->at != NULL) {
        unpoison_mapping(span->at, span->length_bytes);
        int failed = munmap(span->at, span->reserved_bytes);
        assert(!failed); /* only for arguments that are not a mapping */
        (void)failed;
    }
    memset(span, 0, sizeof *span);
}

int runtime_span_extend(struct span *span, uint64_t length_bytes) {
    length_bytes = whole_pages(length_bytes);
    if (length_bytes <= span->length_bytes)
        return 0;
    if (length_bytes > span->reserved_bytes ||
        mprotect((uint8_t *)span->at + span->length_bytes, length_bytes - span->length_bytes,
                 PROT_READ | PROT_WRITE) != 0)
        return MRN_ERR_NO_MEMORY;
    span->length_bytes = length_bytes;
    return 0;
}

bool runtime_span_cut(struct span *span, uint64_t length_bytes) {
    length_bytes = whole_pages(length_bytes);
    if (span->length_bytes <= length_bytes) {
        runtime_span_close(span);
        return false;
    }
    uint64_t left_bytes = span->length_bytes - length_bytes;
    unpoison_mapping((uint8_t *)span->at + left_bytes, length_bytes);
    int failed = munmap((uint8_t *)span->at + left_bytes, span->reserved_bytes - left_bytes);
    assert(!failed); /* the end of a mapping */
    (void)failed;
    span->length_bytes = span->reserved_bytes = left_bytes;
    return true;
}

/* To room that is reserved. Before Linux 6.17 one mapping is moved at a time, and a span comes to be several: what
 * has moved and what it grew by since, and what has large pages. False: it is where it was. */
static bool move(uint8_t *from, uint8_t *to, uint64_t length_bytes) {
    FILE *maps = fopen("/proc/self/maps", "re");
    uint64_t done = 0;
    bool moves = true;
    while (moves && done < length_bytes) {
        uintptr_t at = (uintptr_t)from + done;
        unsigned long first = at,
                      end = at + (length_bytes - done); /* when the system does not say */
        if (maps != NULL && fscanf(maps, "%lx-%lx%*[^\n]", &first, &end) == 2 &&
            (first > at || end <= at))
            continue;
        uint64_t some = end - at < length_bytes - done ? end - at : length_bytes - done;
        moves =
            mremap(from + done, some, some, MREMAP_MAYMOVE | MREMAP_FIXED, to + done) != MAP_FAILED;
        done += moves ? some : 0;
    }
    if (maps != NULL)
        (void)fclose(maps);
    assert(moves || done == 0); /* what has gone cannot go back: others may be there */
    return moves;
}

int runtime_span_reserve(struct span *span, uint64_t reserve_bytes) {
    reserve_bytes = whole_pages(reserve_bytes);
    if (reserve_bytes <= span->reserved_bytes)
        return 0;
    void *at = map(reserve_bytes, PROT_NONE);
    if (at == NULL)
        return MRN_ERR_NO_MEMORY;
    unpoison_mapping(span->at, span->length_bytes);
    if (!move(span->at, at, span->length_bytes)) {
        (void)munmap(at, reserve_bytes);
        return MRN_ERR_NO_MEMORY;
    }
    if (span->reserved_bytes > span->length_bytes)
        (void)munmap((uint8_t *)span->at + span->length_bytes,
                     span->reserved_bytes - span->length_bytes);
    span->at = at;
    span->reserved_bytes = reserve_bytes;
    return 0;
}

void runtime_span_large(void *at, uint64_t length_bytes) {
    uint64_t before_bytes = -(uintptr_t)at % SPAN_LARGE_BYTES;
    if (length_bytes < before_bytes + SPAN_LARGE_BYTES)
        return;
    length_bytes = (length_bytes - before_bytes) / SPAN_LARGE_BYTES * SPAN_LARGE_BYTES;
    (void)madvise((uint8_t *)at + before_bytes, length_bytes, MADV_HUGEPAGE);
}

void runtime_span_small(void *at, uint64_t length_bytes) {
    (void)madvise(at, length_bytes, MADV_NOHUGEPAGE);
#ifdef MADV_COLD /* a huge page that is merely unmapped in part is freed only under memory pressure */
    (void)madvise(at, 1, MADV_COLD);
#endif
}

void runtime_span_discard(void *at, uint64_t length_bytes) {
    const uint64_t page_bytes = whole_pages(1), before_bytes = -(uintptr_t)at % page_bytes;
    if (length_bytes >= before_bytes + page_bytes)
        (void)madvise((uint8_t *)at + before_bytes,
                      (length_bytes - before_bytes) / page_bytes * page_bytes, MADV_DONTNEED);
}
