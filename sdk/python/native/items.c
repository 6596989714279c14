/* SPDX-License-Identifier: MIT */
/*
 * The items of a node's two queues. The library posts messages of channel 0, log lines, receipts
 * and results by itself. This file posts whatever else the library reports through a callback in
 * the loop. Those items go to the queue of results, because a slow handler must not delay them.
 */
#include "native.h"

#include "mesh/loop/module.h"

#define RESULTS_MAX 256 /* for one take */
#define MESSAGES_MAX 16 /* fewer, because a message that was taken no longer counts as queued */

/* Further values of enum zmqnet_item_kind. The data of each kind is one block from malloc(). */
enum { ITEM_EVENT = 100, ITEM_DELIVERY, ITEM_STATUS, ITEM_NO_STATUS };

#define RECEIPT_CAPSULE "zmqnet._native.receipt"

/* ---- in the loop ---- */

/* Takes over `data`. Drops an item that is only news if memory is short. */
static void post_news(zmqnet_node *node, int kind, void *arg, void *data)
{
    struct zn_completion *completion;
    if (data && zn_node_reserve_completion(node, arg, &completion) == 0)
        zn_completion_post(completion, (enum zmqnet_item_kind)kind, 0, data);
    else
        free(data);
}

void py_post_event(zmqnet_node *node, const struct zmqnet_event *event, void *unused)
{
    size_t peer_bytes = event->peer ? strlen(event->peer) + 1 : 0;
    struct zmqnet_event *copy = malloc(sizeof *copy + peer_bytes);
    if (copy) {
        *copy = *event;
        copy->peer = event->peer ? memcpy(copy + 1, event->peer, peer_bytes) : NULL;
    }
    post_news(node, ITEM_EVENT, NULL, copy);
}

void py_post_delivery(zmqnet_node *node, struct zmqnet_id id,
                      const struct zmqnet_delivery *delivery, void *number)
{
    size_t name_bytes = strlen(delivery->name) + 1;
    struct zmqnet_delivery *copy = malloc(sizeof *copy + name_bytes + delivery->reply_bytes);
    if (copy) {
        char *name = (char *)(copy + 1);
        *copy = *delivery;
        copy->name = memcpy(name, delivery->name, name_bytes);
        if (delivery->reply_bytes > 0)
            copy->reply = memcpy(name + name_bytes, delivery->reply, delivery->reply_bytes);
    }
    post_news(node, ITEM_DELIVERY, number, copy);
}

int py_post_message(zmqnet_node *node, const struct zmqnet_message *message, void *channel)
{
    return zn_node_queue_message(node, ZMQNET_QUEUE_RESULTS, message, channel);
}

void py_post_status(zmqnet_node *node, int rc, zmqnet_status *status, enum zmqnet_cause cause,
                    void *completion)
{
    enum zmqnet_cause *copy = status ? NULL : malloc(sizeof *copy);
    if (copy)
        *copy = cause;
    zn_completion_post(completion, (enum zmqnet_item_kind)(status ? ITEM_STATUS : ITEM_NO_STATUS),
                       rc, status ? (void *)status : copy);
}

/* ---- in a thread of Python ---- */

static void free_receipt(PyObject *capsule)
{
    zmqnet_receipt *receipt = PyCapsule_GetPointer(capsule, RECEIPT_CAPSULE);
    zmqnet_receipt_free(&receipt);
}

/* Programs inspect few of their receipts, so a receipt is converted only on request. */
static PyObject *read_receipt(PyObject *module, PyObject *capsule)
{
    const zmqnet_receipt *receipt = PyCapsule_GetPointer(capsule, RECEIPT_CAPSULE);
    return receipt ? py_receipt(receipt) : NULL;
}

/* May take over item->data. */
static PyObject *value_of(struct zmqnet_item *item)
{
    const struct zmqnet_message *message = item->data;
    PyObject *capsule;
    switch ((int)item->kind) {
    case ZMQNET_ITEM_RESULT: return py_result(item->data);
    case ZMQNET_ITEM_RECEIPT:
        capsule = PyCapsule_New(item->data, RECEIPT_CAPSULE, free_receipt);
        if (capsule)
            item->data = NULL;
        return capsule;
    case ZMQNET_ITEM_MESSAGE:
        return Py_BuildValue("KN", (unsigned long long)message->token, py_message(message));
    case ZMQNET_ITEM_LOG_LINE: return py_text(item->data);
    case ITEM_EVENT: return py_event(item->data);
    case ITEM_DELIVERY: return py_delivery(item->data);
    case ITEM_STATUS: return py_status(item->data);
    default: return py_text(zmqnet_cause_text(*(enum zmqnet_cause *)item->data));
    }
}

/* The value is None if memory is short, so that the item's call still ends. */
static PyObject *convert(struct zmqnet_item *item)
{
    PyObject *value = item->data ? value_of(item) : NULL;
    if (!value) {
        PyErr_Clear();
        value = Py_NewRef(Py_None);
    }
    return Py_BuildValue("iiNN", (int)item->kind, item->status, PyLong_FromVoidPtr(item->arg),
                         value);
}

static bool is_followed(const struct zmqnet_item *item)
{
    return item->kind == ZMQNET_ITEM_RECEIPT && item->data &&
           ((const zmqnet_receipt *)item->data)->follows;
}

PyObject *py_take(zmqnet_node *node, enum zmqnet_queue queue, bool waits)
{
    struct zmqnet_item items[RESULTS_MAX];
    size_t max = queue == ZMQNET_QUEUE_RESULTS ? RESULTS_MAX : MESSAGES_MAX;
    int n;
    if (waits)
        PY_BLOCKING(n = zmqnet_take(node, queue, items, max, -1));
    else
        n = zmqnet_take(node, queue, items, max, 0);
    if (n < 0)
        Py_RETURN_NONE;
    PyObject *list = PyList_New(0);
    for (int i = 0; i < n; i++) {
        if (list && !is_followed(&items[i]))
            py_append(&list, convert(&items[i]));
        zmqnet_item_free(&items[i]);
    }
    return list;
}

bool py_add_items(PyObject *module)
{
    static PyMethodDef functions[] = {PY_METHOD("read_receipt", read_receipt, METH_O), {0}};
    return PyModule_AddFunctions(module, functions) == 0 &&
           PyModule_AddIntMacro(module, ITEM_EVENT) == 0 &&
           PyModule_AddIntMacro(module, ITEM_DELIVERY) == 0 &&
           PyModule_AddIntMacro(module, ITEM_STATUS) == 0 &&
           PyModule_AddIntMacro(module, ITEM_NO_STATUS) == 0;
}
