/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_TOOLS_EXPORT_LIMITS_H
#define ZN_TOOLS_EXPORT_LIMITS_H

/* The deepest nesting of stored JSON. The packages write at most 200 levels. */
#define ZN_EXPORT_DEPTH_MAX 256
/* The maximum number of columns for the keys and fields of one table, and the longest name of a
 * field that gets a column, in bytes of JSON. Rows in Node.js may have arbitrary members. */
#define ZN_EXPORT_COLUMNS_MAX 500
#define ZN_EXPORT_NAME_MAX 255
/* The maximum size of a nested value in a column. Defaults can make it larger than its record. */
#define ZN_EXPORT_NESTED_MAX (64u << 20)
/* The maximum number of warnings that are reported. */
#define ZN_EXPORT_WARNINGS_MAX 20
/* The number of digits that sum() supports on each side of the decimal point. Every double fits. */
#define ZN_SUM_DIGITS_MAX 400

#endif
