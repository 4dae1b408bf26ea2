// Package errclass sorts the errors of the Kafka clients into a few classes, such as Unreachable and Authorization.
//
// sarama and franz-go report the same Kafka error code with different types. [Of] understands both, and also network,
// TLS and SASL errors. A caller can therefore decide whether to retry without knowing which client sent the request.
// [Rejected] is the only place that decides whether a failure proves that the cluster is alive.
//
// The package does no I/O. It must not import the clients, because they import it.
package errclass
