// Package cluster holds the connection settings of a Kafka cluster, and opens connections with them.
//
// Config contains the addresses, the proxy, and the TLS and SASL settings. It is read from the YAML configuration file,
// or by package javaprops from a Java client's properties file. Packages wire and admin both connect with Config.Dial
// and authenticate with Login, so they share their tokens and explain a failed connection in the same words.
// Config.RegistryClient connects to the cluster's schema registry through the same proxy, with separate credentials.
//
// Guarantees:
//   - Validate reports all errors at once. Each error names the key, the value, the reason and the fix.
//   - Secrets never appear in errors, logs, YAML or JSON.
//   - With a proxy, Dial neither resolves nor connects to a broker's address itself. The environment never selects a proxy.
//   - Certificate, password and token files are read again for new connections, so rotation needs no restart.
//
// This package must not import the Kafka clients, the data path, the coordination adapters or any higher layer.
package cluster
