// Package connector runs the partitions of one route on one worker. It builds the fetcher, the streams and the
// producer, and connects them with one lane (an in-memory send queue) for each partition.
//
// A partition starts from its checkpoint, and its target topic exists before anything is sent. Run returns after every
// partition has been drained and committed. A cluster error, a topic error or an unavailable checkpoint store never
// ends Run: the operation is retried, and the error is shown in the status. A permanent failure of the store ends Run.
//
// [Assignment] assigns and unassigns partitions. It waits for the store and for batches in flight, but never for an
// unreachable Kafka cluster. [Commands] carries out an operator's commands. [Status], [Translator] and [Waiter] serve
// queries. DESIGN.md lists the other components.
//
// The decisions are made in the subpackages:
//
//   - recovery: where a partition resumes, and whether the target still has the records that it acknowledged
//   - topics: creating, growing and watching target topics
//   - padding: advancing an empty target partition to the source offset at which copying starts
//
// Run owns all goroutines. The package must not import coordination, statemodel, controller or api.
package connector
