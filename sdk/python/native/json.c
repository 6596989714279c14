/* SPDX-License-Identifier: MIT */
#include "json.h"

#include <math.h>

/* These are far below the limits of pydantic's parser, so it can read whatever is written here. */
#define DEPTH_MAX 64
#define NUMBER_BYTES_MAX 64
/* Nothing can interrupt C code, and a small value that contains one list many times has a huge
 * text. A message is at most half as long. */
#define TEXT_BYTES_MAX (32u << 20)
#define SMALL_DIGITS_MAX 18 /* of an integer that fits into int64_t */

/* ---- reading: punctuation ---- */

static void skip_space(struct json_reader *reader)
{
    while (reader->at < reader->end && (*reader->at == ' ' || *reader->at == '\n' ||
                                        *reader->at == '\r' || *reader->at == '\t')) {
        reader->at++;
        reader->is_irregular = true;
    }
}

/* Does not skip white space. */
static bool take_here(struct json_reader *reader, char expected)
{
    bool is_next = reader->at < reader->end && *reader->at == expected;
    reader->at += is_next;
    return is_next;
}

bool json_take(struct json_reader *reader, char expected)
{
    skip_space(reader);
    return take_here(reader, expected);
}

bool json_enter(struct json_reader *reader, char bracket)
{
    bool has_entered = reader->depth < DEPTH_MAX && json_take(reader, bracket);
    reader->depth += has_entered;
    return has_entered;
}

int json_next(struct json_reader *reader, char bracket, bool is_first)
{
    if (!is_first && json_take(reader, ','))
        return 1;
    if (!json_take(reader, bracket))
        return is_first ? 1 : -1;
    reader->depth--;
    return 0;
}

bool json_is_at_end(struct json_reader *reader)
{
    skip_space(reader);
    return reader->at == reader->end;
}

static PyObject *read_word(struct json_reader *reader, const char *word, PyObject *value)
{
    size_t bytes = strlen(word);
    if ((size_t)(reader->end - reader->at) < bytes || memcmp(reader->at, word, bytes) != 0)
        return NULL;
    reader->at += bytes;
    return Py_NewRef(value);
}

/* ---- reading: numbers ---- */

/* Returns how many digits it has skipped. */
static size_t skip_digits(struct json_reader *reader)
{
    const char *start = reader->at;
    while (reader->at < reader->end && *reader->at >= '0' && *reader->at <= '9')
        reader->at++;
    return (size_t)(reader->at - start);
}

static PyObject *read_number(struct json_reader *reader)
{
    const char *start = reader->at;
    bool is_negative = take_here(reader, '-');
    const char *digits = reader->at;
    size_t digits_n = skip_digits(reader);
    if (digits_n == 0 || (digits_n > 1 && digits[0] == '0'))
        return NULL;
    if (take_here(reader, '.') && skip_digits(reader) == 0)
        return NULL;
    if (take_here(reader, 'e') || take_here(reader, 'E')) {
        (void)(take_here(reader, '+') || take_here(reader, '-'));
        if (skip_digits(reader) == 0)
            return NULL;
    }
    bool is_integer = reader->at == digits + digits_n;
    reader->is_irregular |= !is_integer || (is_negative && digits[0] == '0');
    if (is_integer && digits_n <= SMALL_DIGITS_MAX) {
        long long value = 0;
        for (size_t i = 0; i < digits_n; i++)
            value = value * 10 + (digits[i] - '0');
        return PyLong_FromLongLong(is_negative ? -value : value);
    }

    char text[NUMBER_BYTES_MAX + 1];
    size_t bytes = (size_t)(reader->at - start);
    if (bytes > NUMBER_BYTES_MAX)
        return NULL;
    memcpy(text, start, bytes);
    text[bytes] = '\0';
    if (is_integer)
        return PyLong_FromString(text, NULL, 10);
    double value = PyOS_string_to_double(text, NULL, NULL);
    return isfinite(value) && !PyErr_Occurred() ? PyFloat_FromDouble(value) : NULL;
}

/* ---- reading: strings ---- */

/* Reads the four digits after "\u". Returns -1 if they are malformed. */
static int32_t read_code_unit(struct json_reader *reader)
{
    int32_t unit = 0;
    if (reader->end - reader->at < 4)
        return -1;
    for (int i = 0; i < 4; i++) {
        char digit = *reader->at++, letter = digit | 0x20;
        if (digit >= '0' && digit <= '9')
            unit = unit << 4 | (digit - '0');
        else if (letter >= 'a' && letter <= 'f')
            unit = unit << 4 | (letter - 'a' + 10);
        else
            return -1;
    }
    return unit;
}

/* Reads what follows a backslash. Returns the code point, or -1. */
static int32_t read_escape(struct json_reader *reader)
{
    static const char letters[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
    if (!take_here(reader, 'u')) {
        const char *letter = memchr(letters, *reader->at++, sizeof letters - 1);
        return letter ? meanings[letter - letters] : -1;
    }
    int32_t high = read_code_unit(reader);
    if (high < 0xD800 || high > 0xDFFF)
        return high;
    if (high > 0xDBFF || !take_here(reader, '\\') || !take_here(reader, 'u'))
        return -1;
    int32_t low = read_code_unit(reader);
    return low >= 0xDC00 && low <= 0xDFFF ? 0x10000 + ((high - 0xD800) << 10) + (low - 0xDC00) : -1;
}

static char *put_utf8(char *to, int32_t code_point)
{
    static const unsigned char first[] = {0x00, 0xC0, 0xE0, 0xF0};
    int more_n = (code_point >= 0x80) + (code_point >= 0x800) + (code_point >= 0x10000);
    *to++ = (char)(first[more_n] | code_point >> (6 * more_n));
    while (more_n-- > 0)
        *to++ = (char)(0x80 | (code_point >> (6 * more_n) & 0x3F));
    return to;
}

/* The contents of a string, in which a character follows each backslash. No escape is shorter than
 * what it stands for. */
static PyObject *unescape(struct json_reader contents)
{
    char *text = PyMem_Malloc((size_t)(contents.end - contents.at));
    char *to = text;
    int32_t code_point = 0;
    if (!text)
        return PyErr_NoMemory();
    while (contents.at < contents.end && code_point >= 0) {
        if (!take_here(&contents, '\\'))
            *to++ = *contents.at++;
        else if ((code_point = read_escape(&contents)) >= 0)
            to = put_utf8(to, code_point);
    }
    PyObject *string = code_point >= 0 ? PyUnicode_DecodeUTF8(text, to - text, NULL) : NULL;
    PyMem_Free(text);
    return string;
}

/* Call it after the opening quote. */
static PyObject *read_string(struct json_reader *reader)
{
    const char *start = reader->at, *at = start, *end = reader->end;
    bool has_escapes = false;
    for (; at < end && *at != '"'; at++) {
        if ((unsigned char)*at < 0x20)
            return NULL;
        if (*at == '\\') {
            has_escapes = true;
            if (++at == end)
                return NULL;
        }
    }
    if (at == end)
        return NULL;
    reader->at = at + 1;
    reader->is_irregular |= has_escapes;
    return has_escapes ? unescape((struct json_reader){.at = start, .end = at})
                       : PyUnicode_DecodeUTF8(start, at - start, NULL);
}

PyObject *json_read_name(struct json_reader *reader)
{
    PyObject *name = json_take(reader, '"') ? read_string(reader) : NULL;
    if (name && !json_take(reader, ':'))
        Py_CLEAR(name);
    return name;
}

/* ---- reading: values ---- */

PyObject *json_read_list(struct json_reader *reader, json_item_reader *read, const void *arg)
{
    PyObject *list = PyList_New(0);
    int next;
    for (bool is_first = true; list && (next = json_next(reader, ']', is_first)); is_first = false)
        py_append(&list, next > 0 ? read(reader, arg) : NULL);
    return list;
}

PyObject *json_read_dict(struct json_reader *reader, json_item_reader *read, const void *arg)
{
    PyObject *dict = PyDict_New();
    Py_ssize_t members_n = 0;
    for (int next; dict && (next = json_next(reader, '}', members_n == 0)); members_n++) {
        PyObject *name = next > 0 ? json_read_name(reader) : NULL;
        PyObject *item = name ? read(reader, arg) : NULL;
        if (!item || PyDict_SetItem(dict, name, item) != 0)
            Py_CLEAR(dict);
        Py_XDECREF(name);
        Py_XDECREF(item);
    }
    reader->is_irregular |= dict && PyDict_Size(dict) != members_n;
    return dict;
}

PyObject *json_read(struct json_reader *reader, const void *unused)
{
    if (json_is_at_end(reader))
        return NULL;
    switch (*reader->at) {
    case '"': reader->at++; return read_string(reader);
    case '[': return json_enter(reader, '[') ? json_read_list(reader, json_read, NULL) : NULL;
    case '{': return json_enter(reader, '{') ? json_read_dict(reader, json_read, NULL) : NULL;
    case 'n': return read_word(reader, "null", Py_None);
    case 't': return read_word(reader, "true", Py_True);
    case 'f': return read_word(reader, "false", Py_False);
    default: return read_number(reader);
    }
}

/* ---- writing: the text ---- */

void json_writer_open(struct json_writer *writer, PyObject *to_json)
{
    writer->text = writer->small;
    writer->bytes = 0;
    writer->capacity = sizeof writer->small;
    writer->depth = 0;
    writer->to_json = to_json;
}

void json_writer_close(struct json_writer *writer)
{
    if (writer->text != writer->small)
        PyMem_Free(writer->text);
}

static bool grow(struct json_writer *writer, size_t more_bytes)
{
    if (more_bytes > TEXT_BYTES_MAX || writer->bytes + more_bytes > TEXT_BYTES_MAX)
        return false;
    size_t capacity = 2 * (writer->bytes + more_bytes);
    char *text = PyMem_Malloc(capacity);
    if (!text) {
        PyErr_NoMemory();
        return false;
    }
    memcpy(text, writer->text, writer->bytes);
    json_writer_close(writer);
    writer->text = text;
    writer->capacity = capacity;
    return true;
}

bool json_put(struct json_writer *writer, const char *text, size_t bytes)
{
    if (bytes > writer->capacity - writer->bytes && !grow(writer, bytes))
        return false;
    memcpy(writer->text + writer->bytes, text, bytes);
    writer->bytes += bytes;
    return true;
}

bool json_open(struct json_writer *writer, char bracket)
{
    return ++writer->depth <= DEPTH_MAX && json_put(writer, &bracket, 1);
}

bool json_close(struct json_writer *writer, char bracket)
{
    writer->depth--;
    return json_put(writer, &bracket, 1);
}

/* ---- writing: values ---- */

static bool write_escape(struct json_writer *writer, char character)
{
    static const char meanings[] = "\"\\\b\f\n\r\t", letters[] = "\"\\bfnrt";
    const char *meaning = memchr(meanings, character, sizeof meanings - 1);
    char text[sizeof "\\u0000"];
    if (meaning)
        return json_put(writer, (char[]){'\\', letters[meaning - meanings]}, 2);
    snprintf(text, sizeof text, "\\u%04x", (unsigned char)character);
    return json_put(writer, text, sizeof text - 1);
}

static bool write_string(struct json_writer *writer, PyObject *string)
{
    Py_ssize_t bytes;
    const char *start = PyUnicode_AsUTF8AndSize(string, &bytes);
    if (!start || !json_put(writer, "\"", 1))
        return false;
    const char *end = start + bytes;
    for (const char *at = start; at < end; at++) {
        if ((unsigned char)*at >= 0x20 && *at != '"' && *at != '\\')
            continue;
        if (!json_put(writer, start, (size_t)(at - start)) || !write_escape(writer, *at))
            return false;
        start = at + 1;
    }
    return json_put(writer, start, (size_t)(end - start)) && json_put(writer, "\"", 1);
}

/* The notation of floats differs between the releases of pydantic, so pydantic must choose it. */
static bool write_by_pydantic(struct json_writer *writer, PyObject *number)
{
    char *data;
    Py_ssize_t bytes;
    PyObject *text = PyObject_CallFunctionObjArgs(writer->to_json, number, NULL);
    bool is_written = text && PyBytes_AsStringAndSize(text, &data, &bytes) == 0 &&
                      bytes <= NUMBER_BYTES_MAX && json_put(writer, data, (size_t)bytes);
    Py_XDECREF(text);
    return is_written;
}

static bool write_integer(struct json_writer *writer, PyObject *integer)
{
    char text[24];
    char *end = text + sizeof text, *at = end;
    int overflow;
    long long value = PyLong_AsLongLongAndOverflow(integer, &overflow);
    if (overflow)
        return write_by_pydantic(writer, integer);
    unsigned long long rest = value < 0 ? -(unsigned long long)value : (unsigned long long)value;
    do {
        *--at = (char)('0' + rest % 10);
    } while ((rest /= 10) != 0);
    if (value < 0)
        *--at = '-';
    return json_put(writer, at, (size_t)(end - at));
}

/* Writing an item may run Python code, which may change the container. So these functions hold a
 * reference to the item, and check the container's size again. */
bool json_write_list(struct json_writer *writer, PyObject *list, json_item_writer *write,
                     const void *arg)
{
    bool is_written = json_open(writer, '[');
    for (Py_ssize_t i = 0; is_written && i < PyList_Size(list); i++) {
        PyObject *item = Py_NewRef(PyList_GetItem(list, i));
        is_written = (i == 0 || json_put(writer, ",", 1)) && write(writer, item, arg);
        Py_DECREF(item);
    }
    return is_written && json_close(writer, ']');
}

bool json_write_dict(struct json_writer *writer, PyObject *dict, json_item_writer *write,
                     const void *arg)
{
    PyObject *name, *item;
    Py_ssize_t position = 0, size = PyDict_Size(dict);
    bool is_written = json_open(writer, '{');
    for (bool is_first = true; is_written && PyDict_Next(dict, &position, &name, &item);
         is_first = false) {
        Py_INCREF(item);
        is_written = PyUnicode_CheckExact(name) && (is_first || json_put(writer, ",", 1)) &&
                     write_string(writer, name) && json_put(writer, ":", 1) &&
                     write(writer, item, arg) && PyDict_Size(dict) == size;
        Py_DECREF(item);
    }
    return is_written && json_close(writer, '}');
}

bool json_write(struct json_writer *writer, PyObject *value, const void *unused)
{
    if (PyUnicode_CheckExact(value))
        return write_string(writer, value);
    if (PyLong_CheckExact(value))
        return write_integer(writer, value);
    if (value == Py_None)
        return json_put(writer, "null", 4);
    if (PyBool_Check(value))
        return value == Py_True ? json_put(writer, "true", 4) : json_put(writer, "false", 5);
    if (PyFloat_CheckExact(value))
        return write_by_pydantic(writer, value);
    if (PyList_CheckExact(value))
        return json_write_list(writer, value, json_write, NULL);
    return PyDict_CheckExact(value) && json_write_dict(writer, value, json_write, NULL);
}
