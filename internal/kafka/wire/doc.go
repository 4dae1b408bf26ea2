// Package wire is the Kafka client of the data path. It sends and receives record batches without copying them.
//
// A [Conn] is a pipelined connection to one broker. Requests are sent, and complete, in the order of the calls. The
// first failure closes the connection and fails all in-flight requests. A Conn never retries, because only the caller
// knows whether a request is safe to send twice.
//
// A [Client] discovers the brokers of one cluster and keeps one shared control connection to each. It uses them for
// metadata, offsets, leader epochs and producer IDs.
//
// Each Conn has one reader goroutine, and Close waits for it. A Client has no other long-running goroutines.
//
// This package must not import higher layers. Of the other packages that access Kafka, it may import only cluster,
// which defines the configuration.
package wire
