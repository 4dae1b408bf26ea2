// Package javaclient runs Kafka's own Java consumer and producer for tests. It compiles a small Java program against
// the jars of a Kafka release. One JVM serves any number of calls, each with a new consumer or producer.
package javaclient
