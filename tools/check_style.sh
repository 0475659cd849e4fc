#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Style rules for a script: licence line, file length, function length, banned calls and forms, sleeping,
# folder READMEs.
set -eu
fail=0
set --
for file in $(git ls-files --cached --others --exclude-standard '*.c' '*.h'); do
    if [ -f "$file" ]; then set -- "$@" "$file"; fi
done
LC_ALL=C awk '
    function complain(line, what) { printf "%s:%d: %s\n", FILENAME, line, what; bad = 1 }
    FNR == 1 { body = 0 }
    FNR == 1 && !/SPDX-License-Identifier: Apache-2.0/ {
        complain(1, "the first line names the licence (SPDX-License-Identifier: Apache-2.0)")
    }
    FNR == 801 { complain(FNR, "more than 800 lines; split the file") }
    /^[{]/ { body = FNR }
    /^[}]/ {
        if (body && FNR - body > 72) complain(body, "function of " (FNR - body - 1) " lines (70 at most)")
        body = 0
    }
    /\[\] *[)=] *[{][}]/ { complain(FNR, "this array has no element") }
    FILENAME !~ /^src\// { next }
    /(^|[^_a-zA-Z])(malloc|calloc|realloc|strdup|strndup|asprintf) *\(/ && !/^ *(\/?\*|\/\/)/ &&
        FILENAME !~ /\/base\/mem\.c$/ { complain(FNR, "allocate through base/mem.h") }
    /(^|[^_a-zA-Z])(strcpy|strcat|sprintf|vsprintf|strtok|atoi|atol|gets) *\(/ { complain(FNR, "a banned function") }
    /(^|[^_a-zA-Z0-9])(usleep|nanosleep|clock_nanosleep|sleep) *\(/ &&
        FILENAME !~ /\/base\/(backoff|fault)\.c$/ { complain(FNR, "only base/backoff.c sleeps") }
    /^ *if \(rc == DR_OK\) [{]$/ {
        indent = substr($0, 1, index($0, "if") - 1)
        if (previous == indent "}" && chained == indent) complain(FNR, "a chain of rc; use DR_TRY")
    }
    match($0, /^ *(if|for|while|switch|}  *else) /) && substr($0, 1, length(chained) + 1) !~ /^ +$/ { chained = "-" }
    /^ *if \(rc == DR_OK\) [{]$/ { chained = indent }
    /(^|[^_a-z])is_so([^_a-z]|_out)/ { complain(FNR, "name a boolean after its claim") }
    /^enum [a-z_]*(dialect|engine) [{]/ && FILENAME !~ /\/dialect\.h$/ { complain(FNR, "use enum dr_dialect") }
    /dr_sqldb_(exec|query|run_with)\(/ && FILENAME ~ /^src\/(shard_admin|jobs\/sql)\// { complain(FNR, "use sql/db/script.h") }
    /rc = rc == DR_OK/ { complain(FNR, "write the condition as an if, or leave with goto out") }
    previous ~ /if \(rc != DR_OK\) [{]$/ && /^ *return rc;/ { complain(FNR, "use DR_TRY") }
    previous ~ /= dr_(arena_(create|alloc|strdup|printf)|[cm]alloc|strdup|asprintf)\(.*;$/ &&
        /^ *if \([a-z_]+ == nullptr\) [{]$/ && index(previous, substr($2, 2) " = dr_") {
        complain(FNR, "this allocation cannot fail")
    }
    /json_(string_value|integer_value|is_true)\(json_object_get\(/ && FILENAME !~ /\/base\// {
        complain(FNR, "use dr_json_get_text, _integer or _flag")
    }
    /(dr_sql_has_name|strcasestr|strstr|has_word)\([^;&]*, "(select|SELECT|not exists)( table)?"\)/ {
        complain(FNR, "ask sql/parse/facts.h whether there is a subquery")
    }
    /strncmp\([^,]*, "sqlite:"/ { complain(FNR, "use dr_url_is_file") }
    /^ *enum [{] [A-Z_0-9]*_(BYTES|MS|S|MAX|MIN) = / { complain(FNR, "use constexpr for sizes and times") }
    {
        code = in_comment ? "/*" $0 : $0
        gsub(/"(\\.|[^"\\])*"|\/\*([^*]|\*+[^*\/])*\*+\/|\/\/.*/, "", code)
        in_comment = sub(/\/\*.*/, "", code)
    }
    code ~ /(^|[^_a-zA-Z0-9])NULL([^_a-zA-Z0-9]|$)/ { complain(FNR, "write nullptr") }
    code ~ /[{]0[}]/ && code !~ /\[\]/ { complain(FNR, "write {}") }
    /^#ifndef DR_[A-Z0-9_]*_H$/ { complain(FNR, "use #pragma once") }
    { previous = $0 }
    /^extern [^"(]*[;=]/ && !/^extern const / { complain(FNR, "no extern variables") }
    END { exit bad }' "$@" >&2 || fail=1
# Every folder of src/ that has C files in it or below it.
for folder in $(printf '%s\n' "$@" | awk '/^src\// { while (sub(/\/[^\/]*$/, "") && /\//) if (!seen[$0]++) print }'); do
    case $folder in src/adapters/*/*) continue ;; esac # the adapter's README covers these
    if [ ! -f "$folder/README.md" ]; then
        echo "$folder: has no README.md" >&2
        fail=1
    fi
done
[ "$fail" = 0 ] && echo "style: as agreed"
exit "$fail"
