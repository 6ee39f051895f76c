# An instance on one machine, with its settings in a folder. Run `setup compose INSTANCE instance` here first, or use
# trial/, which needs no setup. See docs/operating/containers.md.
name: zipnet

x-node: &node
  image: zipnet
  pull_policy: never
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Round keys must not reach a disk. Equal limits allow no swap.
  mem_limit: 2g
  memswap_limit: 2g
  ulimits: { core: 0 }
  stop_grace_period: 15s
  # The process answers. Whether rounds finish depends on all other nodes: ask that with `zipnet health`.
  healthcheck:
    test: [CMD, zipnet, status]
    interval: 10s
    start_period: 30s
  environment: &environment
    ZIPNET_METRICS: 0.0.0.0:9100
    ZIPNET_SECRET_FILE: /run/secrets/node

# A node's settings are a link to the node.env in its folder of the deployment, and name files in that folder. The
# variables above and those of the image override its paths of secrets and state. Whole folders are mounted, so that nodes
# see a file that was replaced. The `setup` of release 0.1.3 wrote copies instead of links, which work here too.
x-settings: &settings ./instance/settings:/etc/zipnet:ro

x-server: &server
  <<: *node
  environment:
    <<: *environment
    ZIPNET_COMMITTEE_SECRET_FILE: /run/secrets/committee

services:
  zipnet-server-0:
    <<: *server
    command: [zipnet-server, --config, /etc/zipnet/zipnet-server-0]
    ports: ["127.0.0.1:9100:9100"]
    working_dir: /etc/deployment/server-1
    volumes: [*settings, "./instance/deployment/server-1:/etc/deployment/server-1:ro", "server-0:/var/lib/zipnet"]
    secrets: [committee, { source: server-0, target: node }]
  zipnet-server-1:
    <<: *server
    command: [zipnet-server, --config, /etc/zipnet/zipnet-server-1]
    ports: ["127.0.0.1:9101:9100"]
    working_dir: /etc/deployment/server-2
    volumes: [*settings, "./instance/deployment/server-2:/etc/deployment/server-2:ro", "server-1:/var/lib/zipnet"]
    secrets: [committee, { source: server-1, target: node }]
  zipnet-server-2:
    <<: *server
    command: [zipnet-server, --config, /etc/zipnet/zipnet-server-2]
    ports: ["127.0.0.1:9102:9100"]
    working_dir: /etc/deployment/server-3
    volumes: [*settings, "./instance/deployment/server-3:/etc/deployment/server-3:ro", "server-2:/var/lib/zipnet"]
    secrets: [committee, { source: server-2, target: node }]
  zipnet-aggregator-0:
    <<: *node
    command: [zipnet-aggregator, --config, /etc/zipnet/zipnet-aggregator-0]
    working_dir: /etc/deployment/aggregator-1
    volumes: [*settings, "./instance/deployment/aggregator-1:/etc/deployment/aggregator-1:ro", "aggregator:/var/lib/zipnet"]
    secrets: [{ source: aggregator-0, target: node }]
  zipnet-client-0:
    <<: *node
    command: [zipnet-client, --config, /etc/zipnet/zipnet-client-0]
    working_dir: /etc/deployment/client-1
    volumes: [*settings, "./instance/deployment/client-1:/etc/deployment/client-1:ro", "client-0:/var/lib/zipnet"]
    secrets: [{ source: client-0, target: node }]
  zipnet-client-1:
    <<: *node
    command: [zipnet-client, --config, /etc/zipnet/zipnet-client-1]
    working_dir: /etc/deployment/client-2
    volumes: [*settings, "./instance/deployment/client-2:/etc/deployment/client-2:ro", "client-1:/var/lib/zipnet"]
    secrets: [{ source: client-1, target: node }]

volumes:
  server-0:
  server-1:
  server-2:
  aggregator:
  client-0:
  client-1:

secrets:
  committee: { file: instance/secrets/committee }
  server-0: { file: instance/secrets/zipnet-server-0 }
  server-1: { file: instance/secrets/zipnet-server-1 }
  server-2: { file: instance/secrets/zipnet-server-2 }
  aggregator-0: { file: instance/secrets/zipnet-aggregator-0 }
  client-0: { file: instance/secrets/zipnet-client-0 }
  client-1: { file: instance/secrets/zipnet-client-1 }
