/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* A program's standard error keeps its reason and loses its secrets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/complaint.h"
#include "base/mem.h"
#include "base/str.h"

static void expect(const char *text, const char *expected)
{
    static char *const variables[] = {(char *)"VAULT_TOKEN=from-env", (char *)"PWD=/home/ann",
                                      (char *)"VAULT_ADDR=vault.internal",
                                      (char *)"DB_PASSWORD_PROD=Winter2027", nullptr};
    DR_AUTO(json)
    json_t *arguments = json_pack("[s, s, s, s, s, s]", "get", "-p", "Summer2027", "--password",
                                  "arg one", "-token=arg2");
    DR_AUTO(free)
    char *line = dr_complaint_clean(text, "two words\n{\"k\":\"printed\"", arguments, variables);
    assert_string_equal(line, expected);
}

static void reasons_stay(void **state)
{
    static const char *const reasons[] = {
        "cannot renew the token: permission denied",
        "An error occurred (ExpiredTokenException) when calling GetSecretValue",
        "GET https://vault.internal:8200/v1/database/creds/drover Code: 403",
        "/home/ann/bin/get-password.sh: line 3: vault: command not found",
        "",
    };
    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++) {
        expect(reasons[i], reasons[i]);
    }
}

static void secrets_go(void **state)
{
    expect("echo two words; printed", "echo ***; ***");
    expect("bad from-env, arg one, arg2", "bad ***, ***, ***");
    expect("PGPASSWORD='a b' psql --token abcd", "PGPASSWORD=*** psql --token ***");
    expect("{\"password\": \"a b c\"} secret: hunter\nok", "{\"password\": ***} secret: *** ok");
    expect("+ mysql -pS3cr3t\n++ curl -u bob:hunter\ndenied\n+ exit 1", "denied");
    expect("bad Winter2027, Summer2027, DB_PW=abcd", "bad ***, ***, DB_PW=***");
    expect("Authorization: Bearer abcdef", "Authorization: Bearer ***");
    expect("at postgres://ann:hunter@db/shop", "at postgres://ann:***@db/shop");
    expect("hvs.CAESIJ9x2kQp7LmN4vB8cZ1aW is bad", "hvs.*** is bad");
    expect("\033[31mtoken\033[0m=abcd", "token=***");
}

static void the_end_is_one_short_line_of_text(void **state)
{
    DR_AUTO(str) struct dr_str text = {};
    expect("\n a\r\n\tb\a\xff \033[", "a b ?");
    for (int i = 0; i < 1000; i++) {
        dr_str_add(&text, "noise\n");
    }
    dr_str_add(&text, "reason");
    DR_AUTO(free) char *line = dr_complaint_clean(text.data, "", nullptr, (char *[]){nullptr});
    assert_in_range(strlen(line), 100, DR_COMPLAINT_BYTES_MAX);
    assert_non_null(strstr(line, "... noise"));
    assert_non_null(strstr(line, "reason"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reasons_stay),
        cmocka_unit_test(secrets_go),
        cmocka_unit_test(the_end_is_one_short_line_of_text),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
