package kafkatest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// dirPrefix starts the name of a cluster's directory. The ID of the creating process follows it.
const dirPrefix = "causeway-kafka-"

// newClusterDir creates a directory for a cluster. It first removes directories left by test binaries that were killed
// before they could clean up.
func newClusterDir() (string, error) {
	left, err := filepath.Glob(filepath.Join(os.TempDir(), dirPrefix+"*"))
	if err != nil {
		return "", fmt.Errorf("look for old cluster directories: %w", err)
	}
	for _, dir := range left {
		var pid int
		if _, err := fmt.Sscanf(filepath.Base(dir), dirPrefix+"%d-", &pid); err == nil && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
			_ = os.RemoveAll(dir) // ignore errors: the directory may belong to another user
		}
	}
	dir, err := os.MkdirTemp("", fmt.Sprintf("%s%d-", dirPrefix, os.Getpid()))
	if err != nil {
		return "", fmt.Errorf("create cluster directory: %w", err)
	}
	return dir, nil
}
