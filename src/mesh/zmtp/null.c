/* SPDX-License-Identifier: MIT */
/* The mechanism NULL: each side sends its metadata in a READY, the dialer first. */
#include "mesh/zmtp/zmtp.h"

static enum zn_refusal null_handshake(struct zn_zmtp *z, struct zn_zmtp_step *step)
{
    bool begin = step->in.name_bytes == 0;
    if (!begin) {
        if (!zn_zmtp_command_is(&step->in, "READY"))
            return ZN_REFUSED_bad_command;
        enum zn_refusal error = zn_properties_check(step->in.data, step->in.data_bytes, z->dialer);
        if (error)
            return error;
        step->done = true;
    }
    if (begin || !z->dialer) {
        step->out_bytes = zn_zmtp_command_write_name(step->out, "READY");
        step->out_bytes += zn_properties_write(step->out + step->out_bytes, z->dialer);
    }
    return ZN_REFUSED_NOT;
}

const struct zn_mechanism zn_mechanism_null = {.name = "NULL", .handshake = null_handshake};
