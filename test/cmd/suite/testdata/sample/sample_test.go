// Package sample has a test for each outcome that the suite must report.
package sample

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/harness"
	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestPasses(*testing.T) {}

func TestBelongsToAnotherTier(t *testing.T) { testkit.NotShort(t) }

func TestLacksATool(t *testing.T) { t.Skip("promtool is not installed") }

func TestLacksPrivileges(t *testing.T) {
	t.Skip(testkit.NeedsPrivileges + "this package is not on the list")
}

func TestFailsInASubtest(t *testing.T) {
	harness.Start(t, "counter", "seq", "100").AwaitExit()
	t.Run("inner", func(t *testing.T) { require.Equal(t, 1, 2) })
}

func TestPanics(*testing.T) {
	go panic("in another goroutine")
	select {}
}
