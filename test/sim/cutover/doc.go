// Package cutover tests promote, failover and failback with scripted scenarios, through the REST API and the command line.
// Unlike package lifecycle, it asserts the exact blockers, warnings and states that an operator sees.
//
// Most scenarios run on the simulated clock, with the clusters and processes of package testbed. The same helpers also
// run the real programs in real time (see platform), for the scenarios that need ZooKeeper or real brokers.
// Only `make test-long` runs the scenarios on real brokers.
package cutover
