"""Runs a deployment from `zipnet init` in containers, with the restrictions and restart policy of compose.yaml."""

import ipaddress
import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from . import attempt, run

SERVERS = ["server-1", "server-2", "server-3"]
AGGREGATORS = ["aggregator-1", "aggregator-2"]
CLIENTS = [f"client-{number}" for number in range(1, 6)]
ARCHIVES = ["archive-1", "archive-2"]
READERS = ["reader-1", "reader-2"]
NODES = SERVERS + AGGREGATORS + CLIENTS + ARCHIVES + READERS
FLOOR = 4
USER = 65532
STATE = "/var/lib/zipnet"
# The line that precedes the output of each process of a reader.
STARTED = "started"


class Cluster:
    def __init__(self, folder: Path, image: str) -> None:
        self.folder = folder
        self.name = f"zipnet-test-faults-{os.getpid()}"
        self.images = dict.fromkeys([*NODES, "volumes"], image)
        shipped = run("docker", "compose", "--file", "prod/deploy/container/compose.yaml", "config", "--format", "json")
        service = json.loads(shipped)["services"]["zipnet-client-0"]
        self.template = {key: service[key] for key in service.keys() - {"secrets", "healthcheck", "environment"}}
        # Compose leaves zeros out of its JSON.
        self.template["ulimits"] = {name: limit or 0 for name, limit in service["ulimits"].items()}
        self.dropped_packets = 0
        self.spare_addresses: list[str] = []

    @contextmanager
    def running(self, layout: str) -> Iterator[None]:
        self.create_deployment(layout)
        with ExitStack() as stack:
            stack.callback(attempt, "docker", "network", "rm", self.name)
            self.create_network()
            stack.callback(self.compose, "down", "--volumes", "--timeout", 0)
            stack.callback(self.save_logs, NODES)
            label = f"label=com.docker.compose.project={self.name}"
            events = subprocess.Popen(
                ["docker", "events", "--filter", label, "--filter", "event=die", "--format", "{{json .}}"],
                stdout=stack.enter_context((self.folder / "exits.jsonl").open("w")),
            )
            stack.callback(events.terminate)
            self.compose("up", "--detach")
            yield

    def create_deployment(self, layout: str) -> None:
        servers, aggregators = (",".join(f"{node}:4100" for node in nodes) for nodes in (SERVERS, AGGREGATORS))
        for folder in [self.folder, *(self.folder / node for node in SERVERS + AGGREGATORS + READERS)]:
            folder.mkdir(parents=True)
            os.chown(folder, USER, USER)
        run(
            *("docker", "run", "--rm", "--network=none", f"--volume={self.folder}:/out", self.images["server-1"]),
            *("zipnet", "init", "/out/deployment", "--instance=faults.test", "--public", f"--layout={layout}"),
            *(f"--servers={servers}", f"--aggregators={aggregators}", f"--clients={len(CLIENTS)}"),
            *(f"--min-participants={FLOOR}", "--send-delay=3", "--round-period=1s"),
        )

    def create_network(self) -> None:
        """The network has no route to others. The engine finds a free subnet, which must be named to pick addresses."""
        run("docker", "network", "create", "--internal", self.name)
        subnet = json.loads(run("docker", "network", "inspect", self.name))[0]["IPAM"]["Config"][0]["Subnet"]
        run("docker", "network", "rm", self.name)
        automatic, spare = ipaddress.ip_network(subnet).subnets()
        run("docker", "network", "create", "--internal", f"--subnet={subnet}", f"--ip-range={automatic}", self.name)
        self.spare_addresses = [str(address) for address in spare.hosts()]

    def service(self, node: str) -> dict[str, Any]:
        deployment, volumes, environment = self.folder / "deployment", [f"{node}:{STATE}"], {}
        if node in ARCHIVES + READERS:
            sources = [archive for archive in ARCHIVES if archive != node]
            volumes += [f"{deployment}/descriptor.json:/descriptor.json:ro", *(f"{it}:/{it}:ro" for it in sources)]
            flags = f"--descriptor /descriptor.json --state-dir {STATE}/reader"
            flags += "".join(f" --archive /{source}/records" for source in sources)
            command = f"exec zipnet archive {STATE}/records {flags}"
            if node in READERS:
                command = f"exec >>/out/records.jsonl; echo; echo {STARTED}; "
                command += f"exec zipnet tail --format json --from r1 --resume {STATE}/position {flags}"
        else:
            volumes.append(f"{deployment}/{node}:/etc/zipnet:ro")
            command = f"cd /etc/zipnet; exec zipnet-{node.split('-')[0]} --config node.env"
        if node in SERVERS + AGGREGATORS:
            environment["ZIPNET_AUDIT_LOG"] = "/out"
        if node in SERVERS + AGGREGATORS + READERS:
            volumes.append(f"{self.folder}/{node}:/out")
        return {"command": ["sh", "-ec", command], "volumes": volumes, "environment": environment}

    def compose(self, *arguments: object) -> str:
        services = {node: self.service(node) for node in NODES}
        # The volumes are small file systems in memory, which last only while a container uses them.
        services["volumes"] = {"command": ["sleep", "infinity"], "volumes": [f"{it}:/{it}" for it in NODES]}
        for node, service in services.items():
            # Without its own DNS server, a container would ask the machine's for the names of stopped nodes.
            common = {"image": self.images[node], "container_name": self.container(node), "dns": "127.0.0.1"}
            services[node] = self.template | service | common
        volume = {"driver_opts": {"type": "tmpfs", "device": "tmpfs", "o": f"size=256m,uid={USER},mode=700"}}
        project = {
            "name": self.name,
            "services": services,
            "volumes": dict.fromkeys(NODES, volume),
            "networks": {"default": {"name": self.name, "external": True}},
        }
        (self.folder / "compose.json").write_text(json.dumps(project, indent=2))
        return run("docker", "compose", "--file", self.folder / "compose.json", *arguments)

    def container(self, node: str) -> str:
        return f"{self.name}-{node}"

    def inspect(self, node: str) -> Any:
        return json.loads(run("docker", "container", "inspect", self.container(node)))[0]

    def pid(self, node: str) -> int:
        """Returns 0 while the node does not run."""
        return int(self.inspect(node)["State"]["Pid"])

    def address(self, node: str) -> str:
        return str(self.inspect(node)["NetworkSettings"]["Networks"][self.name]["IPAddress"])

    def volume(self, node: str) -> Path:
        return Path(run("docker", "volume", "inspect", "--format={{.Mountpoint}}", f"{self.name}_{node}"))

    def upgrade(self, image: str) -> None:
        """Stops every node, and then replaces the containers. They keep their volumes."""
        self.compose("stop", *NODES)
        self.save_logs(list(NODES))
        self.images = dict.fromkeys(self.images, image)
        self.compose("up", "--detach", "--force-recreate", *NODES)

    def exits(self) -> list[tuple[str, int]]:
        """The exit code of every process that has ended."""
        lines = (self.folder / "exits.jsonl").read_text().split("\n")[:-1]
        events = (json.loads(line)["Actor"]["Attributes"] for line in lines)
        return [(event["com.docker.compose.service"], int(event["exitCode"])) for event in events]

    def save_logs(self, nodes: list[str]) -> None:
        for node in nodes:
            with (self.folder / f"{node}.log").open("a") as log:
                subprocess.run(["docker", "logs", "--timestamps", self.container(node)], stdout=log, stderr=log)
