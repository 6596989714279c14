/* SPDX-License-Identifier: MIT */
/*
 * The Unix socket in a data directory. The descriptors are used and closed through os/socket.h. A
 * path may be longer than sun_path if /proc is mounted. Any thread.
 */
#ifndef ZN_OS_LOCAL_SOCKET_H
#define ZN_OS_LOCAL_SOCKET_H

#define ZN_LOCAL_SOCKET_NAME "zmqnet.sock"

/* Creates the socket in the directory `dir`, whose path is `path`, and listens at it. The caller
 * must hold the directory's lock, because a socket of an earlier process is replaced. The socket
 * admits this user, and also the directory's group if that group may write to the directory. May
 * block. Returns the descriptor, or -1 with errno. */
int zn_local_socket_listen(int dir, const char *path);
/* Returns whether the directory has no file with the socket's name. Returns false if `path` no
 * longer leads to `dir`, because a new socket would be created in another directory. May block. */
bool zn_local_socket_is_missing(int dir, const char *path);
/* Removes the socket's file. May block. */
void zn_local_socket_remove(int dir);
/* Connects to the socket in the directory `path`. Never waits for the listener. Returns the
 * descriptor, or -1 with errno. */
int zn_local_socket_connect(const char *path);

#endif
