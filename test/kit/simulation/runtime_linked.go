//go:build simulatedclock

package simulation

import _ "unsafe" // for go:linkname

// The linker accepts these references only with -checklinkname=0, so they need a build tag. The runtime's tables are
// longer, but the wait reasons of mutexes are among the first 32.

//go:linkname waitReasonStrings runtime.waitReasonStrings
var waitReasonStrings [32]string //nolint:gochecknoglobals // it belongs to the runtime

//go:linkname isIdleInSynctest runtime.isIdleInSynctest
var isIdleInSynctest [32]bool //nolint:gochecknoglobals // it belongs to the runtime

func runtimeTables() (reasons []string, idle []bool) {
	return waitReasonStrings[:], isIdleInSynctest[:]
}
