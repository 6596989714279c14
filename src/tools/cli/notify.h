/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_NOTIFY_H
#define ZN_TOOLS_CLI_NOTIFY_H

/* Tell the service manager a state like "READY=1", if NOTIFY_SOCKET is set. Does not block. */
void zn_notify(const char *state);
/* Whether this descriptor is a stream of systemd's journal, which reads "<3>" to "<7>" at the start
 * of a line as the priority of that line. */
bool zn_notify_is_journal(int fd);

#endif
