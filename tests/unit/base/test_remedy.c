/* SPDX-License-Identifier: MIT */
/* A shell reads a quoted word as that word. */
#include "unit.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/parse.h"
#include "base/remedy.h"

/* The brackets show where each argument begins and ends. */
static void assert_shell_reads(const char *quoted, const char *word)
{
    char command[ZN_QUOTED_MAX + 32], expected[ZN_QUOTED_MAX + 2], output[ZN_QUOTED_MAX + 2] = "";
    snprintf(command, sizeof command, "printf '[%%s]' %s", quoted);
    snprintf(expected, sizeof expected, "[%s]", word);
    const int fd = memfd_create("output", MFD_CLOEXEC);
    assert(fd >= 0);
    const pid_t shell = fork();
    if (shell == 0) {
        dup2(fd, STDOUT_FILENO);
        execl("/bin/sh", "sh", "-c", command, nullptr);
        _exit(127);
    }
    int status;
    assert_int_equal(waitpid(shell, &status, 0), shell);
    assert_int_equal(status, 0);
    assert_int_equal(pread(fd, output, sizeof output - 1, 0), strlen(expected));
    close(fd);
    assert_string_equal(output, expected);
}

TEST(a_quoted_word_survives_a_log_and_a_shell)
{
    static const char right_to_left_override[] = {'\xe2', '\x80', '\xae', '\0'};
    static const char *const words[] = {
        "",
        "a b",
        "a;echo b",
        "it's",
        "\"$HOME\"",
        "$(echo x)",
        "`echo x`",
        "*",
        "~",
        "#",
        "a\\n",
        "Größe",
        "a\nb",
        "\n'\\c%s$(echo x)",
        "\t7",
        "-\n-",
        "\033[2J",
        "\xff\xfe",
        right_to_left_override,
    };
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        char logged[ZN_QUOTED_MAX];
        stpcpy(logged, ZN_QUOTED(words[i], "WORD"));
        zn_make_printable(logged);
        assert_shell_reads(logged, words[i]);
    }
}

TEST(an_ordinary_path_is_unchanged)
{
    assert_string_equal(ZN_QUOTED_PATH("/var/lib/shop-1/alpha.key"), "/var/lib/shop-1/alpha.key");
}

TEST(a_path_is_never_an_option)
{
    assert_shell_reads(ZN_QUOTED_PATH("-R"), "./-R");
    assert_shell_reads(ZN_QUOTED_PATH("--a b"), "./--a b");
}

TEST(a_path_is_whole_or_absent)
{
    char path[ZN_QUOTED_MAX + 1] = "";
    memset(path, ' ', ZN_QUOTED_MAX - sizeof "''");
    assert_shell_reads(ZN_QUOTED_PATH(path), path);
    path[strlen(path)] = ' ';
    assert_string_equal(ZN_QUOTED_PATH(path), "PATH");
    assert_string_equal(ZN_QUOTED_PATH("key\n"), "PATH");
}
