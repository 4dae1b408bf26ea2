// Package sample has a test for each outcome that the suite must report.
package sample

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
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

func TestHasABug(t *testing.T) {
	harness.Start(t, "echo", "echo", "last words").AwaitExit()
	panic("in the test's goroutine")
}

func TestHasALongMessage(t *testing.T) { t.Fatal("the reason" + strings.Repeat("\na detail", 100)) }

// The child of the shell keeps the output open for as long as the test reads it.
func TestRunsAScriptThatHangs(t *testing.T) {
	script := "(while echo waiting; do sleep 1; done); true"
	harness.Command{Line: []string{"sh", "-c", script}, Timeout: time.Second}.Run(t)
}
