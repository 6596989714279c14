/* SPDX-License-Identifier: MIT */
/*
 * backup PEERS KEY FILE TIMEOUT_MS: zmqnet_raft_backup() from a client. KEY may be "". Prints the
 * result. On SIGUSR1, another thread closes the client.
 */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <zmqnet_raft.h>

static sigset_t signals;

static void *close_on_signal(void *arg)
{
    zmqnet_node *client = arg;
    int signal;
    sigwait(&signals, &signal);
    zmqnet_close(&client);
    return NULL;
}

int main(int argc, char **argv)
{
    zmqnet_peers *peers;
    zmqnet_node *client;
    pthread_t closer;
    sigemptyset(&signals);
    sigaddset(&signals, SIGUSR1);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    if (argc != 5 || zmqnet_peers_load(argv[1], &peers, NULL, 0, NULL) != 0)
        return 2;
    const struct zmqnet_options options = {.key = argv[2][0] ? argv[2] : NULL};
    if (zmqnet_open(&client, peers, &options, NULL) != 0 ||
        pthread_create(&closer, NULL, close_on_signal, client) != 0)
        return 2;
    zmqnet_peers_free(&peers);

    uint64_t index = 0;
    struct zmqnet_diag diag;
    int rc = zmqnet_raft_backup(client, NULL, argv[3], (uint32_t)strtoul(argv[4], NULL, 10), &index,
                                &diag);
    printf("%s %llu %s\n", zmqnet_error_name(rc), (unsigned long long)index, diag.text);
    pthread_kill(closer, SIGUSR1);
    pthread_join(closer, NULL);
    return 0;
}
