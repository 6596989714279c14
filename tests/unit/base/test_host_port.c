/* SPDX-License-Identifier: MIT */
/* Addresses as people write them. */
#include <string.h>

#include "base/host_port.h"
#include "unit.h"

struct row {
    enum zn_host_use use;
    const char *text, *expected;
};

TEST(usual_spellings_give_the_clean_address)
{
    static const struct row rows[] = {
        {ZN_HOST_DIALLED, " Box-1:3264\r\n", "Box-1:3264"},
        {ZN_HOST_DIALLED, "tcp://10.0.0.1:3264", "10.0.0.1:3264"},
        {ZN_HOST_DIALLED, "TCP://LocalHost:3264/", "localhost:3264"},
        {ZN_HOST_DIALLED, "tcp://[fe80::1%eth0]:1", "[fe80::1%eth0]:1"},
        {ZN_HOST_DIALLED, "0123456789ab", "0123456789ab"},
        {ZN_HOST_DIALLED, "010.example.org", "010.example.org"},
        {ZN_HOST_LISTEN, ":3264", "0.0.0.0:3264"},
        {ZN_HOST_LISTEN, "tcp://*:3264", "0.0.0.0:3264"},
        {ZN_HOST_LISTEN, "*", "0.0.0.0"},
        {ZN_HOST_LISTEN, "::", "[::]"},
        {ZN_HOST_LISTEN, "[::1]", "[::1]"},
        {ZN_HOST_LISTEN, "LOCALHOST", "localhost"},
        {ZN_HOST_HTTP, "http://localhost:8080/", "localhost:8080"},
        {ZN_HOST_HTTP, ":8080", "0.0.0.0:8080"},
        {ZN_HOST_STORED, "010.0.0.1:1", "010.0.0.1:1"},
        {ZN_HOST_STORED, "0x7f.1:1", "0x7f.1:1"},
        {ZN_HOST_STORED, "LOCALHOST:1", "LOCALHOST:1"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct zn_host_port address;
        char text[ZN_ENDPOINT_MAX + 1];
        const char *problem = zn_host_port_read(rows[i].text, rows[i].use, &address);
        if (problem)
            fail_msg("%s %s", rows[i].text, problem);
        zn_host_port_write(&address, text);
        assert_string_equal(text, rows[i].expected);
    }
}

TEST(a_refusal_names_its_cause)
{
    static const struct row rows[] = {
        {ZN_HOST_DIALLED, "010.0.0.1:1", "octal"},
        {ZN_HOST_LISTEN, "127.0.0.010", "octal"},
        {ZN_HOST_HTTP, "192.168.001.009:80", "octal"},
        {ZN_HOST_DIALLED, "0x7f.1:1", "hexadecimal"},
        {ZN_HOST_LISTEN, "127.1", "shortened"},
        {ZN_HOST_LISTEN, "2130706433:1", "shortened"},
        {ZN_HOST_LISTEN, "3264", "only a port"},
        {ZN_HOST_LISTEN, "\"0.0.0.0:1\"", "quotes"},
        {ZN_HOST_DIALLED, "'box:1'", "quotes"},
        {ZN_HOST_HTTP, "\u201c:80\u201d", "quotes"},
        {ZN_HOST_DIALLED, ":3264", "cannot be reached"},
        {ZN_HOST_DIALLED, "*:3264", "cannot be reached"},
        {ZN_HOST_DIALLED, "http://box:1", "protocol"},
        {ZN_HOST_HTTP, "https://localhost:1", "TLS"},
        {ZN_HOST_HTTP, "http://localhost:1/metrics", "path"},
        {ZN_HOST_HTTP, "http://localhost/", "no port"},
        {ZN_HOST_LISTEN, "box:1", "numeric"},
        {ZN_HOST_LISTEN, "[]:80", "valid host"},
        {ZN_HOST_LISTEN, ":", "valid port"},
        {ZN_HOST_LISTEN, "1.2.3.4:0", "valid port"},
        {ZN_HOST_LISTEN, "1.2.3.4:65536", "valid port"},
        {ZN_HOST_LISTEN, "[::1]:+80", "valid port"},
        {ZN_HOST_LISTEN, " ", "not an address"},
        {ZN_HOST_LISTEN, "tcp://", "not an address"},
        {ZN_HOST_LISTEN, "[::1", "not an address"},
        {ZN_HOST_LISTEN, "::1]:80", "not an address"},
        {ZN_HOST_DIALLED, "box:1:2", "not an address"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct zn_host_port address;
        const char *problem = zn_host_port_read(rows[i].text, rows[i].use, &address);
        if (!problem || !strstr(problem, rows[i].expected))
            fail_msg("%s %s", rows[i].text, problem ? problem : "is accepted");
    }
}
