# Three replicas with keys and a replicated log, on one machine: docs/guides/deploy.md.
#
# The replicas wait until you create the log, once:
#     docker compose exec alpha zmqnet cluster create --data /var/lib/zmqnet/log
# Do not automate that command, because it would start an empty log whenever the volumes are lost.

x-container: &container
  image: zmqnet:0.6.0-dev
  user: "10001:10001"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-replica: &replica
  <<: *container
  command:
    - serve
    - --data=/var/lib/zmqnet/log
    - --http=0.0.0.0:8080
    - --http-token=/run/secrets/http.token
  restart: unless-stopped
  # No healthcheck: the image has no HTTP client to ask /readyz. The client's `wait` does that job.

x-environment: &environment
  ZMQNET_PEERS: /etc/zmqnet/peers.json

# The peers file is mounted with its directory. A mount of the file alone would keep the old one
# when an editor or `zmqnet keys init` replaces it.
services:
  alpha:
    <<: *replica
    environment:
      <<: *environment
      ZMQNET_NAME: alpha
      ZMQNET_KEY: /run/secrets/alpha.key
    secrets: [alpha.key, http.token]
    volumes: ["./config:/etc/zmqnet:ro", "alpha:/var/lib/zmqnet"]
    ports: ["127.0.0.1:8080:8080"]

  bravo:
    <<: *replica
    environment:
      <<: *environment
      ZMQNET_NAME: bravo
      ZMQNET_KEY: /run/secrets/bravo.key
    secrets: [bravo.key, http.token]
    volumes: ["./config:/etc/zmqnet:ro", "bravo:/var/lib/zmqnet"]
    ports: ["127.0.0.1:8081:8080"]

  charlie:
    <<: *replica
    environment:
      <<: *environment
      ZMQNET_NAME: charlie
      ZMQNET_KEY: /run/secrets/charlie.key
    secrets: [charlie.key, http.token]
    volumes: ["./config:/etc/zmqnet:ro", "charlie:/var/lib/zmqnet"]
    ports: ["127.0.0.1:8082:8080"]

  # For commands: docker compose run --rm client status. The profile keeps `up` from starting it.
  client:
    <<: *container
    profiles: [client]
    environment:
      ZMQNET_PEERS: /etc/zmqnet/peers.json
      ZMQNET_KEY: /run/secrets/client.key
    secrets: [client.key]
    volumes: ["./config:/etc/zmqnet:ro"]

volumes:
  alpha:
  bravo:
  charlie:

# These are bind mounts: each file keeps the owner and mode that it has on the host.
secrets:
  alpha.key: {file: keys/alpha.key}
  bravo.key: {file: keys/bravo.key}
  charlie.key: {file: keys/charlie.key}
  client.key: {file: keys/client.key}
  http.token: {file: keys/http.token}
