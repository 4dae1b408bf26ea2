//go:build unix && !solaris && !aix

package queue

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

// lockDir locks a directory against other processes, until the file is closed or this process exits.
func lockDir(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		if errors.Is(err, syscall.EWOULDBLOCK) {
			err = errInUse
		}
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// unlockDir releases the lock explicitly. Closing is not enough, because a child process that is just starting has a
// copy of the file descriptor.
func unlockDir(f *os.File) error {
	// The file is closed even if the unlock fails.
	return errors.Join(syscall.Flock(int(f.Fd()), syscall.LOCK_UN), f.Close())
}
