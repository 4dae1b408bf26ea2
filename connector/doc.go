// Package connector runs the partitions of one route on one worker. It builds the fetcher, the mirror loops and the
// producer, and joins them with one lane for each partition.
//
// A partition starts from its checkpoint, and its target exists before anything is sent. Run returns after every
// partition has been drained and committed. An error of a cluster or a topic, or an unavailable store, never ends Run:
// it is retried and shown in Status. A store that has failed ends Run.
//
// Online and Offline assign partitions. They wait for the store and for batches in flight, but never for an
// unreachable Kafka cluster. Configure, Retry and Reset carry out an operator's commands.
//
// The decisions are made in the subpackages:
//
//   - recovery: where a partition resumes
//   - topics: creating, growing and watching target topics
//   - loopcheck: whether a topic must wait for loop detection
//   - targetloss: whether the target still has the records that it acknowledged
//   - translate: which target offset corresponds to a source offset
//
// Run owns all goroutines. The package must not import coordination, statemodel, controller or api.
package connector
