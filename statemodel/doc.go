// Package statemodel tracks the states of the partitions on a worker: OFFLINE, ONLINE, DROPPED and ERROR. The cluster
// participant calls a [Model], which starts and stops partitions through [Partitions]. The transitions of one partition
// run one at a time. Those of different partitions run concurrently.
//
// # Guarantees
//
//   - Transitions are idempotent, so a caller can repeat one whose result was lost.
//   - The transition to ONLINE waits for the checkpoint store but never for Kafka, so a Kafka outage does not put a
//     partition in ERROR.
//   - The transition to OFFLINE returns when the partition has been drained and committed, or when the drain has timed
//     out.
//   - DROPPED removes a partition from this worker. Its checkpoint is kept, so mirroring can resume later.
//   - ERROR results only from a violated invariant. The transition to OFFLINE clears it and stops the partition. The
//     caller issues that transition automatically, with backoff.
//   - When all partitions are stopped together, a partition that cannot be drained delays the others only briefly. See
//     [Model.Reset].
//   - A worker suspends mirroring while its coordinator is not responding. It resumes only after the caller has
//     verified that the partitions are still assigned to the worker.
//
// The goroutines of Reset exit before it returns. The package must not import helix, connector or any Kafka package;
// the command wires them together.
package statemodel
