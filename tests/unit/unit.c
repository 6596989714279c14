/* SPDX-License-Identifier: MIT */
#include "unit.h"

#define TESTS_MAX 128

static struct CMUnitTest tests[TESTS_MAX]; /* cmocka passes over empty places */
static size_t tests_n;

void unit_add(struct CMUnitTest test)
{
    assert_true(tests_n < TESTS_MAX);
    tests[tests_n++] = test;
}

int main(int argc, char **argv)
{
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
