// Package applications moves real applications between two real Kafka clusters, with the files and commands of
// docs/guides/applications.md. The applications use Kafka Streams, Kafka Connect and the Parallel Consumer library. The tests
// judge the data with franz-go and none of Causeway's code.
//
// All tests share two brokers, and one JVM that runs the applications (java/Applications.java). Each test has its own
// topics, groups and Causeway process. Only that process reaches the source through a proxy, so a test can cut it off.
//
// The Parallel Consumer (java/ParallelReader.java) and the Flink job (java/FlinkJob.java) have their own JVMs. Only
// `make test-long` runs the Flink job, and downloads its libraries.
package applications
