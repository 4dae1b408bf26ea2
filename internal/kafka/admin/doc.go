// Package admin is the admin client. It creates topics and partitions, and reads and changes configs and ACLs.
//
// [Client] is built on sarama. Its connections come from a cluster.Dialer, so it uses the same TLS and SASL code as the
// data path. The data path never gets partition leaders from this client, because two metadata caches could disagree.
//
// Concurrency: Client runs each sarama call in its own goroutine, because sarama does not support contexts. Close waits
// for these goroutines.
//
// This package must not import the data path, the coordination adapters or any higher layer.
package admin
