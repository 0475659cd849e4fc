/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* A wrong description of a key sequence is refused, and the message names what is wrong. */
#include "jobs/keyseq_help.h"
#include "support/names.h"

static void refuse(const char *text, const char *part)
{
    struct dr_err err = {};
    struct dr_keyseq *s = nullptr;
    json_t *j = parse(text);
    enum dr_code rc = dr_keyseq_create(j, "job", &s, &err);
    if (rc != DR_INPUT || s != nullptr || !text_names(err.msg, part)) {
        print_error("%s: expected \"%s\", found code %d \"%s\"\n", text, part, rc, err.msg);
        fail();
    }
    json_decref(j);
}

static void wrong_descriptions_are_refused_by_name(void **state)
{
    (void)state;
    static const struct {
        const char *job;
        const char *part;
    } rows[] = {
        {"[]", "job"},
        {"{}", "job.services"},
        {"{\"services\":[]}", "job.services"},
        {"{\"services\":\"1\"}", "job.services"},
        {"{\"services\":[1]}", "job.services[0]"},
        {"{\"services\":[\"\"]}", "job.services[0]"},
        {"{\"services\":[\"1\",\"2\",\"1\"]}", "job.services[2]: \"1\""},
        {"{\"services\":[\"a/b\"]}", "\"/\""},
        {"{\"services\":[\"a}b\"]}", "\"}\""},
        {"{\"services\":[\"a\\nb\"]}", "control"},
        {"{\"services\":[\"1\"],\"applications\":\"a\"}", "job.applications"},
        {"{\"services\":[\"1\"],\"metrics\":{}}", "job.metrics"},
        {"{\"services\":[\"1\"],\"metrics\":[null]}", "job.metrics[0]"},
        {"{\"services\":[\"1\"],\"users\":[\"xCINSTANCESx\"]}", "excluded"},
        {"{\"services\":[\"1\"],\"users\":[\"s\"],\"metrics\":[\"m\"],\"layout\":{\"exclude\":"
         "[\"*e:s*\"]}}",
         "excluded"},
        {"{\"services\":[\"1\"],\"from\":0,\"to\":5}", "job.from"},
        {"{\"services\":[\"1\"],\"from\":5,\"to\":0}", "job.to"},
        {"{\"services\":[\"1\"],\"from\":5}", "job.to"},
        {"{\"services\":[\"1\"],\"to\":5}", "job.from"},
        {"{\"services\":[\"1\"],\"from\":-5,\"to\":5}", "job.from"},
        {"{\"services\":[\"1\"],\"from\":\"x\",\"to\":5}", "job.from"},
        {"{\"services\":[\"1\"],\"from\":1.5,\"to\":5}", "job.from"},
        {"{\"services\":[\"1\"],\"from\":6,\"to\":5}", "job.from: *\"to\""},
        {"{\"services\":[\"1\"],\"from\":6,\"to\":999999999999999}", "job.to"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        refuse(rows[i].job, rows[i].part);
    }
}

static void wrong_layouts_are_refused_by_name(void **state)
{
    (void)state;
    static const struct {
        const char *job;
        const char *part;
    } rows[] = {
        {"{\"services\":[\"1\"],\"layout\":[]}", "job.layout"},
        {"{\"services\":[\"1\"],\"layout\":{\"section\":[]}}", "sections"},
        {"{\"services\":[\"1\"],\"layout\":{\"sections\":[]}}", "job.layout.sections"},
        {"{\"services\":[\"1\"],\"layout\":{\"prefix\":\"\"}}", "job.layout.prefix"},
        {"{\"services\":[\"1\"],\"layout\":{\"prefix\":\"x\"}}", "prefix"},
        {"{\"services\":[\"1\"],\"layout\":{\"exclude\":[\"*\"]}}", "job.layout.exclude[0]"},
        {"{\"services\":[\"1\"],\"layout\":{\"exclude\":[\"*2019*\"]}}", "exclude[0]"},
        {"{\"services\":[\"1\"],\"layout\":{\"exclude\":[\"*y:2*\"]}}", "exclude[0]"},
        {"{\"services\":[\"1\"],\"layout\":{\"exclude\":[\"*onth*\"]}}", "exclude[0]"},
        {"{\"services\":[\"1\"],\"layout\":{\"exclude\":[\"*a/b*\"]}}", "exclude[0]"},
        {"{\"services\":[\"1\"],\"layout\":{\"values\":{\"user\":[]}}}", "user"},
        {"{\"services\":[\"1\"],\"layout\":{\"values\":{\"code\":[\"1\",\"1\"]}}}", "code[1]"},
        {"{\"services\":[\"1\"],\"layout\":{\"values\":{}}}", "$code"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        refuse(rows[i].job, rows[i].part);
    }
}

static void refuse_sections(const char *sections, const char *part)
{
    char job[2000];
    (void)snprintf(job, sizeof job, "{\"services\":[\"1\"],\"layout\":{\"sections\":[%s]}}",
                   sections);
    refuse(job, part);
}

#define S "stats/{service:$service}"
#define DAYS ",\"periods\":[\"day\"]}"

static void layouts_with_two_meanings_are_refused(void **state)
{
    (void)state;
    refuse_sections("{\"path\":\"stats/m:$metric\"" DAYS, "sections[0]*$service");
    refuse_sections("{\"path\":\"stats/$metric/$service\"" DAYS, "sections[0]*$service");
    refuse_sections("{\"path\":\"stats/$service$metric\"" DAYS, "sections[0]*\"/\"");
    refuse_sections("{\"path\":\"stats/$service/$metric/$metric\"" DAYS, "sections[0]*\"$metric\"");
    refuse_sections("{\"path\":\"stats/$service/$colour\"" DAYS, "sections[0]*\"$colour\"");
    refuse_sections("{\"path\":\"stats/$service//$metric\"" DAYS, "sections[0]*\"/\"");
    refuse_sections("{\"path\":\"" S "/m\",\"periods\":[]}", "sections[0]: *period");
    refuse_sections("{\"path\":\"" S "/m\",\"periods\":[\"decade\"]}",
                    "sections[0]: *eternity*hour");
    refuse_sections("{\"path\":\"" S "/m\",\"periods\":[\"day\",\"day\"]}", "sections[0]*\"day\"");
    refuse_sections("{\"path\":\"" S "/m\"}", "periods");
    refuse_sections("{\"path\":\"" S "/m:$metric\"" DAYS ",{\"path\":\"" S "/m:$user\"" DAYS,
                    "/m:$metric*/m:$user");
    refuse_sections("{\"path\":\"" S "/m:$metric\"" DAYS ",{\"path\":\"" S "/m:x\"" DAYS,
                    "/m:$metric*/m:x");
    refuse_sections("{\"path\":\"" S "/m:$metric\"" DAYS ",{\"path\":\"" S "/$user\"" DAYS,
                    "/m:$metric*/$user");
    refuse_sections("{\"path\":\"" S "/$metric-x\"" DAYS ",{\"path\":\"" S "/$user:a-x\"" DAYS,
                    "/$metric-x*/$user:a-x");
    refuse_sections("{\"path\":\"" S "/m\"" DAYS ",{\"path\":\"stats/s:$service/n\"" DAYS,
                    "sections*$service");
}

static void names_that_make_a_key_too_long_are_refused(void **state)
{
    (void)state;
    char job[3000];
    char dims[2400] = "";
    for (int i = 0; i < 600; i++) {
        (void)strncat(dims, "abc", sizeof dims - strlen(dims) - 1);
    }
    (void)snprintf(job, sizeof job, "{\"services\":[\"%.500s\"],\"metrics\":[\"%.500s\"]}", dims,
                   dims);
    refuse(job, "1024");
}

static void too_many_services_are_refused(void **state)
{
    (void)state;
    struct dr_str job;
    dr_str_init(&job);
    dr_str_addc(&job, '{');
    add_names(&job, "services", 100001);
    dr_str_add(&job, "\"from\":1,\"to\":2}");
    refuse(dr_str_text(&job), "job.services: *100000");
    dr_str_fini(&job);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(wrong_descriptions_are_refused_by_name),
        cmocka_unit_test(wrong_layouts_are_refused_by_name),
        cmocka_unit_test(layouts_with_two_meanings_are_refused),
        cmocka_unit_test(names_that_make_a_key_too_long_are_refused),
        cmocka_unit_test(too_many_services_are_refused),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
