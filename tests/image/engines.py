"""Two ways to run the services of a Compose file: Docker, and a stand-in that runs the root from build.py."""

import json
import shutil
import signal
from contextlib import ExitStack, closing
from pathlib import Path

from tests.deploy.machines import PATIENCE_S, Machine, run
from tests.image.build import MANIFEST, mounted


def check_of(service, default):
    """Return the command of a service's health check."""
    kind, *words = service.get("healthcheck", {}).get("test", ["CMD", *default])
    return ["sh", "-c", *words] if kind == "CMD-SHELL" else words


class Docker:
    """`up` replaces the containers, and keeps their anonymous volumes unless *renew* is set."""

    def __init__(self, file, image):
        self.file, self.image = file, image
        self.default_check = json.loads(run("docker", "inspect", image).stdout)[0]["Config"]["Healthcheck"]["Test"][1:]

    def _compose(self, *words, check=True):
        return run("docker", "compose", "--project-name=image-drills", "-f", self.file, *words, check=check)

    def _inspect(self, name):
        container = self._compose("ps", "--all", "--quiet", name).stdout.strip()
        return json.loads(run("docker", "inspect", container).stdout)[0]

    def up(self, *, renew=False):
        self._compose("up", "--detach", "--force-recreate", *["--renew-anon-volumes"] * renew)

    def kill(self):
        self._compose("kill", check=False)

    def stop(self):
        self._compose("stop")

    def execute(self, name, *command):
        return self._compose("exec", "-T", name, *command, check=False)

    def log(self, name):
        done = run("docker", "logs", self._inspect(name)["Id"])
        return done.stdout + done.stderr

    def exit_code(self, name):
        state = self._inspect(name)["State"]
        return None if state["Running"] else state["ExitCode"]

    def address(self, name):
        (network,) = self._inspect(name)["NetworkSettings"]["Networks"].values()
        return network["IPAddress"]

    def close(self):
        self._compose("down", "--volumes", "--timeout=0")


class Container(Machine):
    """Has the image as its read-only root. Its user is a real one, so that the owners of files count."""

    def __init__(self, network, name, log, root, user):
        super().__init__(network, name, log)
        uid, _, gid = user.partition(":")
        self._user = ("setpriv", f"--reuid={uid}", f"--regid={gid or 0}", "--clear-groups", "--inh-caps=-all")
        self._root = ("--bind", str(root), "/", "--hostname", name, "--ro-bind", str(network.hosts), "/etc/hosts")

    def _command(self, command, *options):
        words = [*self._enter, "bwrap", "--unshare-uts", "--unshare-pid", "--as-pid-1", *self._root]
        words += ["--proc", "/proc", "--dev", "/dev", "--clearenv", "--chdir", "/", *options]
        for source, target, is_read_only in self.mounts:
            words += ["--ro-bind" if is_read_only else "--bind", str(source), target]
        for name, value in self.environment.items():
            words += ["--setenv", name, value]
        return [*words, "--remount-ro", "/", "--", *self._user, *command]


class StandIn:
    """Has the methods of Docker. Compose itself parses the file."""

    image = "actcd"

    def __init__(self, file, network):
        self.file, self._network = file, network
        self._image = json.loads(MANIFEST.read_text())
        self.default_check = self._image["HEALTHCHECK"]
        self._containers, self._stack = {}, ExitStack()

    def up(self, *, renew=False):
        self.close()
        if renew:
            shutil.rmtree(self.file.parent / "anonymous")
        project = json.loads(run("docker-compose", "-f", self.file, "config", "--format=json").stdout)
        self._containers = {name: self._create(name, project) for name in project["services"]}
        self._network.publish([(container.address, name) for name, container in self._containers.items()])
        for name, service in project["services"].items():
            entry_point = service.get("entrypoint") or self._image["ENTRYPOINT"]
            self._containers[name].start([*entry_point, *(service.get("command") or ())])

    def _create(self, name, project):
        service, log = project["services"][name], self.file.with_name(f"{name}.log")
        log.write_text("")
        root = self._stack.enter_context(mounted(self._image["layers"]))
        container = Container(self._network, name, log, root, service.get("user", self._image["USER"]))
        self._stack.enter_context(closing(container))
        container.environment = self._image["ENV"] | service.get("environment", {})
        volumes = [{"source": f"anonymous/{name}", "target": self._image["VOLUME"]}, *service.get("volumes", ())]
        for secret in service.get("secrets", ()):
            source, target = project["secrets"][secret["source"]]["file"], f"/run/secrets/{secret['source']}"
            volumes.append({"type": "bind", "source": source, "target": target, "read_only": True})
        for target in ("/dev/shm", *service.get("tmpfs", ())):
            scratch = root.with_name(target.replace("/", "-"))
            run("mkdir", "--mode=1777", scratch)
            volumes.append({"type": "bind", "source": scratch, "target": target})
        container.mounts = [(self._source(it, root), it["target"], it.get("read_only")) for it in volumes]
        return container

    def _source(self, volume, root):
        """As with Docker, a new volume is a copy of the image's folder, and a missing host folder belongs to root."""
        source, in_image = self.file.parent / volume["source"], Path(f"{root}{volume['target']}")
        in_image.parent.mkdir(parents=True, exist_ok=True)
        if not source.exists():
            source.mkdir(parents=True)
            if volume.get("type") != "bind" and in_image.exists():
                run("cp", "-aT", in_image, source)
        return source

    def kill(self, number=signal.SIGKILL):
        for container in self._containers.values():
            container.signal(number)
            container.process.wait(PATIENCE_S)

    def stop(self):
        self.kill(signal.SIGTERM)

    def execute(self, name, *command):
        return self._containers[name].execute(*command, check=False)

    def log(self, name):
        return self._containers[name].log.read_text()

    def exit_code(self, name):
        return self._containers[name].process.poll()

    def address(self, name):
        return self._containers[name].address

    def close(self):
        self._stack.close()
