// Package agreement compares the configuration of a process with the other processes and with the stored state.
//
// Each process reads its own file, so the files differ during a rolling restart, or by mistake. There are three checks:
//
//   - The leader publishes the Fingerprints of a route. A worker does not copy a topic for which Disagreement names a
//     key. For example, a worker with an old file would otherwise bypass a new filter.
//   - RouteCheck describes the route that the stored checkpoints must belong to.
//   - CheckDeployment detects a second deployment that uses the state of the first one.
//
// Fingerprints are digests, and never cover a secret. The package does no network I/O and starts no goroutines.
package agreement
