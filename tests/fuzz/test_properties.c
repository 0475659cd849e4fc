/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core */
/* Runs each harness on its seeds and on a fixed number of mutations: test_properties [NAME...]
 * SEED=N chooses other mutations, and TIMES=N makes N times as many. */
#include <inttypes.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fuzz/harness.h"

constexpr int CHANGES_MAX = 4;
constexpr int INPUT_SECONDS_MAX = 60;
constexpr int ACCEPTED_PERCENT_MIN = 3;

/* Shared with the process that runs a harness, so that it outlives a crash. */
static struct progress {
    uint64_t inputs, accepted;
    bool is_finished;
    struct fuzz_bytes input;
} *progress;

static uint64_t read_setting(const char *name)
{
    uint64_t number = 1;
    must(getenv(name) == nullptr || dr_parse_u64(getenv(name), &number));
    return number;
}

static void run_inputs(const struct fuzz_harness *harness)
{
    static struct fuzz_seeds seeds;
    uint64_t random = read_setting("SEED");
    fuzz_load_seeds(harness->name, &seeds);
    const uint64_t count = seeds.count + harness->quick_inputs * read_setting("TIMES");
    for (uint64_t i = 0; i < count; i++) {
        progress->input = seeds.at[i % seeds.count];
        uint64_t changes = i < seeds.count ? 0 : 1;
        while (changes > 0 && changes < CHANGES_MAX && fuzz_random(&random) % 2 == 0) {
            changes++;
        }
        for (; changes > 0; changes--) {
            fuzz_mutate(&seeds, &random, &progress->input);
        }
        (void)alarm(INPUT_SECONDS_MAX);
        progress->inputs++;
        progress->accepted += fuzz_run(harness, progress->input.data, progress->input.len);
    }
    progress->is_finished = true;
}

/* In the form that printf(1) turns into a new seed. */
static void print_input(const struct fuzz_bytes *input)
{
    printf("  input: printf '");
    for (size_t i = 0; i < input->len; i++) {
        const unsigned c = input->data[i];
        printf(c >= ' ' && c <= '~' && strchr("'\\%", (int)c) == nullptr ? "%c" : "\\%03o", c);
    }
    printf("'\n");
}

static bool run_harness(const struct fuzz_harness *harness)
{
    struct rusage used;
    int status = 0;
    memset(progress, 0, sizeof *progress);
    (void)fflush(stdout);
    const pid_t child = fork();
    if (child == 0) {
        run_inputs(harness);
        exit(0); /* looks for leaks */
    }
    must(child > 0 && wait4(child, &status, 0, &used) == child);
    /* A harness whose inputs are all refused would prove little. */
    const bool is_deep = progress->accepted * 100 >= progress->inputs * ACCEPTED_PERCENT_MIN;
    printf("%s %s: %" PRIu64 " inputs, %" PRIu64 " accepted, %.1f s\n",
           status == 0 && is_deep ? "ok  " : "FAIL", harness->name, progress->inputs,
           progress->accepted,
           (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
               (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6);
    if (!progress->is_finished) {
        print_input(&progress->input);
    } else if (status != 0 || !is_deep) {
        printf("  %s\n", status != 0 ? "memory leaked" : "too few inputs were accepted; add seeds");
    }
    return status == 0 && is_deep;
}

int main(int argc, char **argv)
{
    unsigned count = 0;
    unsigned passed = 0;
    progress =
        mmap(nullptr, sizeof *progress, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    must(progress != MAP_FAILED);
    printf("SEED=%" PRIu64 " TIMES=%" PRIu64 "\n", read_setting("SEED"), read_setting("TIMES"));
    for (int i = 1; i < argc; i++, count++) {
        passed += run_harness(fuzz_find(argv[i]));
    }
    for (const struct fuzz_harness *h = fuzz_harnesses(); argc == 1 && h != nullptr; h = h->next) {
        passed += run_harness(h);
        count++;
    }
    printf("%u passed, %u failed, 0 skipped\n", passed, count - passed);
    return passed == count ? 0 : 1;
}
