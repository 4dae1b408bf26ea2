// Package journeys runs what the owner of a mirror does, in order, on clusters that other teams also use. The package
// contains only tests.
//
// A journey is a file testdata/TestJourneys/NAME.txt. It has one step on each line, followed by the output of that step (see
// testkit.Transcript). To add a journey, write its steps, and then read what the following command has added to the file:
//
//	go test ./test/sim/journeys -run Journeys/NAME -update
//
// A journey that takes more than ten seconds belongs in testdata/TestLongJourneys, which `make test` leaves to `.ci/run`.
//
// Each journey starts on the simulated clock, with the clusters kafka-a:9092 and kafka-b:9092, and their schema registries
// http://registry-a:8081 and http://registry-b:8081. Other teams own the following topics. Each has a group, ACLs and a
// schema (other_teams_test.go).
//
//	kafka-a  clickstream, payments-archive, logs, _schemas
//	kafka-b  inventory, logs, _schemas
//
// Each cluster has one broker. In a journey whose name starts with "brokers-", it has the three brokers 0, 1 and 2, on the
// ports 9092 to 9094, with default.replication.factor=3 and min.insync.replicas=2 (see package brokers). Their faults affect
// only Causeway, so that the steps of applications still work.
//
// # Steps
//
//	causeway ARGUMENT...                runs a command to its end
//	causeway ARGUMENT... | tail -1      prints only the last line, unless the command fails
//	[NAME=VALUE] PROGRAM ARGUMENT... &  starts causeway, causeway-controller or causeway-worker as the job %1, %2, ...
//	kill [-9|-HUP] %JOB                 sends SIGTERM, SIGKILL or SIGHUP
//	curl -d BODY URL                    sends a POST request
//	write FILE TEXT                     creates a file in the journey's directory
//	sleep DURATION                      lets time pass
//	cut-off CLUSTER                     blocks all connections from Causeway to a cluster and its registry
//	reconnect CLUSTER                   ends that
//	broker ACTION CLUSTER ID            does one of these to a broker: kill, freeze, restore
//	rolling-restart CLUSTER             stops each broker cleanly for 20 s, with 20 s between two brokers
//	create-topic CLUSTER TOPIC COUNT    creates a topic with COUNT partitions; another number is the replication factor
//	show-replicas CLUSTER TOPIC         prints its replication factor
//	set-config CLUSTER TOPIC KEY VALUE  changes a topic config
//	show-config CLUSTER TOPIC KEY       prints its value
//	enforce-retention                   makes both clusters delete expired records every second from now on
//	set-password CLUSTER USER PASSWORD  sets a password for SASL/PLAIN; open connections stay, and applications need no login
//	drop-connections CLUSTER            resets the connections of Causeway to a cluster, as a restart of its brokers does
//	create-acl CLUSTER ACL              creates an ACL such as: allow alice read topic orders (or ord*, or *)
//	delete-acl CLUSTER ACL              deletes it
//	show-acls CLUSTER                   prints the ACLs that are not those of the other teams
//	show-overrides CLUSTER TOPIC TEXT   prints the configs that are set on a topic, if their names contain TEXT
//	show-leftovers CLUSTER              prints the topics, groups and ACLs that have Causeway's name
//	start-app GROUP TOPIC BOOTSTRAP     starts an application, which produces to the topic and consumes it in the group
//	produce GROUP COUNT                 lets that application produce COUNT records
//	start-traffic GROUP INTERVAL        lets it produce one record in each interval, during the following steps
//	stop-traffic GROUP                  ends that
//	show-missing CLUSTER TOPIC GROUP    says whether a topic lacks records of that application
//	stop-app GROUP                      stops it; a later start-app continues to count what it has read
//	write-records CLUSTER TOPIC COUNT   writes to partition 0, without an application
//	read-records CLUSTER TOPIC GROUP    counts the records of a topic, and commits its end for the group
//	count-records CLUSTER TOPIC         only counts them
//	show-group CLUSTER GROUP            prints the committed offsets of a group
//	serialize CLUSTER TOPIC SUBJECT NAME  registers the schema NAME in the cluster's registry, and writes a record with it
//	deserialize CLUSTER TOPIC CONTEXT   prints the schema of each record, as that context of the registry resolves it
//	delete-topic CLUSTER TOPIC          deletes a topic
//	allow-copy TOPIC...                 lets the topics of other teams on kafka-a, and their things, appear on kafka-b
//	stop-monitoring                     removes the alert rules, before a mirror is stopped for good
//	watch-status DURATION               prints each verdict that the status has during that time
//
// Single quotes keep the spaces of an argument. A command that fails does not fail its step; the output has its exit code.
// Commands that are joined with && run without a pause between them. That is how to restart the only process without a page:
//
//	kill %1 && causeway run --config causeway.yaml &
//
// # Checks after each step
//
// A pause follows each step, in which Prometheus's query engine evaluates deploy/prometheus/alerts.yaml. The pause lasts
// 30 s, and then for as long as a critical alert is pending. A step fails, even with -update, in two cases:
//
//   - Anything of another team has changed, or has appeared at the other site.
//
//   - The critical alerts that have started to fire are not exactly those that the line names, sorted and with commas:
//
//     cut-off kafka-a # pages CausewayRouteError source_unreachable
//
// No critical alert may be firing at the end of a journey.
//
// The files omit the progress lines of commands and the throughput, because they vary between runs.
// Prometheus scrapes each port from 8080 to 8083 of localhost once a process has listened on it.
//
// # Output in documents
//
// A code block with the fence "```console journey=NAME" shows steps of that journey. Write each step after "$ ", without
// its "# pages" comment. The flag -update adds the output, and the journey fails when that output is out of date. The
// steps on one page are in the journey's order: each is the first equal step after the previous one. Do not indent the
// block, not even in a list.
package journeys
