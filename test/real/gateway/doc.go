// Package gateway tests `causeway gateway` in front of real brokers with common clients: Kafka's command-line tools and
// Java clients, franz-go, sarama, and the mirror.
//
// All processes run on one machine, so the clients could reach the brokers directly. The tests use the gateway's
// metrics to check that the traffic goes through the gateway.
//
// TestRunningClientsMove moves the clients of package switchtest between a cluster with three brokers and a cluster with one,
// and finally kills the source and fails over. A direct client compares the logs with what the applications have seen. The
// test prints each client's longest pause and its errors. It needs CAUSEWAY_LONG=1, and runs all clients through 20 switches,
// once without faults, and once with killed processes and canceled switches. This command keeps the logs of
// Causeway and of the clients even if the test passes:
//
//	CAUSEWAY_LONG=1 go test ./test/real/gateway -v -run RunningClientsMove/planned -timeout 2h -artifacts -outputdir /tmp \
//		-clients java4 -switches 4
//
// TestOutcomesHoldForEachLibrary runs only with CAUSEWAY_LONG=1. It moves the clients of eight libraries from Kafka 3.9 to
// Kafka 4 and back, and then fails over. Each client has its own SCRAM user with minimal ACLs. The test fails if something
// happens to a client that its outcome in the dry run does not permit, or if the outcome is needlessly bad. It also accepts
// -clients. This command writes its results to docs/development/client-libraries.md:
//
//	CAUSEWAY_LONG=1 go test ./test/real/gateway -v -run OutcomesHold -timeout 30m -write
//
// TestHostileCallersCannotStopACutover switches and fails over while an anonymous caller, a viewer, a Kafka client or the
// holder of a stolen gateway token attacks (see the directory attacker). On an idle machine, -timed also compares the
// durations with those without an attack. The source is killed before the failover, or frozen with -hang:
//
//	CAUSEWAY_LONG=1 go test ./test/real/gateway -v -run HostileCallers -timeout 1h -timed
package gateway
