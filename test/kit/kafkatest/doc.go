// Package kafkatest runs real Kafka brokers for tests: Kafka 3.9 and older with ZooKeeper, and Kafka 4.x with KRaft. A
// test can kill, stop, pause and restart a broker, and can use a proxy to delay, cut or block its connections.
//
// The broker jars are downloaded once from Maven Central (see Libs) and cached, together with class archives that speed
// up JVM startup. No server outlives its test binary: each process has its own process group, is killed by process ID
// during cleanup, and on Linux is also killed if the test binary dies.
//
// Most tests use Shared, whose brokers all packages share under `make test`. Use Start for tests that stop a broker or
// need their own broker configuration. StartZooKeeper and SharedZooKeeper run a standalone ZooKeeper that allows short
// session timeouts. MirrorMaker runs MirrorMaker 2 for comparison with Causeway.
//
// The package also provides a topic comparison (Compare), a generator of numbered records (Load) and a TCP proxy
// (Proxy). They use franz-go and none of Causeway's replication code, so that a bug in that code cannot affect the
// check. A Site produces, reads and commits as the applications of a real or in-memory cluster would.
//
// Each process uses one goroutine and each proxied connection uses four. Close waits for them to exit.
//
// Only tests, benchmarks and the programs under test/ import this package.
package kafkatest
