// Package chaos runs complete Causeway clusters under random, overlapping faults that are derived from a seed. It
// kills, terminates and pauses processes, cuts and delays links, restarts brokers and ZooKeeper, makes whole Kafka
// clusters unreachable, fills disks, moves partition leaders, deletes records and recreates topics. The package
// contains only tests. `make chaos` runs it for ten minutes.
//
// There is one runner (chaos_test.go). Its schedule (schedule_test.go) is deterministic: the same seed produces the same
// actions. The runner applies them to one system for each backend.
//
// environment_test.go has controllers and workers on ZooKeeper. Its final check (verify_test.go) uses none of Causeway's
// own code. It requires that every source record is on the target once and in order, except for records that events
// report as skipped. `make chaos CHAOS_OFFSETS=1` sets route.preserve_offsets, and also checks the offsets
// (offsets_test.go).
//
// kafka_backend_test.go has three processes of `causeway run` that carry four routes. Select it with `make chaos
// CHAOS_BACKEND=kafka`. brokers_test.go stops the brokers that hold their state, and verdict_test.go compares their good
// verdicts with the clusters while the faults last.
package chaos
