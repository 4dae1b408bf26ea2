//go:build simulatedclock

package lifecycle

import (
	"slices"
	_ "unsafe" // for go:linkname
)

// The runtime's tables are longer. The wait reasons of mutexes are among the first 32.

//go:linkname waitReasonStrings runtime.waitReasonStrings
var waitReasonStrings [32]string

//go:linkname isIdleInSynctest runtime.isIdleInSynctest
var isIdleInSynctest [32]bool

// The clock of a synctest bubble normally stands still while a goroutine waits for a mutex. The simulation would then
// stop at the first hanging link, because sarama holds a mutex while it waits for a response. The runtime has no API to
// change that, and the linker accepts this file only with -checklinkname=0.
func init() { //nolint:gochecknoinits // the build tag selects it
	for _, reason := range []string{"sync.Mutex.Lock", "sync.RWMutex.RLock", "sync.RWMutex.Lock"} {
		isIdleInSynctest[slices.Index(waitReasonStrings[:], reason)] = true
	}
	simulatedClock = true
}
