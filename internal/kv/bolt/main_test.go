package bolt

import (
	"fmt"
	"os"
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// childVariable is the environment variable that makes the test binary run as a child process. Its value selects the
// scenario: the child is killed, is paused, or runs out of disk space.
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
