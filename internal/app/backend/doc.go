// Package backend connects a process to the Kafka coordination backend and its checkpoint store. The programs
// `causeway run`, causeway-worker and causeway-controller all use it.
package backend
