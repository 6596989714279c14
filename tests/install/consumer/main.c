/* SPDX-License-Identifier: MIT */
/* A user's program, as small as can be while it links with all that the library depends on. */
#include <string.h>

#include <zmqnet.h>
#include <zmqnet_raft.h>

int main(void)
{
    zmqnet_raft *log = NULL;
    zmqnet_raft_close(&log);
    return strcmp(zmqnet_version(), ZMQNET_VERSION) != 0;
}
