// Package simulation runs Causeway inside a test's process, on a network in memory and on a simulated clock. Timeouts then
// take no time, and the speed of the machine does not change the outcome of a test.
// To test one package against in-memory clusters, use package kfaketest instead, which needs no build flags.
//
// Test runs a function on the simulated clock. A Network connects named hosts, and can hold or refuse the bytes between
// them. A Host runs commands of `causeway` to their end, or starts them as a Process (see program.Host). The network and
// the hosts also work in real time.
//
// Package testbed builds a whole deployment from these parts.
//
// Code on the simulated clock must not use sockets or child processes, because the clock stops while a goroutine
// waits for the operating system. Files are fine. Package harness runs the real programs in real time.
//
// franz-go must not decompress zstd on the simulated clock, whether in a client, in kfake or in `causeway verify`. It closes
// its decoder in a finalizer, which later crashes the process with "close of synctest channel from outside bubble".
//
// # Build flags
//
// The simulated clock changes a private table of the Go runtime (see patchRuntime). That needs
//
//	go test -tags=simulatedclock -ldflags=-checklinkname=0
//
// Without these flags, Main builds the tests a second time. That build keeps only -race, -cover and GOFLAGS.
// So pass the two flags yourself to save time, and with -coverpkg, -overlay or a debugger. `go test -short` skips the
// simulations, so it needs neither the flags nor the second build.
package simulation
