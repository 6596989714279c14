# SPDX-License-Identifier: MIT
"""The files of deploy/ are valid, and their parts fit together."""

import re

import yaml
from engines import DEPLOY
from kubernetes.client import models

from support import proc

COMPOSE = DEPLOY / "compose/compose.yml"
MANIFESTS = DEPLOY / "kubernetes/zmqnet.yml"
OBJECTS = {o["kind"]: o for o in yaml.safe_load_all(MANIFESTS.read_text())}
SCALARS = {"str": str, "int": int, "bool": bool, "object": (int, str)}


def build(value, type_name, path):
    """The value as a type of the Kubernetes API. Fails for an unknown or missing field, and for a wrong type."""
    if type_name in SCALARS:
        assert isinstance(value, SCALARS[type_name]), f"{path} is no {type_name}"
        return value
    if item := re.fullmatch(r"list\[(.*)\]", type_name, re.I):
        assert isinstance(value, list), f"{path} is no list"
        return [build(element, item[1], path) for element in value]
    if item := re.fullmatch(r"dict.str, (.*).", type_name, re.I):
        return {key: build(element, item[1], f"{path}.{key}") for key, element in value.items()}
    model = getattr(models, type_name)
    attributes = {key: attribute for attribute, key in model.attribute_map.items()}
    assert (
        value.keys() <= attributes.keys()
    ), f"{path} has unknown fields: {value.keys() - attributes.keys()}"
    return model(
        **{
            attributes[key]: build(element, model.openapi_types[attributes[key]], f"{path}.{key}")
            for key, element in value.items()
        }
    )


def test_compose_accepts_its_file():
    done = proc.run("docker-compose", "-f", COMPOSE, "--profile", "client", "config", "--quiet")
    assert done.code == 0, done


def test_manifests_have_the_types_of_the_api():
    for kind, manifest in OBJECTS.items():
        build(manifest, manifest["apiVersion"].rpartition("/")[2].upper() + kind, kind)


def test_the_pods_of_a_restore_run_as_the_replicas_do():
    replicas = OBJECTS["StatefulSet"]["spec"]["template"]["spec"]
    for pod in yaml.safe_load((DEPLOY / "kubernetes/restore.yml").read_text())["items"]:
        build(pod, "V1Pod", "Pod")
        assert pod["spec"]["securityContext"] == replicas["securityContext"]


def test_service_and_budget_select_the_pods():
    service, budget, pods = (
        OBJECTS[kind]["spec"] for kind in ("Service", "PodDisruptionBudget", "StatefulSet")
    )
    labels = pods["template"]["metadata"]["labels"]
    assert (
        service["selector"]
        == budget["selector"]["matchLabels"]
        == pods["selector"]["matchLabels"]
        == labels
    )
    assert pods["serviceName"] == OBJECTS["Service"]["metadata"]["name"]
    assert service["clusterIP"] == "None"
    assert pods["replicas"] > 2 * budget["maxUnavailable"]


def test_the_image_is_of_this_version():
    version = proc.zmqnet("version", "--json").json["version"]
    for path in COMPOSE, MANIFESTS:
        assert re.findall(r"image: (.*)", path.read_text()) == [f"zmqnet:{version}"], path
