package simulation

import (
	"fmt"
	"slices"
	"strings"
)

// verifiedGo is the version of Go whose runtime has been compared with patchRuntime.
const verifiedGo = "go1.27"

const howToVerify = `The simulated clock changes a private table of the Go runtime, and is verified only for ` + verifiedGo + `.
To run the tests now, set GOTOOLCHAIN=` + verifiedGo + `.0. To support another version:
 1. If testing/synctest now treats a wait for a mutex as durably blocking, delete test/kit/simulation/runtime*.go and the
    build tag simulatedclock.
 2. Otherwise read $(go env GOROOT)/src/runtime/runtime2.go. waitReasonStrings must be an array of strings, and
    isIdleInSynctest an array of bools with the same index. runtime/synctest.go must use the latter.
 3. Change verifiedGo in test/kit/simulation/runtime.go, and run go test ./test/kit/simulation`

// checkGoVersion accepts the result of runtime.Version for each release of verifiedGo.
func checkGoVersion(version string) error {
	if !strings.HasPrefix(version, verifiedGo+".") {
		return fmt.Errorf("unverified Go version %s\n%s", version, howToVerify)
	}
	return nil
}

// patchRuntime makes testing/synctest treat a goroutine that waits for a mutex as idle. It takes two tables of the
// runtime, whose index is the reason for which a goroutine waits. It changes nothing unless they are as expected.
//
// The clock of a bubble advances only when all its goroutines are idle. sarama holds Broker.lock while it connects and
// while it waits for a response, and so does statelog.Log with its mutex syncing. If a second goroutine waited for such
// a mutex, the clock would stop, and neither a delayed response nor a timeout would ever arrive. Neither sarama
// nor the runtime has an API to change that.
func patchRuntime(reasons []string, idle []bool) error {
	mutexWaits := []string{"sync.Mutex.Lock", "sync.RWMutex.RLock", "sync.RWMutex.Lock"}
	idleWaits := []string{"sleep", "sync.Cond.Wait"} // they show that the two tables have the same index
	for _, reason := range slices.Concat(mutexWaits, idleWaits) {
		i := slices.Index(reasons, reason)
		if i < 0 || idle[i] != slices.Contains(idleWaits, reason) {
			return fmt.Errorf("the runtime's wait reason %q is missing or has changed\n%s", reason, howToVerify)
		}
	}

	for _, reason := range mutexWaits {
		idle[slices.Index(reasons, reason)] = true
	}
	return nil
}
