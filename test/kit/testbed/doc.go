// Package testbed is the simulated deployment of the scripted suites: test/sim/cutover, test/sim/operations and
// test/sim/journeys. It starts embedded Kafka clusters and Causeway's programs on one network of package simulation, runs the
// operator's commands, and stops everything when the test ends. Use it only within simulation.Test.
//
// A suite adds its own configuration files and assertions. The lifecycle test does not use this package, so that its oracle
// shares no mistake with the scripted tests.
package testbed
