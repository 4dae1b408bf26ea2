# The long help and the examples of each command. The summaries and the flags are in the Go files.
# A text is shown on a terminal and in docs/reference/commands.md, so it may use only backquotes and lists.
# The examples are shown only on a terminal.
causeway:
  text: |
    Most commands call the API of a running mirror, at --api or CAUSEWAY_API (default http://127.0.0.1:8080).
    Commands that read cover all routes, unless --route selects one. For scripts, add `-o json`.
    Completion in Bash needs the package bash-completion.
  examples: |
    causeway demo
    causeway run --source kafka-a:9092 --target kafka-b:9092 --topics orders
    causeway status

causeway check:
  text: |
    Without `--probe`, it writes nothing. It covers connections, certificates, broker versions, ACLs, topic configs, schema
    registries, loops, clocks and disk space, so run it where the mirror will run. It exits with 1 if it finds an error, but
    not for a warning.
    It also warns of what limits the failover readiness, with the codes of `causeway status`.

    Use `--probe` if the target is a hosted service, or is not Apache Kafka. The probe writes to a temporary topic
    `causeway-probe-ID`, and prints which guarantees and features hold, and the settings to use. It needs `Create`, `Write`,
    `Read` and `Delete` on that topic, and deletes the topic even after Ctrl-C. A second signal skips the deletion.
    A feature that the target lacks, and that the route does not need, is marked `unused`.
  examples: |
    causeway check --config causeway.yaml
    causeway check --source kafka-a:9092 --target kafka-b:9092 --topics orders --probe
causeway config import:
  text: |
    For Strimzi's resources, the output is a values file for the Helm chart. Comments list the properties that have no
    equivalent. Secrets are replaced with references. The exit code is 1 if the output must be edited before use.
  examples: causeway config import --mirrormaker2 mm2.properties
causeway config show:
  examples: causeway config show --config causeway.yaml
causeway config validate:
  examples: causeway config validate --config causeway.yaml
causeway demo:
  text: |
    Three applications use the cluster sjc1, which is mirrored to dca1 with identical offsets. A panel beside the web UI leads
    through an outage, a failover, a failback and the move back, and counts what each step does to the applications.
    On a terminal and without `--for`, every demo serves the web UI until you interrupt it. Logging is off by default.
    `partitions reset` and `offsets import` do not work with the embedded clusters.
  examples: |
    causeway demo
    causeway demo --failover
    causeway demo --switch
causeway run:
  text: |
    Start more processes with the same flags for high availability. Without `--listen`, a second process on the same host
    uses a free port, and prints it. An unreachable cluster is retried forever.

    SIGHUP reloads the configuration file. On SIGTERM or SIGINT, the process commits its checkpoints and exits, within
    `worker.shutdown_timeout` (30 s) plus ten seconds. A second signal stops it immediately.

    Logs go to stderr. The same warning or error is logged at most ten times per minute, but events are never suppressed.
  examples: |
    causeway run --source kafka-a:9092 --target kafka-b:9092 --topics 'orders,payments\..*'
    causeway run --source kafka-a:9092 --target kafka-b:9092 --topics orders --rename '{source}.{topic}' --start latest
    causeway run --config causeway.yaml --listen 127.0.0.1:8080 --state /var/lib/causeway

causeway events:
  examples: |
    causeway events --since 15m --type partition_halted
    causeway events --follow
causeway status:
  text: |
    The summary says whether a failover would succeed, up to what time the target has every record, and what the consumer
    groups would repeat. It then lists the most important conditions. `--details` has all conditions with their reasons,
    and every topic, partition and group.

    The exit code is 0 if every selected route is healthy. Lag and failover readiness do not affect health. The code is 1
    if a route is not healthy or the view is partial, and 2 if the API gives no verdict.
  examples: causeway status --watch
causeway schemas list:
  text: |
    The command shows the leader's latest comparison of the two schema registries. The states do not affect the exit code.

    - `synced`: the target has every version with the same ID.
    - `differs`: the target has every ID, but other settings, metadata, rules or deletions.
    - `relocated`: the target has every ID, but one of them under another version or subject.
    - `not_selected`: no sampled record uses the subject. If rarer records do, add it to `route.sync.schemas.include`.
    - `pending`: a version is not imported yet.
    - `failed`: the target cannot import a version, or has rejected it.
    - `changed`: the target has accepted an import, but has stored something else.
    - `conflict`: the target has another schema under the same ID.
  examples: |
    causeway schemas list
    causeway schemas list --state conflict
causeway sync apply:
  text: |
    Config sync holds a change that lets a target topic delete records earlier, such as a shorter retention. This command
    shows what the held changes would delete now, and applies them after a confirmation. It applies nothing if they have
    changed in the meantime. It also applies the changes that a cutover has left held, on the cluster that is active now.
  examples: causeway sync apply orders --dry-run
causeway sync plan:
  text: The command changes nothing, and also works if sync is disabled.
  examples: causeway sync plan
causeway verify:
  text: |
    An independent client compares keys, values, headers, timestamps and order, after the route's rename, filter and
    transform. The exit code is 0 if the topics are equal. It is 1 if they differ, or if the target deletes records
    earlier than the source. It is 2 if a topic could not be compared.

    - Topics that were added manually are compared only if the mirror is running, or with `--topics`.
    - For a mirror that started at `latest`, use `--from mirror-start`.
    - After a mirror that changed the partitions, such as MirrorMaker 1, set `--from` to a time after it stopped.
    - `--from checkpoint` needs a stopped mirror, and compares only the records after its checkpoints.
    - In a compacted topic, only the latest record of each key is compared. Each key needs about 150 bytes of memory.
    - With `--config` or `--api`, known gaps and the records written after a cutover are not differences.
    - Replayed dead letters are differences, because they are out of order.
    - A topic with `loops: drop` cannot be compared.
    - A fan-in of several routes, topics or partitions cannot be compared. The command finds the routes of other
      deployments in the target's consumer groups `__causeway.*`.
  examples: causeway verify --source kafka-a:9092 --target kafka-b:9092 --topics orders
causeway wait:
  text: |
    The command does not succeed while a cluster is unreachable, a topic is missing, or a partition is halted, degraded
    or has an unknown lag. On timeout, it prints the reason and exits with 1. It compares offsets, and only `verify`
    compares the records. For workers without an API, it compares only source offsets.
    It does not wait for a topic that is promoted or failed over.
  examples: causeway wait --topics orders --timeout 60s

causeway groups describe:
  examples: causeway groups describe billing
causeway groups list:
  examples: causeway groups list
causeway groups sync:
  text: The exit code is 1 if a partition is skipped or fails.
  examples: causeway groups sync billing
causeway partitions limit:
  examples: causeway partitions limit --topic orders --partition 1 --bytes-per-second 64KiB
causeway partitions list:
  text: |
    All offsets are source offsets. The target has acknowledged the records before `ACKED`, and `COMMITTED` is the
    checkpoint. `RECOVERY-POINT` is the age of the oldest record that the target lacks.
  examples: causeway partitions list --topics orders
causeway partitions move:
  examples: |
    causeway partitions move --topic orders --partition 0 --worker mirror-1
    causeway partitions move --topic orders --partition 0 --worker ''
causeway partitions pause:
  examples: causeway partitions pause --topic orders --partition 1
causeway partitions reset:
  text: |
    With `--to target`, omit `--partition` to reset the whole topic.
    `latest` is the end offset at the time when the worker applies the reset.
    `causeway gaps list` shows the skipped offsets.
  examples: causeway partitions reset --topic orders --partition 2 --to earliest
causeway partitions resume:
  examples: causeway partitions resume --topic orders --partition 1
causeway partitions retry:
  examples: causeway partitions retry --topic orders --partition 2
causeway routes add:
  examples: causeway routes add sjc1-dca1 --source sjc1 --target dca1 --topics orders
causeway routes describe:
  examples: causeway routes describe default
causeway routes list:
  examples: causeway routes list
causeway routes pause:
  examples: causeway routes pause default
causeway routes remove:
  examples: causeway routes remove sjc1-dca1
causeway routes resume:
  examples: causeway routes resume default
causeway topics add:
  examples: causeway topics add orders
causeway topics describe:
  examples: causeway topics describe orders
causeway topics expand:
  examples: causeway topics expand orders --partitions 3
causeway topics limit:
  text: A topic without such a limit uses the limits in `route.topics.rules`.
  examples: |
    causeway topics limit orders --records-per-second 5000 --bytes-per-second 10MiB
    causeway topics limit orders --records-per-second 0
causeway topics list:
  examples: |
    causeway topics list --filter orders -o json
    causeway topics list --excluded
causeway topics pause:
  examples: causeway topics pause orders
causeway topics rebuild:
  text: |
    The command first reads the topics on both clusters. Records that exist only on the standby block it until you export
    or accept them. The topics keep their partitions, replication factor and configs. They are copied from their log start
    offsets, whatever `route.start` says. The route is not ready for a failover until the copy has caught up.
    If consumer groups that only the standby has would lose their offsets, the command needs `--accept topic_rebuilt`.
    An argument with `*` is a regular expression.
  examples: |
    causeway topics rebuild orders --dry-run
    causeway topics rebuild orders users --export-stranded only-on-standby.jsonl
causeway topics remove:
  examples: causeway topics remove orders
causeway topics resume:
  text: Partitions that were paused individually stay paused.
  examples: causeway topics resume orders

causeway cutovers cancel:
  examples: causeway cutovers cancel ID
causeway cutovers describe:
  text: |
    The command prints a summary. With `--details`, it also prints tables, whose columns name the clusters:

    - `CUTOVER-OFFSET` is the offset after the last mirrored record, on each cluster.
    - `ONLY ON` counts the later source offsets, including transaction markers.
    - `RESUMES ON` is a group's offset on the target, and `EFFECT` says what the group skips or repeats.
    - `OUTCOME` says what happens to a client of a gateway.
  examples: causeway cutovers describe ID --details
causeway cutovers list:
  examples: causeway cutovers list
causeway cutovers retire:
  examples: causeway cutovers retire --topics orders
causeway cutovers undo:
  text: |
    The command ends a drill or a false alarm. It changes nothing on the source, where the applications may keep running.
    If they have moved to the target, or gateways forward to it, use `causeway failback` instead.

    Records that applications have written to the target refuse the command. With `--accept topic_rebuilt`, it deletes those
    topics on the target, and copies them again. Records that exist only there block it until you export or accept them.
  examples: |
    causeway cutovers undo --topics orders
    causeway cutovers undo --export-stranded drill.jsonl
causeway failback:
  text: |
    The command waits until the producers on the old source have stopped, and gives up after `--timeout`.

    A topic continues at its cutover offsets, or is rebuilt because its keys or offsets would differ; `--details` has the
    reason for each topic. A rebuild deletes the topic on the old source, and needs `--accept topic_rebuilt`. Records that
    exist only there block it until you export or accept them.
  examples: |
    causeway failback --dry-run
    causeway failback --export-stranded stranded.jsonl
    causeway failback --rebuild --topics orders --export-stranded orders.jsonl
causeway failover:
  text: |
    Records that were not mirrored stay on the source. The command waits for buffered records until `--timeout`, and then
    continues. The clients of gateways move while they run. Start all other clients on the target afterwards.

    `--dry-run` shows what would be lost now. Its exit code does not depend on the readiness, so scripts must read
    `readiness.failover` from `-o json`. With several routes and no `--route`, it covers all routes.

    The command needs only the cluster of `--to`. Topics that are already there stay there, so it is safe to repeat.
  examples: |
    causeway failover --to dr --dry-run
    causeway failover --to dr --report failover.json
causeway gaps accept:
  examples: causeway gaps accept --topics orders
causeway gaps export:
  text: |
    Each line has `cluster`, `topic`, `partition`, `offset`, `timestamp` (milliseconds), `key`, `value` and `headers`.
    Keys and values are in base64. The exit code is 1 if records are deleted or cannot be read.
  examples: causeway gaps export stranded.jsonl
causeway gaps list:
  examples: causeway gaps list
causeway gateway:
  examples: |
    causeway gateway --upstream kafka-a:9092 --advertise gate.example.com
    causeway gateway --upstream kafka-a:9092 --target-upstream kafka-b:9092 --api http://mirror:8080 --advertise gate.example.com --state /var/lib/gateway
causeway gateways list:
  examples: causeway gateways list
causeway gateways remove:
  examples: |
    causeway gateways remove gate-1:9092
    causeway gateways remove '*'
causeway promote:
  text: |
    The clients of gateways move while they run. Stop all other clients first, and start them on the target afterwards.
    The command gives up after `--timeout`. It exits with 1 unless all topics have moved with all their records.

    Topics that are already on the cluster of `--to` stay there, so it is safe to repeat the command.
  examples: |
    causeway promote --to dr --topics orders --dry-run
    causeway promote --reverse --to dr

causeway backup:
  text: |
    The output has one JSON object for each route. An incomplete backup exits with 1, and never replaces the file of `--file`.
  examples: causeway backup --file backup.json
causeway dead-letters list:
  examples: causeway dead-letters list orders
causeway dead-letters retry:
  examples: causeway dead-letters retry orders
causeway ping:
  examples: causeway ping
causeway log-level get:
  examples: causeway log-level get
causeway log-level set:
  examples: causeway log-level set debug
causeway offsets export:
  text: If an offset is unknown or the state of the route is incomplete, the command writes `FILE.partial` and exits with 1.
  examples: causeway offsets export --topics orders --file offsets.json
causeway offsets import:
  examples: causeway offsets import offsets.json
causeway offsets translate:
  text: |
    The command changes nothing. It needs the target, and `--group` also needs the source. An `exact` result is the first
    mirrored record at or after the offset. At a `lower bound`, a consumer misses no mirrored record that the target
    still has, but may read some again. The exit code is 1 if an offset cannot be translated.
    If several source partitions share a target partition, use their lowest result.
    With `loops: drop`, an offset cannot be translated.
  examples: |
    causeway offsets translate --topic orders --partition 2 --offset 1500
    causeway offsets translate --group billing
causeway restore:
  examples: causeway restore backup.json
causeway state migrate:
  examples: causeway state migrate --from zookeeper.yaml --to kafka.yaml
causeway state remove:
  text: |
    Pass the file or the flags with which the mirror has run. The command deletes the state topics and the groups of the
    mirror, and restores the topic configs that only a standby needs. The mirror cannot continue afterwards. The offsets
    and the ACLs of applications stay. If a cluster is unreachable, repeat the command later. See docs/guides/operations.md#remove-a-mirror.
  examples: |
    causeway state remove --config causeway.yaml --dry-run
    causeway state remove --source kafka-a:9092 --target kafka-b:9092 --topics orders --yes
causeway support-bundle:
  examples: causeway support-bundle --file bundle.tar.gz
causeway version:
  examples: causeway version
causeway workers drain:
  examples: causeway workers drain mirror-1
causeway workers enable:
  examples: causeway workers enable mirror-1
causeway workers list:
  examples: causeway workers list
causeway zookeeper secure:
  examples: causeway zookeeper secure --config causeway.yaml
