// Package worker wires a worker process together: the data path, its membership in the cluster and its API.
package worker
