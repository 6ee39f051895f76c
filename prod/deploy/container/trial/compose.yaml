# The instance of ../compose.yaml, which here builds its own image and keeps its secrets and settings in volumes. See
# docs/operating/containers.md.
name: zipnet-trial

x-node: &node
  image: ${COMPOSE_PROJECT_NAME}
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
    # It may be interrupted or repeated at any point, and never replaces a secret that a node has had.
    command:
      - sh
      - -ec
      - |
        if [ -e setup/done ]; then exit; fi
        rm -rf setup/instance
        zipnet-setup compose trial.demo setup/instance
        cp setup/instance/settings/* settings
        for node in zipnet-*; do cp "setup/instance/secrets/$$node" "$$node/node"; done
        for node in zipnet-server-*; do cp setup/instance/secrets/committee "$$node"; done
        sync --file-system setup
        touch setup/done
        sync setup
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
    volumes: [*settings, "server-0-secrets:/run/secrets:ro"]
  zipnet-server-1:
    <<: *node
    extends: { file: ../compose.yaml, service: zipnet-server-1 }
    secrets: !reset []
    volumes: [*settings, "server-1-secrets:/run/secrets:ro"]
  zipnet-server-2:
    <<: *node
    extends: { file: ../compose.yaml, service: zipnet-server-2 }
    secrets: !reset []
    volumes: [*settings, "server-2-secrets:/run/secrets:ro"]
  zipnet-aggregator-0:
    <<: *node
    extends: { file: ../compose.yaml, service: zipnet-aggregator-0 }
    secrets: !reset []
    volumes: [*settings, "aggregator-0-secrets:/run/secrets:ro"]
  zipnet-client-0:
    <<: *node
    extends: { file: ../compose.yaml, service: zipnet-client-0 }
    secrets: !reset []
    volumes: [*settings, "client-0-secrets:/run/secrets:ro"]
  zipnet-client-1:
    <<: *node
    extends: { file: ../compose.yaml, service: zipnet-client-1 }
    secrets: !reset []
    volumes: [*settings, "client-1-secrets:/run/secrets:ro"]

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
