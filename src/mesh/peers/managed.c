/* SPDX-License-Identifier: MIT */
#include "mesh/peers/managed.h"

#include "mesh/peers/json.h"
#include "mesh/peers/peers.h"

/* ---- lineages ---- */

static bool has_present_epoch_of(const struct zn_lineage *lineage, const struct zn_lineage *other)
{
    for (size_t i = 0; i < lineage->epochs_n; i++)
        if (lineage->epochs[i] == other->epochs[other->epochs_n - 1])
            return true;
    return false;
}

enum zn_kinship zn_lineage_compare(const struct zn_lineage *theirs, const struct zn_lineage *ours)
{
    if (theirs->cluster_id != ours->cluster_id || theirs->epochs_n == 0 || ours->epochs_n == 0)
        return ZN_KIN_UNRELATED;
    if (theirs->epochs[theirs->epochs_n - 1] == ours->epochs[ours->epochs_n - 1]) {
        if (theirs->version == ours->version)
            return ZN_KIN_SAME;
        return theirs->version < ours->version ? ZN_KIN_OLDER : ZN_KIN_NEWER;
    }
    if (has_present_epoch_of(theirs, ours))
        return ZN_KIN_DESCENDANT;
    return has_present_epoch_of(ours, theirs) ? ZN_KIN_ANCESTOR : ZN_KIN_SIBLING;
}

json_t *zn_lineage_to_json(const struct zn_lineage *lineage)
{
    json_t *epochs = json_array();
    json_t *object = json_object();
    for (size_t i = 0; i < lineage->epochs_n; i++)
        zn_json_append(&epochs, zn_json_id(lineage->epochs[i]));
    zn_json_put(&object, "id", zn_json_id(lineage->cluster_id));
    zn_json_put(&object, "epochs", epochs);
    zn_json_put(&object, "version", json_integer((json_int_t)lineage->version));
    return object;
}

bool zn_lineage_from_json(const json_t *object, struct zn_lineage *lineage)
{
    const json_t *epochs = json_object_get(object, "epochs");
    *lineage = (struct zn_lineage){0};
    if (json_array_size(epochs) > ZN_EPOCHS_MAX)
        return false;
    for (; lineage->epochs_n < json_array_size(epochs); lineage->epochs_n++)
        if (!zn_json_read_id(json_array_get(epochs, lineage->epochs_n),
                             &lineage->epochs[lineage->epochs_n]))
            return false;
    return zn_json_read_id(json_object_get(object, "id"), &lineage->cluster_id) &&
           zn_json_get_number(object, "version", ZN_DOCUMENT_VERSION_MAX, &lineage->version) &&
           (lineage->cluster_id == 0) == (lineage->epochs_n == 0);
}

/* ---- the member of a peers file ---- */

static bool read_guests(const json_t *keys, enum zn_guest_kind kind, struct zn_managed *managed)
{
    /* The invitations are read last, and the other two kinds share one limit. */
    size_t max =
        kind == ZN_GUEST_INVITED ? ZN_INVITATIONS_MAX : ZN_RETIRED_KEYS_MAX - managed->guests_n;
    if (json_array_size(keys) > max)
        return false;
    for (size_t i = 0; i < json_array_size(keys); i++) {
        struct zn_guest *guest = &managed->guests[managed->guests_n++];
        guest->kind = kind;
        if (!zn_json_read_key(json_array_get(keys, i), guest->key))
            return false;
    }
    return true;
}

bool zn_managed_read(const json_t *object, zmqnet_peers *peers)
{
    struct zn_managed *managed = &peers->managed;
    const json_t *joining = json_object_get(object, "joining");
    managed->is_on = true;
    managed->retires_strangers = zn_json_is_set(object, "retires_strangers");
    /* The permissions of a managed file are checked when its secret key is read, and that happens
     * only if keys are required. */
    if (peers->security == ZMQNET_SECURITY_MOVING || peers->admits_all)
        return false;
    for (size_t i = 0; i < json_array_size(joining); i++) {
        int index = zmqnet_peers_find(peers, json_string_value(json_array_get(joining, i)));
        if (index < 0)
            return false;
        peers->replicas[index].is_joining = true;
    }
    if (json_object_get(object, "machine") &&
        !zn_json_get_name(object, "machine", managed->machine))
        return false;
    return zn_lineage_from_json(object, &managed->lineage) &&
           read_guests(json_object_get(object, "retired"), ZN_GUEST_RETIRED, managed) &&
           read_guests(json_object_get(object, "revoked"), ZN_GUEST_REVOKED, managed) &&
           read_guests(json_object_get(object, "invited"), ZN_GUEST_INVITED, managed);
}

bool zn_peers_is_managed(const zmqnet_peers *peers) { return peers->managed.is_on; }
