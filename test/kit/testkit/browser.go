package testkit

import (
	"os"
	"os/exec"
	"testing"
)

// Browser returns the path of Chromium. If the browser tools are missing, it skips the test.
// Call it only from a suite, such as test/real/ui.
func Browser(t testing.TB) string {
	t.Helper()
	NotShort(t)
	path, err := exec.LookPath("chromium")
	if err == nil {
		_, err = exec.LookPath("node")
	}
	if err == nil {
		_, err = os.Stat("../../../internal/api/ui/node_modules/playwright-core/package.json")
	}
	if err != nil {
		t.Skipf("needs Chromium, Node, and npm ci in internal/api/ui: %v", err)
	}
	return path
}
