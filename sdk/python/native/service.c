/* SPDX-License-Identifier: MIT */
/* The settings and the directory of a service, and the records of a backup. Each function returns
 * (status, text), followed by its result if it has one. The result is None after a failure. */
#include "native.h"

#include "base/parse.h"
#include "cluster/directory.h"
#include "log/backup/overwrite.h"
#include "log/host/limits.h"
#include "os/memory.h"
#include "os/program.h"
#include "service/backup.h"
#include "service/settings.h"
#include "zmqnet_service.h"

static PyObject *path_or_none(const char *path)
{
    return path && path[0] ? PyUnicode_DecodeFSDefault(path) : Py_NewRef(Py_None);
}

/* Takes over the reference to `result`, which is NULL after an exception. */
static PyObject *succeed(PyObject *result) { return Py_BuildValue("isN", 0, "", result); }

static PyObject *fail(const struct zmqnet_diag *diag)
{
    return Py_BuildValue("iNO", diag->code, py_text(diag->text), Py_None);
}

int py_to_services(PyObject *list, void *to)
{
    struct zn_service_names *names = to;
    struct zmqnet_diag diag = {.text = "expected a list with the name of each service"};
    Py_ssize_t n = PyList_Check(list) ? PyList_Size(list) : 0;
    names->n = 0;
    for (Py_ssize_t i = 0; i < n; i++) {
        const char *name;
        if (!py_to_name(PyList_GetItem(list, i), &name))
            return false;
        if (!name || zn_service_names_add(names, name, &diag) != 0)
            break;
    }
    if (n > 0 && names->n == (size_t)n)
        return true;
    PyErr_SetString(PyExc_ValueError, diag.text);
    return false;
}

static PyObject *find_settings(PyObject *module, PyObject *args, PyObject *keywords)
{
    static char *names[] = {"services",   "is_client",        "peers",  "name",
                            "data_dir",   "key_file",         "listen", "http",
                            "http_token", "http_write_token", "join",   "advertise",
                            "set_aside",  "is_dedicated",     NULL};
    struct zn_service_names services;
    struct zn_service_options given = {.services = &services};
    struct zn_service_settings found;
    struct zmqnet_diag diag;
    int is_client, set_aside, is_dedicated;
    if (!PyArg_ParseTupleAndKeywords(
            args, keywords, "O&pO&O&O&O&O&O&O&O&zzpp", names, py_to_services, &services, &is_client,
            py_to_name, &given.peers, py_to_name, &given.name, py_to_name, &given.data_dir,
            py_to_name, &given.key, py_to_name, &given.listen, py_to_name, &given.http, py_to_name,
            &given.http_token, py_to_name, &given.http_write_token, &given.join, &given.advertise,
            &set_aside, &is_dedicated))
        return NULL;
    given.is_client = is_client;
    given.is_dedicated = is_dedicated;
    given.set_aside = set_aside;
    /* The GIL keeps os.environ from changing the environment meanwhile. */
    if (zn_service_find_settings(&found, &given, zn_program_environment(), &diag) != 0)
        return fail(&diag);
    PyObject *settings = PyDict_New();
    py_put(&settings, "peers", path_or_none(found.peers));
    py_put(&settings, "name", py_text(found.name));
    py_put(&settings, "directory", path_or_none(found.dir));
    py_put(&settings, "key_file", path_or_none(found.key));
    py_put(&settings, "listen", path_or_none(found.listen));
    py_put(&settings, "http", path_or_none(found.http));
    py_put(&settings, "http_token", path_or_none(found.http_token));
    py_put(&settings, "http_write_token", path_or_none(found.http_write_token));
    py_put(&settings, "is_managed", PyBool_FromLong(found.is_managed));
    py_put(&settings, "join", path_or_none(found.join));
    py_put(&settings, "advertise", path_or_none(found.advertise));
    py_put(&settings, "set_aside", PyBool_FromLong(found.set_aside));
    py_put(&settings, "create", PyBool_FromLong(found.create));
    py_put(&settings, "await_set_up", PyBool_FromLong(found.await_set_up));
    py_put(&settings, "warning", py_text(found.warning.text));
    py_put(&settings, "names_only_dir", PyBool_FromLong(found.names_only_dir));
    py_put(&settings, "ignores_peers", PyBool_FromLong(found.ignores_peers));
    py_put(&settings, "is_client", PyBool_FromLong(found.is_client));
    py_put(&settings, "uses_socket", PyBool_FromLong(found.uses_socket));
    py_put(&settings, "asks_for_peers", PyBool_FromLong(found.asks_for_peers));
    return succeed(settings);
}

static PyObject *find_log_defaults(PyObject *module, PyObject *unused)
{
    struct zn_log_defaults found;
    struct zmqnet_diag diag;
    if (zn_service_find_log_defaults(&found, zn_program_environment(), &diag) != 0)
        return fail(&diag);
    PyObject *defaults = PyDict_New();
    py_put(&defaults, "replace", PyBool_FromLong(found.replace));
    py_put(&defaults, "restore", path_or_none(found.restore));
    py_put(&defaults, "restore_as_copy", PyBool_FromLong(found.restore_as_copy));
    py_put(&defaults, "paused", PyBool_FromLong(found.is_paused));
    py_put(&defaults, "backups",
           Py_BuildValue("NII", path_or_none(found.backups.dir), found.backups.interval_s,
                         found.backups.keep));
    return succeed(defaults);
}

static PyObject *check_directory(PyObject *module, PyObject *args)
{
    struct zn_service_names services;
    struct zmqnet_diag diag = {0};
    const char *dir;
    if (!PyArg_ParseTuple(args, "yO&", &dir, py_to_services, &services))
        return NULL;
    return py_outcome(zn_service_check_directory(dir, &services, &diag), &diag);
}

/* Returns None. */
static PyObject *dissolve_machine(PyObject *module, PyObject *args)
{
    const char *dir;
    if (!PyArg_ParseTuple(args, "y", &dir))
        return NULL;
    PY_BLOCKING(zn_machine_dissolve(dir));
    Py_RETURN_NONE;
}

/* Returns only the number, or raises ValueError. */
static PyObject *parse_number(PyObject *args, int (*parse)(const char *, uint64_t *))
{
    const char *text;
    char bare[64];
    uint64_t number;
    if (!PyArg_ParseTuple(args, "s", &text))
        return NULL;
    if (!zn_parse_text(text, bare, sizeof bare) || parse(bare, &number) != 0)
        return PyErr_Format(PyExc_ValueError, "%s is not a valid value", text);
    return PyLong_FromUnsignedLongLong(number);
}

static PyObject *parse_size(PyObject *module, PyObject *args)
{
    return parse_number(args, zn_parse_size);
}

static PyObject *parse_duration_us(PyObject *module, PyObject *args)
{
    return parse_number(args, zn_parse_duration_us);
}

/* Returns only the list. */
static PyObject *stored_services(PyObject *module, PyObject *args)
{
    struct zn_service_names stored;
    const char *dir;
    if (!PyArg_ParseTuple(args, "y", &dir))
        return nullptr;
    PY_BLOCKING(zn_service_list_stored(dir, &stored));
    PyObject *names = PyList_New(0);
    for (size_t i = 0; i < stored.n; i++)
        py_append(&names, py_text(stored.at[i]));
    return names;
}

/* read_backup(path, function) calls the function with a Txn on the backup's records. The result is
 * the name of the backup's program. */
static PyObject *read_backup(PyObject *module, PyObject *args)
{
    struct zmqnet_diag diag;
    zmqnet_backup *backup;
    const char *path;
    PyObject *function;
    int status;
    if (!PyArg_ParseTuple(args, "yO", &path, &function))
        return NULL;
    PY_BLOCKING(status = zn_backup_open_any(&backup, path, &diag));
    if (status != 0)
        return fail(&diag);
    PyObject *txn = py_txn_begin(backup->txn);
    PyObject *returned = txn ? PyObject_CallFunctionObjArgs(function, txn, NULL) : NULL;
    py_txn_end(txn);
    PyObject *result = returned ? py_text(backup->program) : NULL;
    Py_XDECREF(returned);
    zmqnet_backup_close(&backup);
    return succeed(result);
}

static void add_backup(const struct zmqnet_backup_file *file, void *list)
{
    PyGILState_STATE gil = PyGILState_Ensure();
    if (*(PyObject **)list)
        py_append(list, Py_BuildValue(
                            "NKKKN", PyUnicode_DecodeFSDefault(file->name),
                            (unsigned long long)file->bytes, (unsigned long long)file->time_us,
                            (unsigned long long)file->index, PyBool_FromLong(file->is_foreign)));
    PyGILState_Release(gil);
}

/* list_backups(directory, log, service_directory). The result has the members of each struct
 * zmqnet_backup_file. */
static PyObject *list_backups(PyObject *module, PyObject *args)
{
    struct zmqnet_diag diag;
    const char *dir, *log, *service_dir;
    int status;
    if (!PyArg_ParseTuple(args, "ysy", &dir, &log, &service_dir))
        return NULL;
    PyObject *files = PyList_New(0);
    PY_BLOCKING(status = zmqnet_backup_list_with(dir, log, service_dir, add_backup, &files, &diag));
    if (status == 0 || !files)
        return succeed(files);
    Py_DECREF(files);
    return fail(&diag);
}

/* check_export_path(path) fails if an export in JSON Lines must not replace that file. */
static PyObject *check_export_path(PyObject *module, PyObject *args)
{
    struct zmqnet_diag diag = {0};
    const char *path;
    int status;
    if (!PyArg_ParseTuple(args, "y", &path))
        return nullptr;
    PY_BLOCKING(status = zn_overwrite_check_jsonl(path, &diag));
    return py_outcome(status, &diag);
}

/* Returns only the number. */
static PyObject *default_records_limit(PyObject *module, PyObject *unused)
{
    return PyLong_FromUnsignedLongLong(zn_memory_limit_bytes() / ZN_RECORDS_MEMORY_DIVISOR);
}

bool py_add_service(PyObject *module)
{
    static PyMethodDef functions[] = {
        PY_METHOD("find_settings", find_settings, PY_KEYWORDS),
        PY_METHOD("find_log_defaults", find_log_defaults, METH_NOARGS),
        PY_METHOD("check_directory", check_directory, METH_VARARGS),
        PY_METHOD("dissolve_machine", dissolve_machine, METH_VARARGS),
        PY_METHOD("parse_size", parse_size, METH_VARARGS),
        PY_METHOD("parse_duration_us", parse_duration_us, METH_VARARGS),
        PY_METHOD("stored_services", stored_services, METH_VARARGS),
        PY_METHOD("read_backup", read_backup, METH_VARARGS),
        PY_METHOD("list_backups", list_backups, METH_VARARGS),
        PY_METHOD("check_export_path", check_export_path, METH_VARARGS),
        PY_METHOD("default_records_limit", default_records_limit, METH_NOARGS),
        {0},
    };
    return PyModule_AddFunctions(module, functions) == 0;
}
