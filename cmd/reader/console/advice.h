/* advice: POST /console/api/advice. The body is a durable call as the nodes have described it, and
 * the response is that call with the members of controlplane/admin/admin_advice.h.
 *
 * Threads: any. */
#ifndef MAROON_READER_CONSOLE_ADVICE_H
#define MAROON_READER_CONSOLE_ADVICE_H

#include "reader/request.h"

void console_advise(struct reader *reader, struct request *request);

#endif
