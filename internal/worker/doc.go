// Package worker is the worker of one route. It builds the data path from the configuration, executes the controller's
// transitions and commands, and adds its own conditions to those of the data path (see package status). It also
// monitors the client certificates, the topic mapping file and the free disk space.
//
// Mirror, Participate and Monitor own all goroutines. The caller decides in which order they start and stop. The package
// does not know which backend it runs on, and does not decide which partitions run.
package worker
