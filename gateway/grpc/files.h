/* The .proto files that reflection serves: those of all applications and the gateway's own, under distinct names.
 *
 * Clients must not see external services and internal methods, so the files omit them. If two applications have different
 * files of one name, the later one becomes "APPLICATION/NAME", and its importers are changed to match.
 *
 * Pure, any thread.
 * Ownership: the files are copies, and do not refer to the catalog. */
#ifndef MAROON_GRPC_FILES_H
#define MAROON_GRPC_FILES_H

#include "gateway/grpc/bytes.h"
#include "gateway/server/catalog.h"

/* Field numbers of descriptor.proto. */
enum {
    DESCRIPTOR_NAME = 1, /* in every kind of descriptor */
    SET_FILE = 1,
    FILE_PACKAGE = 2,
    FILE_DEPENDENCY = 3,
    FILE_MESSAGE = 4,
    FILE_ENUM = 5,
    FILE_SERVICE = 6,
    FILE_EXTENSION = 7,
    FILE_SOURCE_INFO = 9,
    MESSAGE_FIELD = 2,
    MESSAGE_NESTED = 3,
    MESSAGE_ENUM = 4,
    MESSAGE_EXTENSION = 6,
    MESSAGE_ONEOF = 8,
    FIELD_EXTENDEE = 2,
    FIELD_NUMBER = 3,
    ENUM_VALUE = 2,
    SERVICE_METHOD = 2
};

struct file {
    struct buffer descriptor; /* a FileDescriptorProto */
    struct bytes name;        /* in `descriptor` */
};

struct files {
    struct file *list;
    size_t count;
};

/* `own` is the descriptor set of the gateway's own files. Returns false if there is no memory. */
bool files_open(struct files *ret_files, const struct catalog *catalog, struct bytes own);
void files_close(struct files *files);

/* Returns NULL if there is no such file. */
const struct file *files_find(const struct files *files, struct bytes name);

/* Writes "PACKAGE.NAME" of a declaration at the top of a file. */
void files_write_name(struct buffer *out, struct bytes file, struct bytes declaration);

#endif
