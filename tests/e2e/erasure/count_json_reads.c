/* SPDX-License-Identifier: Apache-2.0 */
/* For LD_PRELOAD: counts how often a process reads from JSON arrays and objects, which hold its
 * outline of a schema. Appends the number to the file $JSON_READS when the process exits. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

static _Atomic long reads;
static typeof(&json_array_get) real_array_get;
static typeof(&json_object_get) real_object_get;

[[gnu::constructor]] static void find_real_functions(void)
{
    real_array_get = (typeof(real_array_get))dlsym(RTLD_NEXT, "json_array_get");
    real_object_get = (typeof(real_object_get))dlsym(RTLD_NEXT, "json_object_get");
}

[[gnu::destructor]] static void report(void)
{
    const char *path = getenv("JSON_READS");
    FILE *file = path != nullptr ? fopen(path, "a") : nullptr;
    if (file != nullptr) {
        (void)fprintf(file, "%ld\n", (long)reads);
        (void)fclose(file);
    }
}

json_t *json_array_get(const json_t *array, size_t index)
{
    reads++;
    return real_array_get(array, index);
}

json_t *json_object_get(const json_t *object, const char *key)
{
    reads++;
    return real_object_get(object, key);
}
