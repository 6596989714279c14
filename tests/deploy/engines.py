# SPDX-License-Identifier: MIT
"""Stand-ins for Docker Compose and Kubernetes, which run the files of deploy/ as real processes.

A container is a chroot with the machine's /usr, in a mount namespace, on a host of a NetnsMesh. Its user, arguments,
variables and mounts come from the file. Volumes get the owners, modes and links that the real engine gives them.
"""

import dataclasses
import itertools
import os
import pathlib
import re
import shlex
import shutil

import yaml

from support import env, netns, proc
from support.wait import wait_until

DEPLOY = env.ROOT / "deploy"
CONTAIN = env.ROOT / "tests/deploy/contain"
IMAGE_USER = int(
    re.search(r"^user=(\d+)", (env.ROOT / "scripts/package/image").read_text(), re.M)[1]
)
OPERATOR = 1000  # owns the files on the host: zmqnet would trust those of root


@dataclasses.dataclass
class Container:
    user: str
    args: list
    variables: dict
    mounts: list  # source, target, "ro" or "rw"
    path: str = "/build"  # the image has only the command


class Engine(netns.NetnsMesh):
    """A copy of a folder of deploy/, and containers. Each start of a container gives it another address."""

    def __init__(self, folder):
        super().__init__(5, run=0)
        (
            self.outside,
            *self._free,
        ) = self.names  # the host of clients and probes; those without a container
        self.host = {}
        self.containers = {}
        self.files = shutil.copytree(DEPLOY / folder, self.dir / folder)
        self.volumes = self.dir / "volumes"
        (self.dir / "root").mkdir()
        self.volumes.mkdir()
        self._publish_names()

    def follow(self, commands):
        """Run lines of the guide. Those for the engine go to command()."""
        for line in commands.splitlines():
            if private := re.fullmatch(r"\(umask 077; (kubectl .* > (\S+))\)", line):
                (self.files / private[2]).touch(0o600)
                line = private[1]
            if line.startswith(("docker ", "kubectl ")):
                self.command(shlex.split(line)[1:])
                continue
            if line.startswith("sudo "):
                line = line.removeprefix("sudo ")
            else:
                line += f" && chown -R --from=0 {OPERATOR} ."
            done = proc.run(
                "sh",
                "-c",
                line,
                cwd=self.files,
                extra_env={"PATH": f"{env.BUILD}:{os.environ['PATH']}"},
            )
            assert done.code == 0, done

    def _publish_names(self):
        lines = [
            f"{self.address[host]} {self.dns_name(name)}\n" for name, host in self.host.items()
        ]
        (self.dir / "hosts").write_text("".join(lines))

    def _argv(self, container, command):
        mounts = [
            (env.BUILD, "/build", "ro"),
            (self.dir / "hosts", "/etc/hosts", "ro"),
            *container.mounts,
        ]
        variables = [f"{name}={value}" for name, value in container.variables.items()]
        return [
            "unshare",
            "-m",
            CONTAIN,
            self.dir / "root",
            *itertools.chain(*mounts),
            "--",
            container.user,
            f"PATH={container.path}",
            *variables,
            *command,
        ]

    def start_container(self, name, container):
        self.containers[name] = container
        self.host[name] = self._free.pop(0)
        self._publish_names()
        self.adopt(
            name,
            self.spawn_at(self.host[name], *self._argv(container, ["zmqnet", *container.args])),
        )

    def stop_container(self, name):
        assert self.end(name) == 0
        self._free.append(self.host.pop(name))
        self._publish_names()

    def run_in(self, container, *command):
        return self.run_at(self.outside, *self._argv(container, command), seconds=60)

    def get(self, name, port, path, *curl_args):
        """The status of an HTTP request from outside of the container; 0: no answer."""
        assert self.procs[name].code is None, self.procs[name].err.text()
        url = f"http://{self.address[self.host[name]]}:{port}{path}"
        return int(
            self.run_at(
                self.outside,
                "curl",
                "--noproxy",
                "*",
                "-s",
                "-o",
                os.devnull,
                "-w",
                "%{http_code}",
                *curl_args,
                url,
            ).out
        )

    def wait_applied(self, name, text):
        wait_until(
            lambda: self.procs[name].out.matching(f"^apply .* {text}$"),
            20,
            f"{name} applies {text}",
        )


class Compose(Engine):
    def __init__(self):
        super().__init__("compose")
        self.file = yaml.safe_load((self.files / "compose.yml").read_text())
        self.replicas = [
            name for name, service in self.file["services"].items() if "profiles" not in service
        ]

    def dns_name(self, name):
        return name

    def command(self, words):
        match words:
            case ["compose", "up", "-d"]:
                for name in self.running():
                    self.stop_container(name)
                for name in self.replicas:
                    self.start_container(name, self.container(name))
            case ["compose", "restart"]:
                self.command(["compose", "up", "-d"])
            case ["compose", "exec", name, *command]:
                done = self.run_in(self.containers[name], *command)
                assert done.code == 0, done
            case ["compose", "run", "--rm", name, *args]:
                done = self.run_in(self.container(name), "zmqnet", *args)
                assert done.code == 0, done
            case _:
                raise NotImplementedError(words)

    def _mount(self, source, target, mode="rw"):
        if source not in self.file["volumes"]:
            return self.files / source, target, mode
        # A new volume is a copy of the image's directory.
        assert target == "/var/lib/zmqnet"
        (self.volumes / source).mkdir(0o700, exist_ok=True)
        os.chown(self.volumes / source, IMAGE_USER, IMAGE_USER)
        return self.volumes / source, target, mode

    def container(self, name):
        service = self.file["services"][name]
        mounts = [self._mount(*volume.split(":")) for volume in service["volumes"]]
        mounts += [
            (self.files / self.file["secrets"][secret]["file"], f"/run/secrets/{secret}", "ro")
            for secret in service["secrets"]
        ]
        return Container(service["user"], service.get("command"), service["environment"], mounts)


class Kubernetes(Engine):
    def __init__(self):
        super().__init__("kubernetes")
        self.objects = {
            o["kind"]: o for o in yaml.safe_load_all((self.files / "zmqnet.yml").read_text())
        }
        self.name = self.objects["StatefulSet"]["metadata"]["name"]
        self.set = self.objects["StatefulSet"]["spec"]
        self.pod = self.set["template"]["spec"]
        [self.spec] = self.pod["containers"]
        self.replicas = [f"{self.name}-{i}" for i in range(self.set["replicas"])]
        self.ports = {port["name"]: port["containerPort"] for port in self.spec["ports"]}
        self._group = self.pod["securityContext"].get("fsGroup", 0)
        self._versions = itertools.count()
        self._shells = {}  # the pods of restore.yml

    def dns_name(self, name):
        return f"{name}.{self.set['serviceName']}"

    def command(self, words):
        match words:
            case ["create", "configmap", name, source, *_]:
                self._project("configMap", "name", name, source)
            case ["create", "secret", "generic", name, source]:
                self._project("secret", "secretName", name, source)
            case ["apply", "-f", "restore.yml"]:
                assert not self.running(), "the volumes are in use"
                for pod in yaml.safe_load((self.files / "restore.yml").read_text())["items"]:
                    self._shells[pod["metadata"]["name"]] = self._shell(pod["spec"])
            case ["delete", "-f", "restore.yml"]:
                self._shells.clear()
            case ["wait", "--for=condition=Ready", "-f", "restore.yml", _]:
                assert self._shells
            case ["wait", "--for=create" | "--for=jsonpath={.status.phase}=Running", pod, _]:
                assert pod.removeprefix("pod/") in self.running()
            case ["wait", "--for=delete", "pod", "-l", label, _]:
                assert tuple(label.split("=")) in self.set["template"]["metadata"]["labels"].items()
                assert not self.running()
            case ["scale", "statefulset/zmqnet", "--replicas=0"]:
                for name in self.running():
                    self.stop_container(name)
            case ["apply", "-f", "zmqnet.yml"] | ["scale", "statefulset/zmqnet", "--replicas=3"]:
                assert not self._shells, "the volumes are in use"
                for name in self.replicas:
                    self.start_pod(name)
            case ["set", "env", target, *changes] if target == f"statefulset/{self.name}":
                for change in changes:
                    variable, is_set, value = change.removesuffix("-").partition("=")
                    self.spec["env"] = [v for v in self.spec["env"] if v["name"] != variable]
                    if is_set:
                        self.spec["env"].append({"name": variable, "value": value})
                self._replace_pods()
            case ["rollout", "restart", target] if target == f"statefulset/{self.name}":
                self._replace_pods()
            case ["rollout", "status", target] if target == f"statefulset/{self.name}":
                for name in self.replicas:
                    self.wait_probe(name, "readinessProbe")
            case ["exec", "-i", name, "--", *command, "<", file]:
                self._redirect(self._shells[name], command, "<", file)
            case ["exec", name, "--", *command, ">", file]:
                self._redirect(self.containers[name], command, ">", file)
            case ["exec", name, "--", *command]:
                done = self.run_in((self.containers | self._shells)[name], *command)
                assert done.code == 0, done
            case _:
                raise NotImplementedError(words)

    def _replace_pods(self):
        for name in reversed(self.running()):
            self.stop_container(name)
            self.start_pod(name)
            self.wait_probe(name, "readinessProbe")

    def _redirect(self, container, command, operator, file):
        done = self.run_at(
            self.outside,
            "sh",
            "-c",
            f'exec "$@" {operator} "$0"',
            self.files / file,
            *self._argv(container, command),
            seconds=60,
        )
        assert done.code == 0, done

    def _shell(self, pod):
        [volume], [container] = pod["volumes"], pod["containers"]
        [mount] = container["volumeMounts"]
        claim = self.volumes / volume["persistentVolumeClaim"]["claimName"]
        assert claim.exists() and mount["name"] == volume["name"]
        self._attach(claim, pod["securityContext"])
        user = "{runAsUser}:{runAsGroup}".format(**pod["securityContext"])
        return Container(user, [], {}, [(claim, mount["mountPath"], "rw")], path="/bin")

    def _project(self, kind, name_field, name, from_file):
        """As the kubelet writes a ConfigMap or a Secret: FILE -> ..data/FILE, and ..data -> ..VERSION."""
        [volume] = [v for v in self.pod["volumes"] if v.get(kind, {}).get(name_field) == name]
        source = self.files / from_file.removeprefix("--from-file=")
        top = self.volumes / volume["name"]
        version = top / f"..{next(self._versions)}"
        version.mkdir(parents=True)
        top.chmod(0o3777)
        for file in source.iterdir() if source.is_dir() else [source]:
            copy = pathlib.Path(shutil.copyfile(file, version / file.name))
            copy.chmod(volume[kind].get("defaultMode", 0o644) | (0o440 if self._group else 0))
            os.chown(copy, 0, self._group)
            if not (top / file.name).is_symlink():
                (top / file.name).symlink_to(f"..data/{file.name}")
        (top / "..new").symlink_to(version.name)
        (top / "..new").replace(top / "..data")

    def claim(self, name):
        [template] = self.set["volumeClaimTemplates"]
        return self.volumes / f"{template['metadata']['name']}-{name}"

    def _attach(self, claim, security):
        """The worst of several provisioners makes a root that everybody can write. The kubelet applies fsGroup."""
        if not claim.exists():
            (claim / "lost+found").mkdir(parents=True)
            claim.chmod(0o777)
        root_matches = (
            claim.stat().st_gid == security["fsGroup"] and claim.stat().st_mode & 0o2770 == 0o2770
        )
        if root_matches and security.get("fsGroupChangePolicy") == "OnRootMismatch":
            return
        for path in claim, *claim.rglob("*"):
            os.chown(path, -1, security["fsGroup"])
            path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))

    def start_pod(self, name):
        fields = {"metadata.name": name}
        variables = {
            v["name"]: (
                v["value"] if "value" in v else fields[v["valueFrom"]["fieldRef"]["fieldPath"]]
            )
            for v in self.spec["env"]
        }

        def expand(text):
            return re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], text)

        self._attach(self.claim(name), self.pod["securityContext"])
        mounts = []
        for mount in self.spec["volumeMounts"]:
            volume = self.volumes / f"{mount['name']}-{name}"
            if volume != self.claim(name):
                volume = self.volumes / mount["name"]
            path = mount.get("subPath") or expand(mount.get("subPathExpr", ""))
            mounts.append(
                (volume / path, mount["mountPath"], "ro" if mount.get("readOnly") else "rw")
            )
        user = "{runAsUser}:{runAsGroup}".format(**self.pod["securityContext"])
        self.start_container(
            name, Container(user, [expand(arg) for arg in self.spec["args"]], variables, mounts)
        )

    def probe(self, name, kind):
        request = self.spec[kind]["httpGet"]
        return self.get(name, self.ports[request["port"]], request["path"])

    def wait_probe(self, name, kind):
        wait_until(lambda: self.probe(name, kind) == 200, 30, f"{kind} of {name}")
