/* SPDX-License-Identifier: Apache-2.0 */
/* Gets the SQL of the command line: its argument, a file or standard input. Main thread. */
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/text.h"
#include "jobs/sql/run/run_private.h"

/* A file in UTF-8 is taken as it is, because blanks at the end of a line may be part of a text. */
enum dr_code run_load(struct dr_draft *d, struct dr_err *err)
{
    const json_t *words = json_object_get(d->job, "sql");
    const char *path = dr_json_get_text(d->given, "file"),
               *word = json_string_value(json_is_array(words) ? json_array_get(words, 0) : words);
    DR_AUTO(free) char *data = NULL, *decoded = NULL;
    size_t bytes = json_array_size(words) + (path != NULL);
    if (bytes > 1 || (word == NULL && path == NULL && isatty(STDIN_FILENO))) {
        return dr_fail(err, DR_USAGE,
                       "give the SQL as one argument in quotes, with --file, or on standard input");
    }
    if (word == NULL || (json_is_array(words) && strcmp(word, "-") == 0)) {
        const enum dr_code rc = path != NULL && strcmp(path, "-") != 0
                                    ? dr_file_load(path, DR_SQL_RUN_BYTES_MAX, &data, &bytes, err)
                                    : dr_file_read_whole(STDIN_FILENO, "standard input",
                                                         DR_SQL_RUN_BYTES_MAX, &data, &bytes, err);
        DR_TRY(rc != DR_OK            ? DR_INPUT
               : strlen(data) < bytes ? dr_text_decode("the SQL", data, bytes, &decoded, err)
                                      : DR_OK);
        word = decoded != NULL ? decoded : data;
    }
    return dr_json_set(d->job, "sql", json_string(word), err);
}
