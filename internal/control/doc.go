// Package control defines an operator's requests for topics and partitions: settings, which persist, and commands,
// which are executed once. It also defines their stored format in ZooKeeper and in the state directory, and the errors
// of the control plane.
//
// Every value that the package writes can be read back. A parse error names the key, the value and the reason.
//
// The package does no I/O and starts no goroutines. The controller, the worker and the API all depend on it, so it
// imports only route and the standard library.
package control
