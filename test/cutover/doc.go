// Package cutover tests promote, failover and failback through the REST API of the real programs. The clusters are
// in-memory ones, so a test can lose a whole site without starting a broker.
package cutover
