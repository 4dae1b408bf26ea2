package testkit

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// Browser skips where there is no browser, or fails if there must be one. It gives the browser's path. For packages right below test/.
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
		t.Fatalf("a browser is required (CAUSEWAY_REQUIRE_BROWSER=1; Chromium, Node and, below ui, npm ci): %v", err)
	}
	fmt.Fprintf(os.Stderr, "!!! SKIPPING %s, WHICH NEEDS CHROMIUM, NODE AND npm ci BELOW ui: %v\n", t.Name(), err)
	t.Skipf("no browser: %v", err)
	return ""
}
