package simulation

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { Main(m) }

func TestClockAdvancesWhileAGoroutineWaitsForAMutex(t *testing.T) {
	SkipInUnitTier(t) // before a watchdog starts
	var mutex sync.Mutex
	var shared sync.RWMutex
	cases := map[string]struct{ held, wanted sync.Locker }{
		"Mutex.Lock":    {&mutex, &mutex},
		"RWMutex.RLock": {&shared, shared.RLocker()},
		"RWMutex.Lock":  {shared.RLocker(), &shared},
	}
	for name, c := range cases {
		// Nothing inside a bubble can end it while its clock does not advance.
		watchdog := time.AfterFunc(testkit.Timeout, func() {
			panic("the simulated clock does not advance during " + name + ": see test/kit/simulation/runtime.go")
		})
		Test(t, func(t *testing.T) {
			start := time.Now()
			c.held.Lock()
			time.AfterFunc(time.Minute, c.held.Unlock)
			c.wanted.Lock()
			defer c.wanted.Unlock()
			require.Equal(t, time.Minute, time.Since(start))
		})
		watchdog.Stop()
	}
}

func TestUnverifiedRuntimeIsRefused(t *testing.T) {
	for _, version := range []string{"go1.26.4", "go1.28rc1", "go1.270.0", "devel go1.28-0123abc"} {
		require.ErrorContains(t, checkGoVersion(version), howToVerify, version)
	}

	reasons := []string{"sleep", "sync.Cond.Wait", "sync.Mutex.Lock", "sync.RWMutex.RLock", "sync.RWMutex.Lock"}
	idle := []bool{true, true, false, false, false}
	require.ErrorContains(t, patchRuntime(reasons[:4], idle), howToVerify, "a reason is missing")
	require.ErrorContains(t, patchRuntime(reasons, make([]bool, 5)), howToVerify, "the tables do not match")
	require.Equal(t, []bool{true, true, false, false, false}, idle)
}
