/* Records nothing. The change feed's implementation of recorder.h replaces this file. */
#include "reader/recorder.h"
#pragma GCC diagnostic ignored "-Wunused-parameter"
int recorder_open(const char *d, uint64_t l, struct recorder **r, char e[READER_ERROR_BYTES]) {
    return 0;
}
void recorder_close(struct recorder *r) {}
int recorder_attach(struct recorder *r, struct runtime *t, const struct reader_position *p,
                    char e[READER_ERROR_BYTES]) {
    return 0;
}
void recorder_detach(struct recorder *r) {}
void recorder_begin_epoch(struct recorder *r, const struct runtime_epoch *e) {}
void recorder_on_result(void *r, const struct runtime_result *s) {}
int recorder_end_epoch(struct recorder *r, char e[READER_ERROR_BYTES]) {
    return 0;
}
int recorder_publish(struct recorder *r, char e[READER_ERROR_BYTES]) {
    return 0;
}
int recorder_sync(struct recorder *r, char e[READER_ERROR_BYTES]) {
    return 0;
}
