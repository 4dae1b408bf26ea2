// Package failover tests on real brokers what an operator relies on when the source is lost: the recovery point, the
// progress group, and that a Java consumer group continues on the target with exactly the next record. It also
// moves Java clients between two clusters with promote, failover and failback, checks that they keep their ACLs and
// topic configs, and fences a frozen worker. A long test moves tiered topics. The package contains only tests.
//
// A long test runs the consumer group scenario with MirrorMaker 2 too. With -write, it updates the table in
// docs/concepts/comparison.md:
//
//	CAUSEWAY_LONG=1 go test ./test/real/failover -run TestRecordsReadAgain -write
package failover
