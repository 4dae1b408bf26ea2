// Package monitor observes a route in every process that has a controller, whether or not that process is the leader.
//
//   - [Collector] collects the facts from which package status derives the verdict. On the leader, the facts are the
//     assignment, the reports of the workers and the results of the leader's jobs. In other processes, they cover only
//     the worker of that process.
//   - [LeaderWatch] finds out whether the route has a leader.
//   - [Progress] measures the recovery points, and commits to the progress group.
//   - [CatchUp] waits until the target has the records of the source.
//
// The package makes no verdict itself, and collecting the facts does no I/O.
package monitor
