// Package upgrade tests that the current programs resume from the state that an older release wrote.
//
// The tests build the old programs from the Git history and cache them next to the Kafka jars. They are skipped if the
// clone does not contain the old commit.
package upgrade
