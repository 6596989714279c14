/* SPDX-License-Identifier: MIT */
/*
 * Tests the JSON writer: order, commas, escaping, and bytes that are not UTF-8.
 */
#include "unit.h"

#include <math.h>
#include <string.h>

#include "mesh/wire/status_fields.h"
#include "tools/text/json.h"
#include "tools/text/status.h"

TEST(commas_come_by_themselves)
{
    struct zn_text text = {0};
    zn_json_add(&text, "{'v':1,'max':%ju,'min':%jd", UINT64_MAX, INT64_MIN);
    zn_json_add(&text, "'ok':%hhd,'none':[", (bool)true);
    zn_json_add(&text, "],'rows':[");
    for (unsigned i = 1; i <= 2; i++)
        zn_json_add(&text, "{'i':%u}", i);
    zn_json_add(&text, "],'incarnation':'%016jx'", (uintmax_t)0xabc);
    zn_json_add(&text, "'rate':%.1f,'mean':%.2f}\n", 2.25, (double)NAN);
    zn_json_add(&text, "{'next':%zu}\n", sizeof(char));
    assert_string_equal(text.bytes,
                        "{\"v\":1,\"max\":18446744073709551615,\"min\":-9223372036854775808,"
                        "\"ok\":true,\"none\":[],\"rows\":[{\"i\":1},{\"i\":2}],"
                        "\"incarnation\":\"0000000000000abc\",\"rate\":2.2,\"mean\":null}\n"
                        "{\"next\":1}\n");
    zn_text_free(&text);
}

static void string_gives(const char *value, const char *want)
{
    struct zn_text text = {0};
    zn_json_add(&text, "%s", value);
    assert_string_equal(text.bytes, want);
    zn_text_free(&text);
}

TEST(strings_are_escaped)
{
    string_gives("", "\"\"");
    string_gives("a/b", "\"a/b\"");
    string_gives("say \"hi\" \\", "\"say \\\"hi\\\" \\\\\"");
    string_gives("\n\r\t\x1b\x01", "\"\\n\\r\\t\\u001b\\u0001\"");
    string_gives("a\u202eb\u2066\u061c", "\"a\\u202eb\\u2066\\u061c\"");
    string_gives("\x7f\xc2\x9b", "\"\\u007f\\u009b\"");
    string_gives("gr\xc3\xbc\xc3\x9f", "\"gr\xc3\xbc\xc3\x9f\"");
    string_gives("al\xffpha", "\"al\\ufffdpha\"");
}

static void body_gives(const void *bytes, size_t n, const char *want)
{
    struct zn_text text = {0};
    zn_json_body(&text, "message", bytes, n);
    assert_string_equal(text.bytes, want);
    zn_text_free(&text);
}

TEST(a_body_that_is_not_utf8_is_written_as_base64)
{
    body_gives("hello", 5, "\"message\":\"hello\"");
    body_gives(NULL, 0, "\"message\":\"\"");
    body_gives("a\0b", 3, "\"message\":\"a\\u0000b\"");
    body_gives("\xff", 1, "\"message_base64\":\"/w==\"");
    body_gives("\xff\x00", 2, "\"message_base64\":\"/wA=\"");
    body_gives("\xff\x00\xfe", 3, "\"message_base64\":\"/wD+\"");
    body_gives("\xff\x00\xfe\x01", 4, "\"message_base64\":\"/wD+AQ==\"");
}

TEST(all_logs_are_in_one_array)
{
    struct zmqnet_raft_status logs[] = {
        {.leader = "alpha"}, {.name = "users", .leader = "bravo"}, {.name = "paris"}};
    const char *const expected[] = {"},\"logs\":[{\"leader\":\"alpha\",",
                                    "\"name\":\"\"",
                                    "},{\"leader\":\"bravo\",",
                                    "\"name\":\"users\"",
                                    "},{\"leader\":\"\",",
                                    "\"name\":\"paris\""};
    for (size_t n = 1; n <= 3; n++) {
        zn_status_default_strings(&logs[n - 1]);
        const zmqnet_status status = {.name = "alpha", .unlisted = "", .logs_n = n, .logs = logs};
        struct zn_text text = {0};
        zn_status_json(&status, &text);
        const char *at = text.bytes;
        for (size_t i = 0; i < 2 * n; i++) {
            at = strstr(at, expected[i]);
            assert_non_null(at);
        }
        assert_null(strstr(text.bytes, "\"log\":"));
        zn_text_free(&text);
    }
}
