/* "Temporary redirects contain a URI to the correct facility, which you can use to immediately
 * resend the request"; and it is for that request alone: the next goes to the usual place again. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "controlplane/store/s3_internal.h"

#define REDIRECTS_MAX 5

/* The host of a URL, if it is valid. */
static bool take_host(struct s3_place *place, const char *url) {
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                  ".-:[]";
    bool https = strncmp(url, "https://", 8) == 0;
    if (!https && (place->https || strncmp(url, "http://", 7) != 0))
        return false; /* never from https to http */
    const char *host = url + (https ? 8 : 7);
    size_t count = strspn(host, allowed);
    if (!count || count >= sizeof place->host || (host[count] && !strchr("/?", host[count])))
        return false;
    place->https = https;
    memcpy(place->host, host, count);
    place->host[count] = '\0';
    return true;
}

bool s3_redirected(struct s3_request *request, const struct http_answer *answer) {
    const struct s3_store *s3 = request->s3;
    const char *url = http_answer_header(answer, "location");
    const char *region = http_answer_header(answer, "x-amz-bucket-region");
    struct s3_place place = s3->place;
    free(request->redirect);
    request->redirect = NULL;
    if (answer->error || answer->status != 307 || !url || request->redirects == REDIRECTS_MAX ||
        !take_host(&place, url))
        return false;
    size_t bucket_bytes = strlen(s3->bucket);
    place.path_style =
        strncmp(place.host, s3->bucket, bucket_bytes) != 0 || place.host[bucket_bytes] != '.';
    if (region && strlen(region) < sizeof place.region)
        snprintf(place.region, sizeof place.region, "%s", region);
    request->redirect = malloc(sizeof place);
    if (!request->redirect)
        return false;
    *request->redirect = place;
    request->redirects++;
    return true;
}
