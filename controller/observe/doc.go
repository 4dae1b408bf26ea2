// Package observe reads the workers, the checkpoints and both clusters into the observations that checks decide on.
//
// An Observation is never changed after the Observer has returned it. Its methods With… and Without return copies.
package observe
