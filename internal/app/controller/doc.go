// Package controller wires a controller together: leader election, Kafka clients and the view of the workers. New works
// with every coordination backend. Run is the program causeway-controller, which uses the ZooKeeper backend.
package controller
