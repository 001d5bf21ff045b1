# Three nodes for locks, on one machine: for development and tests. See docs/production.md.
#
#   export REDLOCK_PASSWORD=secret   # later commands, such as docker compose down, need it too
#   docker compose up --wait
#
# After each start, new locks wait until the nodes have run for a TTL. Only in tests, avoid that with
# redlock.WithRestartGuard(redlock.GuardOff), or with --restart-guard off for the command.
# To test a built program with the guard on, declare each node intact instead, here for the key prefix "shop:":
#
#   for node in node1 node2 node3; do
#     docker compose exec $node sh -c 'redis-cli INFO replication | redis-cli -e -x SET shop:redlock-greeting-intact'
#   done
#
# That covers database 0; add -n 3 before -x for database 3. Repeat it after each start and after FLUSHALL. Never put
# it into a health check, because it would also declare a node that has just lost its locks in a crash.
#
# They fail together with this machine. In production run one of them on each of three hosts.
x-node: &node
  image: redis:8-alpine # valkey/valkey:8-alpine works too, with the user valkey
  user: redis # the image would run a shell command as root
  restart: unless-stopped
  environment:
    REDISCLI_AUTH: ${REDLOCK_PASSWORD:?set REDLOCK_PASSWORD}
  # noeviction: any other policy may drop a lock that is held.
  # appendonly: a restarted node remembers which scheduled jobs have run.
  command:
    - sh
    - -c
    - exec redis-server --requirepass "$$REDISCLI_AUTH" --maxmemory 64mb --maxmemory-policy noeviction --save "" --appendonly yes
  healthcheck:
    test: [CMD-SHELL, "redis-cli SET redlock-health ok PX 5000 | grep -q OK"]
    interval: 5s
    timeout: 1s
    retries: 3
    start_period: 5s

services:
  node1:
    <<: *node
    ports: ["127.0.0.1:6379:6379"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    ports: ["127.0.0.1:6380:6379"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    ports: ["127.0.0.1:6381:6379"]
    volumes: ["node3:/data"]

volumes:
  node1:
  node2:
  node3:
