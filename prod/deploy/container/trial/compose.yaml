# The instance of ../compose.yaml, which here builds its own image and keeps its secrets and settings in volumes. See
# docs/operating/containers.md.
name: zipnet-trial

x-node: &node
  image: ${COMPOSE_PROJECT_NAME}
  working_dir: /etc/zipnet
  depends_on:
    setup: { condition: service_completed_successfully }

x-settings: &settings settings:/etc/zipnet:ro

services:
  setup:
    image: ${COMPOSE_PROJECT_NAME}
    pull_policy: never
    build:
      context: ../../../..
      dockerfile: prod/deploy/container/Containerfile
      args: [BUILD_IMAGE, RUN_IMAGE, PREBUILT, SOURCE_COMMIT]
    # New volumes belong to root.
    user: "0:0"
    read_only: true
    cap_drop: [ALL]
    network_mode: none
    working_dir: /volumes
    # The image would otherwise get an anonymous volume here.
    tmpfs: /var/lib/zipnet
    # It may be interrupted or repeated at any point. It restores lost files, and never replaces an instance.
    command:
      - sh
      - -ec
      - |
        if [ ! -e setup/instance ]; then
          if [ -e settings/descriptor.json ]; then exit; fi
          rm -rf setup/new
          zipnet-setup compose trial.demo setup/new >/dev/null
          sync --file-system setup
          mv setup/new setup/instance
        fi
        place() { [ -s "$$2" ] || cp "setup/instance/$$1" "$$2"; }
        place deployment/server-1/allowed-clients settings/allowed-clients
        place deployment/descriptor.json settings/descriptor.json
        for file in $$(cd setup/instance && ls settings/*); do place "$$file" "$$file"; done
        for node in zipnet-*; do place "secrets/$$node" "$$node/node"; done
        for node in zipnet-server-*; do place secrets/committee "$$node/committee"; done
    volumes:
      - setup:/volumes/setup
      - settings:/volumes/settings
      - server-0-secrets:/volumes/zipnet-server-0
      - server-1-secrets:/volumes/zipnet-server-1
      - server-2-secrets:/volumes/zipnet-server-2
      - aggregator-0-secrets:/volumes/zipnet-aggregator-0
      - client-0-secrets:/volumes/zipnet-client-0
      - client-1-secrets:/volumes/zipnet-client-1
  zipnet-server-0:
    <<: *node
    extends: { file: ../compose.yaml, service: zipnet-server-0 }
    secrets: !reset []
    volumes: !override [*settings, "server-0-secrets:/run/secrets:ro", "server-0:/var/lib/zipnet"]
  zipnet-server-1:
    <<: *node
    extends: { file: ../compose.yaml, service: zipnet-server-1 }
    secrets: !reset []
    volumes: !override [*settings, "server-1-secrets:/run/secrets:ro", "server-1:/var/lib/zipnet"]
  zipnet-server-2:
    <<: *node
    extends: { file: ../compose.yaml, service: zipnet-server-2 }
    secrets: !reset []
    volumes: !override [*settings, "server-2-secrets:/run/secrets:ro", "server-2:/var/lib/zipnet"]
  zipnet-aggregator-0:
    <<: *node
    extends: { file: ../compose.yaml, service: zipnet-aggregator-0 }
    secrets: !reset []
    volumes: !override [*settings, "aggregator-0-secrets:/run/secrets:ro", "aggregator:/var/lib/zipnet"]
  zipnet-client-0:
    <<: *node
    extends: { file: ../compose.yaml, service: zipnet-client-0 }
    secrets: !reset []
    volumes: !override [*settings, "client-0-secrets:/run/secrets:ro", "client-0:/var/lib/zipnet"]
  zipnet-client-1:
    <<: *node
    extends: { file: ../compose.yaml, service: zipnet-client-1 }
    secrets: !reset []
    volumes: !override [*settings, "client-1-secrets:/run/secrets:ro", "client-1:/var/lib/zipnet"]

volumes:
  setup:
  settings:
  server-0:
  server-0-secrets:
  server-1:
  server-1-secrets:
  server-2:
  server-2-secrets:
  aggregator:
  aggregator-0-secrets:
  client-0:
  client-0-secrets:
  client-1:
  client-1-secrets:
