// Package worker assembles a worker from its parts: the data path and the membership in a cluster. New and Worker.Run
// work with every coordination backend. Run implements the program causeway-worker, which uses the ZooKeeper backend.
package worker
