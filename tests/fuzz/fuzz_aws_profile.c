/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as both ~/.aws/config and ~/.aws/credentials. A value stands in the file, a later one
 * wins, and a profile that the file does not name gets nothing from the others. */
#include "base/text.h"
#include "fuzz/harness.h"
#include "net/s3/s3_private.h"

/* Sets *region_out, which may be NULL. */
static bool read_region(const struct fuzz_input *in, const char *text, const char *name,
                        const char **region_out)
{
    struct s3_profile profile;
    struct dr_err err = {};
    const char *path = fuzz_write_file(text, strlen(text));
    must(setenv("AWS_CONFIG_FILE", path, 1) == 0 && setenv("AWS_PROFILE", name, 1) == 0);
    must(setenv("AWS_SHARED_CREDENTIALS_FILE", path, 1) == 0);
    const bool is_read = is_ok(s3_profile_init(&profile, &err), &err);
    const char *region = is_read ? s3_setting(&profile, nullptr, "region") : nullptr;
    *region_out = region == nullptr ? nullptr : dr_arena_strdup(in->arena, region);
    s3_profile_fini(&profile);
    return is_read;
}

FUZZ_HARNESS(aws_profile, 1500)
{
    const char *region = nullptr;
    struct dr_err err = {};
    char *clean = nullptr;
    if (!is_ok(dr_text_decode("config", in->text, strlen(in->text), &clean, &err), &err)) {
        return false;
    }
    const char *text = dr_arena_printf(in->arena, "# a comment\n%s\n", clean);
    dr_free(clean);
    must(read_region(in, text, "default", &region));
    const bool has_region = region != nullptr;
    must(!has_region || strchr(region, '\n') == nullptr);
    must(strstr(text, "unnamed") != nullptr || !read_region(in, text, "unnamed", &region));
    must(read_region(in, dr_arena_printf(in->arena, "%s[default]\nregion = last", text), "default",
                     &region));
    must_equal(region, "last");
    return has_region;
}
