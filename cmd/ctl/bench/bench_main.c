/* maroon-bench: the load of `maroonctl bench`, which starts it as bench_command.h describes. */
#include <errno.h>
#include <sched.h>
#include <stdlib.h>

#include "common/clock.h"
#include "ctl/bench/bench_command.h"
#include "ctl/bench/bench_report.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_terminal.h"

#define FIRST_SETTING 3 /* in argv */
#define CONNECT_TIMEOUT_MS 5000
#define TEMPLATE_MAX_BYTES (64u << 20)

struct job {
    const char *method, *caller, *roles, *claims, *plot;
    json_int_t rate, in_flight, warm_up_s, duration_s, count, seed;
    int is_ordered, prints_json;
};

struct bench {
    json_t *job_json; /* owns the job's strings */
    struct job job;
    struct buffer template_json;
    struct mrn_gateway_caller caller;
    struct config settings;
    struct mrn_client *client;
    struct bench_method method;
    FILE *plot;
    struct bench_run run;
};

static bool read_job(struct bench *bench, const char *text) {
    struct job *job = &bench->job;
    bench->job_json = json_loads(text, 0, NULL);
    return json_unpack(bench->job_json, BENCH_JOB_FORMAT, &job->method, &job->caller, &job->roles,
                       &job->claims, &job->plot, &job->rate, &job->in_flight, &job->warm_up_s,
                       &job->duration_s, &job->count, &job->seed, &job->is_ordered,
                       &job->prints_json) == 0;
}

static bool read_template(const char *argument, struct buffer *out) {
    if (argument[0] != '@') {
        buffer_add_text(out, argument);
        return true;
    }
    const char *path = argument + 1;
    FILE *file = fopen(strcmp(path, "-") == 0 ? "/dev/stdin" : path, "re");
    if (!file)
        return ctl_fail("cannot open the template %s: %s", path, strerror(errno));
    while (!feof(file) && !ferror(file) && out->length_bytes <= TEMPLATE_MAX_BYTES)
        out->length_bytes += fread(buffer_reserve(out, BUFSIZ), 1, BUFSIZ, file);
    const char *problem = ferror(file) ? strerror(errno) : "it is larger than 64 MiB";
    const bool is_complete = feof(file);
    (void)fclose(file);
    return is_complete || ctl_fail("cannot read the template %s: %s", path, problem);
}

static int add_claim(struct mrn_gateway_caller *caller, char *claim) {
    char *equals = strchr(claim, '=');
    if (!equals)
        return MRN_ERR_INVALID;
    *equals = '\0';
    return mrn_gateway_caller_add_claim(caller, claim, equals + 1);
}

static bool make_caller(const struct job *job, struct mrn_gateway_caller *ret) {
    char list[CTL_LIST_BYTES];
    if (!*job->caller && !*job->roles && !*job->claims)
        return true;
    if (mrn_gateway_caller_init(ret, *job->caller ? job->caller : "bench"))
        return ctl_fail("--caller must have at most %d bytes", MRN_CALLER_ID_MAX_BYTES);
    snprintf(list, sizeof list, "%s", job->roles);
    for (char *role = strtok(list, ","); role; role = strtok(NULL, ","))
        if (mrn_gateway_caller_add_role(ret, role))
            return ctl_fail("--role: a caller has at most %d bytes", MRN_CALLER_MAX_BYTES);
    snprintf(list, sizeof list, "%s", job->claims);
    for (char *claim = strtok(list, ","); claim; claim = strtok(NULL, ","))
        if (add_claim(ret, claim))
            return ctl_fail(
                "invalid claim \"%s\": write NAME=VALUE, once for each name, and at most "
                "%d bytes in all",
                claim, MRN_CALLER_MAX_BYTES);
    return true;
}

/* The library parses the settings too, but `cpus` and the timeout also apply to this program. */
static bool read_settings(char *const settings[], struct config *ret) {
    char error[CONFIG_ERROR_BYTES];
    char *flags[CTL_WORDS_MAX + 4] = {program_invocation_name};
    int count = 1;
    for (; count <= CTL_WORDS_MAX + 2 && settings[count - 1]; count++)
        if (asprintf(&flags[count], "--%s", settings[count - 1]) < 0)
            (void)ctl_must(NULL);
    const int refusal = config_load(ret, CONFIG_GATEWAY, count, flags, NULL, error);
    for (int i = 1; i < count; i++)
        free(flags[i]);
    return refusal == 0 || ctl_fail("invalid setting: %s", error);
}

/* A wrong address should fail sooner than the default timeout of calls. */
static uint64_t connect_timeout_us(const struct config *settings) {
    const bool wants_longer =
        config_source_of(settings, "request-timeout-ms") != CONFIG_SOURCE_DEFAULT &&
        settings->request_timeout_ms > CONNECT_TIMEOUT_MS;
    return (wants_longer ? settings->request_timeout_ms : CONNECT_TIMEOUT_MS) * UINT64_C(1000);
}

/* Call it after the library has started its own threads, which would inherit the affinity. */
static bool pin_thread(const struct config *settings) {
    cpu_set_t cpus;
    if (settings->cpu_count == 0)
        return true;
    CPU_ZERO(&cpus);
    CPU_SET(settings->cpu[0], &cpus);
    return sched_setaffinity(0, sizeof cpus, &cpus) == 0 ||
           ctl_fail("cannot run on CPU %u: %s", settings->cpu[0], strerror(errno));
}

static bool prepare_run(struct bench *bench) {
    const struct job *job = &bench->job;
    struct bench_run *run = &bench->run;
    run->plan = (struct bench_plan){.rate = (uint64_t)job->rate,
                                    .in_flight_max = (uint64_t)job->in_flight,
                                    .warm_up_ns = (uint64_t)job->warm_up_s * BENCH_SECOND_NS,
                                    .duration_ns = (uint64_t)job->duration_s * BENCH_SECOND_NS,
                                    .count = (uint64_t)job->count};
    run->request.method = bench->method.id;
    run->request.options = (struct mrn_client_options){
        .kind = bench->method.is_read && !job->is_ordered ? MRN_CLIENT_READ : MRN_CLIENT_CALL,
        .timeout_us = (uint64_t)bench->settings.request_timeout_ms * 1000,
        .caller = bench->caller.length_bytes ? &bench->caller : NULL};

    char error[TRANSCODE_TEXT_BYTES];
    const ProtobufCMessageDescriptor *type = bench->method.descriptor->input;
    const struct bench_source source = {.random = (uint64_t)job->seed,
                                        .now_us = clock_read_us(CLOCK_REALTIME),
                                        .run = 1 + arc4random_uniform(INT32_MAX)};
    run->template = bench_template_open(type, buffer_text(&bench->template_json),
                                        bench->template_json.length_bytes, source, error);
    if (!run->template)
        return ctl_fail("invalid template for %s: %s", type->name, error);
    bench->plot = *job->plot ? fopen(job->plot, "we") : NULL;
    return bench->plot || !*job->plot ||
           ctl_fail("cannot write %s: %s", job->plot, strerror(errno));
}

static bool report(struct bench *bench) {
    if (bench->job.prints_json)
        bench_report_json(&bench->run, &bench->method);
    else
        bench_report_table(&bench->run, &bench->method);
    if (bench->plot) {
        bench_report_plot(&bench->run, bench->method.name, bench->plot);
        if (fflush(bench->plot) || ferror(bench->plot))
            return ctl_fail("cannot write %s: %s", bench->job.plot, strerror(errno));
    }
    return (fflush(stdout) == 0 && !ferror(stdout)) ||
           ctl_fail("cannot write to standard output: %s", strerror(errno));
}

/* Returns the exit status. */
static int run_job(struct bench *bench, const char *template, char *const settings[]) {
    char error[MRN_CLIENT_ERROR_BYTES];
    if (!read_template(template, &bench->template_json) ||
        !make_caller(&bench->job, &bench->caller) || !read_settings(settings, &bench->settings))
        return 2;
    if (mrn_client_open((const char *const *)settings, &bench->client, error)) {
        (void)ctl_fail("cannot connect: %s", error);
        return 1;
    }
    int status = bench_method_open(&bench->method, bench->client, bench->job.method,
                                   connect_timeout_us(&bench->settings));
    if (status != 0)
        return status;
    if (!prepare_run(bench) || !pin_thread(&bench->settings))
        return 2;

    const struct bench_run *run = &bench->run;
    status = bench_load_run(&bench->run, bench->client);
    bench->client = NULL;
    const bool has_calls = run->warm_up.latency_ns.count + run->measured.latency_ns.count > 0;
    if (status != 0 && !has_calls)
        return status;
    const bool has_failed = !report(bench) || run->warm_up.failed + run->measured.failed > 0;
    return status == 0 && has_failed ? 1 : status;
}

static void *reallocate_or_exit(void *memory, size_t size_bytes) {
    return ctl_must(realloc(memory, size_bytes));
}

int main(int argc, char **argv) {
    static struct bench bench;
    buffer_set_allocator(reallocate_or_exit);
    ctl_terminal_protect();
    if (argc < FIRST_SETTING || !read_job(&bench, argv[1])) {
        (void)ctl_fail("this program is started by `maroonctl bench`");
        return 2;
    }
    const int status = run_job(&bench, argv[2], argv + FIRST_SETTING);

    mrn_client_close(bench.client);
    if (bench.plot)
        (void)fclose(bench.plot);
    bench_results_free(&bench.run.warm_up);
    bench_results_free(&bench.run.measured);
    bench_template_close(bench.run.template);
    bench_method_close(&bench.method);
    buffer_free(&bench.template_json);
    json_decref(bench.job_json);
    return status;
}
