// Package failover promotes mirrored topics, fails over and fails back.
package failover
