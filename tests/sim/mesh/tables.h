/* SPDX-License-Identifier: MIT */
#ifndef SIM_TABLES_H
#define SIM_TABLES_H

#include "mesh/core/mesh.h"

/* Asserts every invariant of the tables. Between two steps. */
void mesh_check(const struct zn_mesh *m);

#endif
