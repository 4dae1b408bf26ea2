// Package cluster holds the connection settings of a Kafka cluster and provides an admin client.
//
// Config contains the addresses and the TLS and SASL settings. It is read from the YAML configuration file or from a
// Java client's properties file. Both Kafka clients use it: package wire for the data path, and Admin, which is built
// on sarama. Admin creates topics and partitions, and reads and changes configs and ACLs. The data path
// never gets partition leaders from Admin, because two metadata caches could disagree.
//
// Guarantees:
//   - Validate and FromProperties report all errors at once. Each error names the key, the value, the reason and the
//     fix.
//   - An unsupported security setting is rejected, not ignored.
//   - Secrets never appear in errors, logs, YAML or JSON.
//   - Certificate, password and token files are read again for new connections, so rotation needs no restart.
//
// Concurrency: Admin runs each sarama call in its own goroutine, because sarama does not support contexts. Close waits
// for these goroutines.
//
// This package must not import the data path, the coordination adapters or any higher layer.
package cluster
