/* SPDX-License-Identifier: MIT */
/*
 * Reads and writes the JSON of services (RFC 8259), as Python's None, bool, int, float, str, list
 * and dict.
 *
 * These functions handle only ordinary text and values. They decline everything else, such as a
 * syntax error, deep nesting, or half of a surrogate pair. To decline, a function fails without an
 * exception, or with a ValueError. The caller then repeats the work in Python, which knows the
 * limits and explains the errors (plan.c).
 *
 * What a function accepts, it converts exactly as from_json() and to_json() of pydantic do, because
 * the bytes are stored and compared.
 */
#ifndef ZN_PYTHON_JSON_H
#define ZN_PYTHON_JSON_H

#include "native.h"

struct json_reader {
    const char *at, *end;
    unsigned depth;
    /* Writing what has been read might give another text, for example because of white space. */
    bool is_irregular;
};

/* Skips white space. Returns whether the next character is `expected`, and consumes it if so. */
bool json_take(struct json_reader *reader, char expected);
/* Like json_take() for the bracket that opens an array or an object. Returns false if the nesting
 * is too deep, so that the caller's json_read() declines. */
bool json_enter(struct json_reader *reader, char bracket);
/* Call it before each item of an array or an object. Returns 1 if an item follows, 0 after the
 * closing `bracket`, and -1 to decline. */
int json_next(struct json_reader *reader, char bracket, bool is_first);
/* Reads the name of a member, and its colon. */
PyObject *json_read_name(struct json_reader *reader);
bool json_is_at_end(struct json_reader *reader);

/* Reads or writes one item. json_read() and json_write() are such functions, and ignore `arg`. */
struct json_writer;
typedef PyObject *json_item_reader(struct json_reader *reader, const void *arg);
typedef bool json_item_writer(struct json_writer *writer, PyObject *value, const void *arg);

PyObject *json_read(struct json_reader *reader, const void *unused);
/* Call these after json_enter(). */
PyObject *json_read_list(struct json_reader *reader, json_item_reader *read, const void *arg);
PyObject *json_read_dict(struct json_reader *reader, json_item_reader *read, const void *arg);

struct json_writer {
    char *text; /* `small`, or from PyMem_Malloc() */
    size_t bytes, capacity;
    unsigned depth;
    PyObject *to_json; /* the function of pydantic, which writes floats and large integers */
    char small[512];
};

void json_writer_open(struct json_writer *writer, PyObject *to_json);
void json_writer_close(struct json_writer *writer);
bool json_put(struct json_writer *writer, const char *text, size_t bytes);
/* These write the brackets of an array or an object. */
bool json_open(struct json_writer *writer, char bracket);
bool json_close(struct json_writer *writer, char bracket);

bool json_write(struct json_writer *writer, PyObject *value, const void *unused);
bool json_write_list(struct json_writer *writer, PyObject *list, json_item_writer *write,
                     const void *arg);
bool json_write_dict(struct json_writer *writer, PyObject *dict, json_item_writer *write,
                     const void *arg);

#endif
