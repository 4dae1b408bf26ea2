package bolt

import (
	"fmt"
	"os"
	"testing"

	"github.com/causeway-mirror/causeway/internal/testkit"
)

// childVariable makes the test binary run as a child process that is killed, paused or runs out of disk space. Its
// value selects the mode.
const childVariable = "CAUSEWAY_BOLT_TEST_CHILD"

func TestMain(m *testing.M) {
	mode := os.Getenv(childVariable)
	if mode == "" {
		testkit.Main(m)
		return
	}
	if err := child(mode, os.Getenv("CAUSEWAY_BOLT_TEST_DIR")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
