// Package kafkad runs Kafka servers and other programs as child processes, for tests.
//
// Each child process runs in its own process group, and signals are sent to that group. On Linux, the kernel kills the
// child if this process dies first. Kill and Stop return after the child has exited.
//
// Concurrency: each child has one goroutine, which exits with the child. The caller supplies the paths of the Java and
// Kafka installations.
package kafkad
