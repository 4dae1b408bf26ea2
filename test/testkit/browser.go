package testkit

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// Browser returns the path of Chromium. If the browser tools are missing, it skips the test, or fails it when
// CAUSEWAY_REQUIRE_BROWSER=1. Call it only from packages directly under test/.
func Browser(t testing.TB) string {
	t.Helper()
	if testing.Short() {
		t.Skip("no browser is started in short mode")
	}
	path, err := exec.LookPath("chromium")
	if err == nil {
		_, err = exec.LookPath("node")
	}
	if err == nil {
		_, err = os.Stat("../../internal/api/ui/node_modules/playwright-core/package.json")
	}
	if err == nil {
		return path
	}
	if os.Getenv("CAUSEWAY_REQUIRE_BROWSER") == "1" {
		t.Fatalf("a browser is required (CAUSEWAY_REQUIRE_BROWSER=1); install Chromium and Node, and run npm ci in internal/api/ui: %v", err)
	}
	fmt.Fprintf(os.Stderr, "!!! SKIPPING %s, WHICH NEEDS CHROMIUM, NODE AND npm ci IN internal/api/ui: %v\n", t.Name(), err)
	t.Skipf("no browser: %v", err)
	return ""
}
