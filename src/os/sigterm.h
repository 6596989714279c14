/* SPDX-License-Identifier: MIT */
/*
 * Delays SIGTERM for a moment, so that a leader can store that its process was asked to stop.
 * Otherwise a deploy would look like a crash that the running tasks have caused.
 *
 * The signal is never consumed. Once nobody holds it back, the program's own disposition is
 * restored, and the signal is sent again. So the program's handler runs, or the process dies of the
 * signal, exactly as it would have. A second SIGTERM ends the delay. Any thread may call these
 * functions, and none of them blocks.
 */
#ifndef ZN_OS_SIGTERM_H
#define ZN_OS_SIGTERM_H

/* Puts our handler in front of the present disposition, unless the signal is ignored. Repeat the
 * call from time to time, because the program may install another handler. A program that has used
 * more than 8 different dispositions keeps the further ones to itself. */
void zn_sigterm_intercept(void);
/* Removes our handler, unless the signal is being held back. */
void zn_sigterm_restore(void);

/* The signal is delayed while there are more holds than releases. */
void zn_sigterm_hold(void);
void zn_sigterm_release(void);
bool zn_sigterm_is_pending(void);

#endif
