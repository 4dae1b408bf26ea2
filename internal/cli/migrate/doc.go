// Package migrate implements `causeway state migrate`, which copies the state of a stopped mirror to another backend.
// It opens the backends and pairs their routes. Package state exports and imports each route.
//
// The command is the leader of both sides while it copies, so that no controller can run. On the old side, it
// only converts an older format, and adds the new location to the route records. It only adds entries to the new side, so
// it can be repeated after a crash.
package migrate
