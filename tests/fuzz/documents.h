/* SPDX-License-Identifier: MIT */
/* Asserts what holds for every valid document of a managed cluster. */
#ifndef ZN_TESTS_FUZZ_DOCUMENTS_H
#define ZN_TESTS_FUZZ_DOCUMENTS_H

#include "cluster/core/document.h"

/* Compares two documents field by field, including the address hints. */
void same_document(const struct zn_document *a, const struct zn_document *b);
/* Asserts that the document survives a round trip through its text, that all of its keys are
 * distinct, and that its peers files parse and give each key the right proof. */
void check_document(const struct zn_document *document);

#endif
