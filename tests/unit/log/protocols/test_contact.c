/* SPDX-License-Identifier: MIT */
/* A contact in the configuration comes from a leader, and so is outside input. */
#include "unit.h"

#include <string.h>

#include "log/protocols/contact.h"

static const char file_text[] =
    "{\"security\": \"moving\", \"replicas\": [{\"name\": \"alpha\", \"address\": \"[::1]:3264\"},"
    "{\"name\": \"bravo\", \"address\": \"h:1\", \"key\": "
    "[\"Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID\", "
    "\"rq:rM>}U?@Lns47E1%kR.o@n%FcmmsL/@{H8]yf7\"]}]}";

static zmqnet_peers *file;
static uint8_t bytes[ZN_CONTACT_BYTES_MAX];

static int with_file(void **state)
{
    (void)state;
    return zmqnet_peers_parse(file_text, strlen(file_text), &file, NULL, 0, NULL);
}

static int free_file(void **state)
{
    (void)state;
    zmqnet_peers_free(&file);
    return 0;
}

static struct zn_raft_member member_of(int index)
{
    return (struct zn_raft_member){
        .context = bytes,
        .context_bytes = zn_contact_encode(file, index, bytes),
    };
}

TEST_WITH(a_contact_has_these_bytes, with_file, free_file)
{
    static const char golden[] = "\5alpha\3::1\xc0\x0c";
    assert_int_equal(member_of(0).context_bytes, sizeof golden - 1);
    assert_memory_equal(bytes, golden, sizeof golden - 1);
}

TEST_WITH(a_contact_keeps_all_its_fields, with_file, free_file)
{
    const struct zn_raft_member bravo = member_of(1);
    assert_true(zn_contact_matches(&bravo, file, 1));
    assert_false(zn_contact_matches(&bravo, file, 0));
    for (uint32_t i = 0; i < bravo.context_bytes; i++) {
        bytes[i] ^= 1;
        assert_false(zn_contact_matches(&bravo, file, 1));
        bytes[i] ^= 1;
    }
}

TEST_WITH(a_malformed_contact_has_no_name, with_file, free_file)
{
    struct zn_raft_member alpha = member_of(0);
    bytes[1] = '\033';
    assert_string_equal(zn_contact_of_member(&alpha).name, "");
    alpha = member_of(0);
    while (alpha.context_bytes-- > 0)
        assert_string_equal(zn_contact_of_member(&alpha).name, "");
}
