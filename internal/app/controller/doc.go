// Package controller assembles a controller from its parts: leader election, Kafka clients and the polling of workers.
// New works with every coordination backend. Run implements the program causeway-controller, which uses the ZooKeeper
// backend.
package controller
