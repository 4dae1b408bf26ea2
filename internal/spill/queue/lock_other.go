//go:build !unix || solaris || aix

package queue

import (
	"os"
	"path/filepath"
)

// lockDir only creates the lock file. On these platforms it does not exclude other processes.
func lockDir(dir string) (*os.File, error) {
	return os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
}

func unlockDir(f *os.File) error { return f.Close() }
