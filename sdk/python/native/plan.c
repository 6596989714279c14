/* SPDX-License-Identifier: MIT */
/*
 * A Plan converts between the values of one type and their JSON text in a single pass. It is the
 * fast path of a Codec (../zmqnet/service/values.py), and a tree of plans mirrors a tree of codecs.
 *
 * The codec defines the conversion, so a plan contains no rule about errors:
 *
 * - A plan converts only the values that obviously have its type. It passes any other value to
 *   encode() or decode() of its codec, before it has looked inside of that value.
 * - If a codec raises ValueError, or json.c declines, the outermost codec repeats the whole
 *   conversion in Python. That gives the same error, with the same path, as without a plan.
 *
 * The arguments of Plan() are the kind, the codec, and a tuple with the details that
 * `enum kind` lists.
 */
#include <math.h>

#include "json.h"

enum kind {
    PLAN_OTHER,    /* no details; the codec does everything */
    PLAN_PLAIN,    /* the class, whose values are their own JSON */
    PLAN_CHOICE,   /* the class, a dict from string to value, and the inverse dict */
    PLAN_UUID,     /* the class, and the `is_safe` of a parsed UUID */
    PLAN_LIST,     /* the plan of the items */
    PLAN_DICT,     /* the plan of the items; the keys are strings */
    PLAN_NULLABLE, /* the plan of the values other than None */
    /* The inner plan, and two functions or None. They get (value, scope) after the inner plan has
     * written or read the value. The second function returns the value to use. */
    PLAN_CHECKED,
    /* The class, or None if the codec must write all values; whether an instance is only a dict of
     * its fields; and the fields, as tuples in the order of `struct field`. */
    PLAN_RECORD,
};

struct field {
    PyObject *name;
    PyObject *key;     /* the name in JSON */
    const char *label; /* the key as JSON, with its colon */
    Py_ssize_t label_bytes;
    int may_be_absent;
    const struct plan *plan;
    PyObject *declaration; /* the Field */
};

/* Only `arguments` is a reference. The other pointers lead into those nested tuples. */
struct plan {
    PyObject_HEAD PyObject *arguments;
    int kind;
    PyObject *codec;
    PyObject *cls;
    const struct plan *inner;
    PyObject *to_value, *to_string; /* of a choice */
    PyObject *is_safe;              /* of a UUID */
    PyObject *after_write, *after_read;
    int is_plain_record;
    struct field *fields;
    Py_ssize_t fields_n;
};

/* A plan during one conversion. It is the `arg` of the functions of json.h. */
struct task {
    const struct plan *plan;
    PyObject *scope;
};

/* The interned names of the attributes that this file uses. */
enum name {
    ENCODE,
    DECODE,
    READ_IN_PYTHON,
    WRITE_IN_PYTHON,
    MEMBERS_OF,
    FILL,
    BUILD,
    BUILD_WITH,
    REMOVED,
    EXTRAS,
    HAS_READ_IRREGULAR,
    INT,
    IS_SAFE,
    INSTANCE_DICT,
    NAMES_N,
};
static const char *const spellings[NAMES_N] = {
    [ENCODE] = "encode",
    [DECODE] = "decode",
    [READ_IN_PYTHON] = "read_in_python",
    [WRITE_IN_PYTHON] = "write_in_python",
    [MEMBERS_OF] = "members_of",
    [FILL] = "fill",
    [BUILD] = "build",
    [BUILD_WITH] = "build_with",
    [REMOVED] = "removed",
    [EXTRAS] = "extras",
    [HAS_READ_IRREGULAR] = "has_read_irregular",
    [INT] = "int",
    [IS_SAFE] = "is_safe",
    [INSTANCE_DICT] = "__dict__",
};
static PyObject *names[NAMES_N];

static PyTypeObject *plan_type;
static PyObject *new_object; /* object.__new__ */
static PyObject *to_json;    /* of pydantic, which is imported with the first plan */

#define CALL(function, ...) PyObject_CallFunctionObjArgs(function, __VA_ARGS__, NULL)
#define CALL_CODEC(plan, name, ...)                                                                \
    PyObject_CallMethodObjArgs((plan)->codec, names[name], __VA_ARGS__, NULL)
#define TASK(inner) (&(struct task){inner, task->scope})

static bool has_class(PyObject *value, PyObject *cls) { return (PyObject *)Py_TYPE(value) == cls; }

/* ---- UUIDs, whose class is written in Python and takes longer than a whole row ---- */

#define UUID_BYTES 36

static bool is_dash(size_t position)
{
    return position == 8 || position == 13 || position == 18 || position == 23;
}

/* Declines every spelling except that of str(). */
static PyObject *uuid_of(const struct plan *plan, PyObject *string)
{
    char digits[UUID_BYTES];
    size_t digits_n = 0;
    Py_ssize_t bytes;
    const char *text = PyUnicode_AsUTF8AndSize(string, &bytes);
    if (!text || bytes != UUID_BYTES)
        return NULL;
    for (size_t i = 0; i < UUID_BYTES; i++) {
        bool is_digit = (text[i] >= '0' && text[i] <= '9') || (text[i] >= 'a' && text[i] <= 'f');
        if (is_dash(i) ? text[i] != '-' : !is_digit)
            return NULL;
        if (is_digit)
            digits[digits_n++] = text[i];
    }
    digits[digits_n] = '\0';
    PyObject *number = PyLong_FromString(digits, NULL, 16);
    PyObject *uuid = number ? CALL(new_object, plan->cls) : NULL;
    if (uuid && (PyObject_GenericSetAttr(uuid, names[INT], number) != 0 ||
                 PyObject_GenericSetAttr(uuid, names[IS_SAFE], plan->is_safe) != 0))
        Py_CLEAR(uuid);
    Py_XDECREF(number);
    return uuid;
}

static bool write_uuid(struct json_writer *writer, PyObject *uuid)
{
    char text[UUID_BYTES];
    Py_ssize_t left = 0;
    PyObject *number = PyObject_GetAttr(uuid, names[INT]);
    PyObject *hex = number ? PyNumber_ToBase(number, 16) : NULL;
    const char *digits = hex ? PyUnicode_AsUTF8AndSize(hex, &left) : NULL;
    memset(text, '0', sizeof text);
    for (size_t i = UUID_BYTES; digits && i-- > 0;) {
        if (is_dash(i))
            text[i] = '-';
        else if (left > 2)
            text[i] = digits[--left];
    }
    bool fits = digits && left == 2 && digits[0] == '0'; /* only "0x" is left */
    Py_XDECREF(number);
    Py_XDECREF(hex);
    return fits && json_put(writer, "\"", 1) && json_put(writer, text, sizeof text) &&
           json_put(writer, "\"", 1);
}

/* ---- reading ---- */

static json_item_reader read_value;

/* Reads the name of a member. Returns the position of its field. If the record has no such field,
 * returns fields_n and sets *key. Returns -1 on failure. */
static Py_ssize_t read_key(struct json_reader *reader, const struct plan *plan, Py_ssize_t expected,
                           PyObject **key)
{
    const struct field *field = &plan->fields[expected];
    if (expected < plan->fields_n && reader->end - reader->at >= field->label_bytes &&
        memcmp(reader->at, field->label, (size_t)field->label_bytes) == 0) {
        reader->at += field->label_bytes;
        return expected;
    }
    reader->is_irregular = true;
    *key = json_read_name(reader);
    if (!*key)
        return -1;
    Py_ssize_t position = 0;
    while (position < plan->fields_n && PyUnicode_Compare(*key, plan->fields[position].key) != 0)
        position++;
    return position;
}

static bool read_unknown(struct json_reader *reader, PyObject *key, PyObject **unknown)
{
    if (!*unknown)
        *unknown = PyDict_New();
    PyObject *json = *unknown ? json_read(reader, NULL) : NULL;
    bool is_read = json && PyDict_SetItem(*unknown, key, json) == 0;
    Py_XDECREF(json);
    return is_read;
}

/* Fills `items` by position, and leaves NULL for an absent field. *unknown stays NULL unless there
 * are other members. */
static bool read_members(struct json_reader *reader, const struct task *task, PyObject **items,
                         PyObject **unknown)
{
    const struct plan *plan = task->plan;
    Py_ssize_t expected = 0;
    int next;
    for (bool is_first = true; (next = json_next(reader, '}', is_first)) > 0; is_first = false) {
        PyObject *key = NULL;
        Py_ssize_t i = read_key(reader, plan, expected, &key);
        bool is_read = false;
        if (i == plan->fields_n) {
            is_read = read_unknown(reader, key, unknown);
        } else if (i >= 0 && !items[i]) {
            items[i] = read_value(reader, TASK(plan->fields[i].plan));
            is_read = items[i] != NULL;
            expected = i + 1;
        }
        Py_XDECREF(key);
        if (!is_read)
            return false;
    }
    reader->is_irregular |= expected != plan->fields_n;
    return next == 0;
}

/* Returns a dict from the name of each field to its value, in the order of the fields. */
static PyObject *values_of(const struct task *task, PyObject *const *items)
{
    const struct plan *plan = task->plan;
    PyObject *values = PyDict_New();
    for (Py_ssize_t i = 0; values && i < plan->fields_n; i++) {
        const struct field *field = &plan->fields[i];
        PyObject *filled =
            items[i] ? NULL : CALL_CODEC(plan, FILL, values, field->declaration, task->scope);
        if (items[i] ? PyDict_SetItem(values, field->name, items[i]) != 0 : !filled)
            Py_CLEAR(values);
        Py_XDECREF(filled);
    }
    return values;
}

static PyObject *build(const struct task *task, PyObject *values, PyObject *unknown)
{
    const struct plan *plan = task->plan;
    /* A deploy can change this attribute, so it cannot be a part of the plan. */
    PyObject *removed = PyObject_GetAttr(plan->codec, names[REMOVED]);
    int has_removed = removed ? PyObject_IsTrue(removed) : -1;
    Py_XDECREF(removed);
    if (has_removed < 0)
        return NULL;
    if (unknown || has_removed) {
        unknown = unknown ? Py_NewRef(unknown) : PyDict_New();
        PyObject *value =
            unknown ? CALL_CODEC(plan, BUILD_WITH, values, unknown, task->scope) : NULL;
        Py_XDECREF(unknown);
        return value;
    }
    if (!plan->is_plain_record)
        return CALL_CODEC(plan, BUILD, values);
    if (plan->cls == (PyObject *)&PyDict_Type)
        return Py_NewRef(values);
    PyObject *value = CALL(new_object, plan->cls);
    /* Do not use PyObject_GenericSetDict(). On Python 3.13, attribute lookups ignore a dict that
     * was set that way, so the object would have no attributes. */
    if (value && PyObject_GenericSetAttr(value, names[INSTANCE_DICT], values) != 0)
        Py_CLEAR(value);
    return value;
}

static PyObject *read_record(struct json_reader *reader, const struct task *task)
{
    Py_ssize_t fields_n = task->plan->fields_n;
    PyObject **items = PyMem_Calloc((size_t)fields_n, sizeof *items);
    PyObject *unknown = NULL;
    if (!items)
        return PyErr_NoMemory();
    PyObject *values = read_members(reader, task, items, &unknown) ? values_of(task, items) : NULL;
    PyObject *value = values ? build(task, values, unknown) : NULL;
    for (Py_ssize_t i = 0; i < fields_n; i++)
        Py_XDECREF(items[i]);
    PyMem_Free(items);
    Py_XDECREF(unknown);
    Py_XDECREF(values);
    return value;
}

/* Returns NULL without an exception if the codec must decode the JSON. */
static PyObject *scalar_of(const struct plan *plan, PyObject *json)
{
    if (plan->kind == PLAN_PLAIN && has_class(json, plan->cls))
        return Py_NewRef(json);
    if (plan->kind == PLAN_CHOICE && PyUnicode_CheckExact(json))
        return Py_XNewRef(PyDict_GetItemWithError(plan->to_value, json));
    return plan->kind == PLAN_UUID && PyUnicode_CheckExact(json) ? uuid_of(plan, json) : NULL;
}

static PyObject *read_checked(struct json_reader *reader, const struct task *task)
{
    const struct plan *plan = task->plan;
    PyObject *value = read_value(reader, TASK(plan->inner));
    if (!value || plan->after_read == Py_None)
        return value;
    PyObject *checked = CALL(plan->after_read, value, task->scope);
    Py_DECREF(value);
    return checked;
}

static PyObject *read_value(struct json_reader *reader, const void *arg)
{
    const struct task *task = arg;
    const struct plan *plan = task->plan;
    if (plan->kind == PLAN_RECORD && json_enter(reader, '{'))
        return read_record(reader, task);
    if (plan->kind == PLAN_LIST && json_enter(reader, '['))
        return json_read_list(reader, read_value, TASK(plan->inner));
    if (plan->kind == PLAN_DICT && json_enter(reader, '{'))
        return json_read_dict(reader, read_value, TASK(plan->inner));
    if (plan->kind == PLAN_CHECKED)
        return read_checked(reader, task);
    if (plan->kind == PLAN_NULLABLE) {
        bool is_null = json_is_at_end(reader) || *reader->at == 'n';
        return is_null ? json_read(reader, NULL) : read_value(reader, TASK(plan->inner));
    }
    PyObject *json = json_read(reader, NULL);
    PyObject *value = json ? scalar_of(plan, json) : NULL;
    if (json && !value && !PyErr_Occurred()) {
        reader->is_irregular = true;
        value = CALL_CODEC(plan, DECODE, json, task->scope);
    }
    Py_XDECREF(json);
    return value;
}

/* ---- writing ---- */

static json_item_writer write_value;

static bool write_by_codec(struct json_writer *writer, PyObject *value, const struct task *task)
{
    PyObject *json = PyErr_Occurred() ? NULL : CALL_CODEC(task->plan, ENCODE, value, task->scope);
    bool is_written = json && json_write(writer, json, NULL);
    Py_XDECREF(json);
    return is_written;
}

/* Whether the object was read with fields that its class lacks. Also true after an error. */
static bool has_extras(PyObject *value, PyObject *scope)
{
    PyObject *extras = PyObject_GetAttr(scope, names[EXTRAS]);
    if (!extras)
        return true;
    bool is_empty = PyDict_Size(extras) == 0;
    PyObject *id = is_empty || PyErr_Occurred() ? NULL : PyLong_FromVoidPtr(value);
    bool has_none = is_empty || (id && PyDict_Contains(extras, id) == 0);
    Py_XDECREF(id);
    Py_DECREF(extras);
    return !has_none;
}

/* Whether the dict has all required fields, and nothing else. */
static bool has_only_fields(const struct plan *plan, PyObject *members)
{
    Py_ssize_t present_n = 0;
    if (!PyDict_CheckExact(members))
        return false;
    for (Py_ssize_t i = 0; i < plan->fields_n; i++) {
        int is_present = PyDict_Contains(members, plan->fields[i].name);
        if (is_present < 0 || (!is_present && !plan->fields[i].may_be_absent))
            return false;
        present_n += is_present;
    }
    return present_n == PyDict_Size(members);
}

static bool write_members(struct json_writer *writer, PyObject *members, const struct task *task)
{
    const struct plan *plan = task->plan;
    bool is_written = json_open(writer, '{'), is_first = true;
    for (Py_ssize_t i = 0; is_written && i < plan->fields_n; i++) {
        const struct field *field = &plan->fields[i];
        PyObject *item = Py_XNewRef(PyDict_GetItemWithError(members, field->name));
        if (!item) {
            is_written = field->may_be_absent && !PyErr_Occurred();
            continue;
        }
        is_written = (is_first || json_put(writer, ",", 1)) &&
                     json_put(writer, field->label, (size_t)field->label_bytes) &&
                     write_value(writer, item, TASK(field->plan));
        is_first = false;
        Py_DECREF(item);
    }
    return is_written && json_close(writer, '}');
}

static PyObject *members_of(const struct plan *plan, PyObject *value)
{
    if (!plan->is_plain_record)
        return CALL_CODEC(plan, MEMBERS_OF, value);
    return PyDict_CheckExact(value) ? Py_NewRef(value) : PyObject_GenericGetDict(value, NULL);
}

static bool write_record(struct json_writer *writer, PyObject *value, const struct task *task)
{
    const struct plan *plan = task->plan;
    if (!has_class(value, plan->cls) || has_extras(value, task->scope))
        return write_by_codec(writer, value, task);
    PyObject *members = members_of(plan, value);
    bool is_written =
        members && (has_only_fields(plan, members) ? write_members(writer, members, task)
                                                   : write_by_codec(writer, value, task));
    Py_XDECREF(members);
    return is_written;
}

static bool write_choice(struct json_writer *writer, PyObject *value, const struct task *task)
{
    const struct plan *plan = task->plan;
    PyObject *string =
        has_class(value, plan->cls) ? PyDict_GetItemWithError(plan->to_string, value) : NULL;
    return string ? json_write(writer, string, NULL) : write_by_codec(writer, value, task);
}

/* Declines a value other than None that would be read back as None. */
static bool write_nullable(struct json_writer *writer, PyObject *value, const struct task *task)
{
    size_t start = writer->bytes;
    if (value == Py_None)
        return json_write(writer, value, NULL);
    return write_value(writer, value, TASK(task->plan->inner)) && writer->text[start] != 'n';
}

static bool write_checked(struct json_writer *writer, PyObject *value, const struct task *task)
{
    const struct plan *plan = task->plan;
    if (!write_value(writer, value, TASK(plan->inner)))
        return false;
    if (plan->after_write == Py_None)
        return true;
    PyObject *result = CALL(plan->after_write, value, task->scope);
    Py_XDECREF(result);
    return result != NULL;
}

static bool write_value(struct json_writer *writer, PyObject *value, const void *arg)
{
    const struct task *task = arg;
    const struct plan *plan = task->plan;
    switch (plan->kind) {
    case PLAN_RECORD: return write_record(writer, value, task);
    case PLAN_CHOICE: return write_choice(writer, value, task);
    case PLAN_NULLABLE: return write_nullable(writer, value, task);
    case PLAN_CHECKED: return write_checked(writer, value, task);
    }
    if (plan->kind == PLAN_PLAIN && has_class(value, plan->cls) &&
        (!PyFloat_CheckExact(value) || isfinite(PyFloat_AsDouble(value))))
        return json_write(writer, value, NULL);
    if (plan->kind == PLAN_UUID && has_class(value, plan->cls))
        return write_uuid(writer, value);
    if (plan->kind == PLAN_LIST && PyList_CheckExact(value))
        return json_write_list(writer, value, write_value, TASK(plan->inner));
    if (plan->kind == PLAN_DICT && PyDict_CheckExact(value))
        return json_write_dict(writer, value, write_value, TASK(plan->inner));
    return write_by_codec(writer, value, task);
}

/* ---- the methods ---- */

/* After a failure: whether the codec should repeat the conversion. */
static bool has_declined(void)
{
    if (PyErr_Occurred() && !PyErr_ExceptionMatches(PyExc_ValueError))
        return false;
    PyErr_Clear();
    return true;
}

static PyObject *plan_read(struct plan *plan, PyObject *const *args, Py_ssize_t args_n)
{
    char *text;
    Py_ssize_t bytes;
    if (!py_has_arguments(args_n, 2) || PyBytes_AsStringAndSize(args[0], &text, &bytes) != 0)
        return NULL;
    struct json_reader reader = {.at = text, .end = text + bytes};
    PyObject *value = read_value(&reader, &(struct task){plan, args[1]});
    if (value && !json_is_at_end(&reader))
        Py_CLEAR(value);
    if (!value)
        return has_declined() ? CALL_CODEC(plan, READ_IN_PYTHON, args[0], args[1]) : NULL;
    if (reader.is_irregular && PyObject_SetAttr(args[1], names[HAS_READ_IRREGULAR], Py_True) != 0)
        Py_CLEAR(value);
    return value;
}

static PyObject *plan_write(struct plan *plan, PyObject *const *args, Py_ssize_t args_n)
{
    struct json_writer writer;
    if (!py_has_arguments(args_n, 2))
        return NULL;
    json_writer_open(&writer, to_json);
    bool is_written = write_value(&writer, args[0], &(struct task){plan, args[1]});
    PyObject *text = is_written ? py_bytes(writer.text, writer.bytes) : NULL;
    json_writer_close(&writer);
    return text || !has_declined() ? text : CALL_CODEC(plan, WRITE_IN_PYTHON, args[0], args[1]);
}

/* ---- making a plan ---- */

static bool parse_fields(struct plan *plan, PyObject *fields)
{
    plan->fields_n = PyTuple_Size(fields);
    plan->fields = PyMem_Calloc((size_t)plan->fields_n, sizeof *plan->fields);
    if (!plan->fields) {
        PyErr_NoMemory();
        return false;
    }
    for (Py_ssize_t i = 0; i < plan->fields_n; i++) {
        struct field *field = &plan->fields[i];
        if (!PyArg_ParseTuple(PyTuple_GetItem(fields, i), "UUy#pO!O", &field->name, &field->key,
                              &field->label, &field->label_bytes, &field->may_be_absent, plan_type,
                              &field->plan, &field->declaration))
            return false;
    }
    return true;
}

static bool parse_details(struct plan *plan, PyObject *details)
{
    PyObject *fields;
    switch (plan->kind) {
    case PLAN_PLAIN: return PyArg_ParseTuple(details, "O", &plan->cls);
    case PLAN_CHOICE:
        return PyArg_ParseTuple(details, "OO!O!", &plan->cls, &PyDict_Type, &plan->to_value,
                                &PyDict_Type, &plan->to_string);
    case PLAN_UUID: return PyArg_ParseTuple(details, "OO", &plan->cls, &plan->is_safe);
    case PLAN_LIST:
    case PLAN_DICT:
    case PLAN_NULLABLE: return PyArg_ParseTuple(details, "O!", plan_type, &plan->inner);
    case PLAN_CHECKED:
        return PyArg_ParseTuple(details, "O!OO", plan_type, &plan->inner, &plan->after_write,
                                &plan->after_read);
    case PLAN_RECORD:
        return PyArg_ParseTuple(details, "OpO!", &plan->cls, &plan->is_plain_record, &PyTuple_Type,
                                &fields) &&
               parse_fields(plan, fields);
    default: return PyArg_ParseTuple(details, "");
    }
}

static bool import_pydantic(void)
{
    PyObject *module = to_json ? NULL : PyImport_ImportModule("pydantic_core");
    if (module)
        to_json = PyObject_GetAttrString(module, "to_json");
    Py_XDECREF(module);
    return to_json != NULL;
}

static PyObject *plan_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct plan *plan = import_pydantic() ? py_new(type) : NULL;
    PyObject *details;
    if (!plan)
        return NULL;
    plan->arguments = Py_NewRef(args);
    if (PyArg_ParseTuple(args, "iOO!", &plan->kind, &plan->codec, &PyTuple_Type, &details) &&
        parse_details(plan, details))
        return (PyObject *)plan;
    Py_DECREF((PyObject *)plan);
    return NULL;
}

/* A plan and its codec refer to each other. The collector breaks that cycle at the codec. */
static int plan_traverse(struct plan *plan, visitproc visit, void *arg)
{
    Py_VISIT(Py_TYPE((PyObject *)plan));
    Py_VISIT(plan->arguments);
    return 0;
}

static void plan_dealloc(PyObject *self)
{
    struct plan *plan = (struct plan *)self;
    PyObject_GC_UnTrack(self);
    PyMem_Free(plan->fields);
    Py_XDECREF(plan->arguments);
    py_free(self);
}

bool py_add_plan(PyObject *module)
{
    static PyMethodDef methods[] = {
        PY_METHOD("read", plan_read, METH_FASTCALL),
        PY_METHOD("write", plan_write, METH_FASTCALL),
        {0},
    };
    static PyType_Slot slots[] = {
        {Py_tp_new, plan_new},
        {Py_tp_traverse, plan_traverse},
        {Py_tp_dealloc, plan_dealloc},
        {Py_tp_methods, methods},
        {0},
    };
    for (size_t i = 0; i < NAMES_N; i++)
        if (!(names[i] = PyUnicode_InternFromString(spellings[i])))
            return false;
    new_object = PyObject_GetAttrString((PyObject *)&PyBaseObject_Type, "__new__");
#define KIND(name) (PyModule_AddIntConstant(module, "PLAN_" #name, PLAN_##name) == 0)
    return new_object && KIND(OTHER) && KIND(PLAIN) && KIND(CHOICE) && KIND(UUID) && KIND(LIST) &&
           KIND(DICT) && KIND(NULLABLE) && KIND(CHECKED) && KIND(RECORD) &&
           py_add_type(module, "zmqnet._native.Plan", sizeof(struct plan), slots, &plan_type);
}
