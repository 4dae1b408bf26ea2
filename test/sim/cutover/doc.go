// Package cutover tests promote, failover and failback with scripted scenarios, through the REST API and the command line.
// Unlike package lifecycle, it asserts the exact blockers, warnings and states that an operator sees.
//
// Most scenarios run on the clock and the network of package simulation, with embedded clusters. The same helpers also
// run the real programs in real time (see platform), for the scenarios that need ZooKeeper or real brokers.
// `make test-integration` runs both kinds. On real brokers, it loses one site after a promote and a failback, and does not restore that
// site. `make test-long` runs all scenarios of siteLosses on real brokers instead.
package cutover
