// Package worker wires a worker together: the data path and its membership in a cluster. New and Worker.Run work with
// every coordination backend. Run is the program causeway-worker, which uses the ZooKeeper backend.
package worker
