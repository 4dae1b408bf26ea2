package bolt

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bberrors "go.etcd.io/bbolt/errors"

	"github.com/causeway-mirror/causeway/offsets"
)

// LockTimeout is how long Open waits for another process to release the directory. It is long enough for a previous
// process that is shutting down.
const LockTimeout = 2 * time.Second

// ErrLocked means that another process holds the lock on the directory.
var ErrLocked = errors.New("another process is using this directory")

// Open opens the store in a directory. If necessary, it creates the directory (mode 0700) and the file (mode 0600). It
// waits up to LockTimeout for another process to release the file, and then verifies all stored data. Every error is an
// *offsets.StorageError.
func Open(dir string) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil { //nolint:gosec // the operator configures the directory
		return nil, &offsets.StorageError{Op: "create directory", Path: dir, Err: err}
	}
	s := &Store{path: filepath.Join(dir, FileName)}
	var file *os.File
	err := guard(func() (err error) {
		s.db, err = bbolt.Open(s.path, 0o600, &bbolt.Options{
			Timeout: LockTimeout,
			OpenFile: func(name string, flag int, mode os.FileMode) (f *os.File, err error) {
				f, err = os.OpenFile(name, flag, mode)
				if file == nil {
					file = f
				}
				return f, err
			},
		})
		if err != nil {
			return err
		}
		return s.prepare(dir, file)
	})
	switch {
	case err == nil:
		return s, nil
	case errors.Is(err, bberrors.ErrTimeout):
		return nil, &offsets.StorageError{Op: "open state", Path: dir, Err: ErrLocked}
	case s.db != nil:
		_ = s.db.Close()
	case file != nil: // bbolt panicked; unlock explicitly, because its memory map would keep the lock after Close
		_ = syscall.Flock(int(file.Fd()), syscall.LOCK_UN)
		_ = file.Close()
	}
	return nil, &offsets.StorageError{Op: "open state", Path: s.path, Err: classifyOpenError(err)}
}

// classifyOpenError wraps an error in ErrCorrupt unless it comes from the operating system or from this package. All
// other errors are bbolt's reports of invalid file content.
func classifyOpenError(err error) error {
	var errno syscall.Errno
	var version *offsets.VersionError
	if errors.As(err, &errno) || errors.As(err, &version) || errors.Is(err, offsets.ErrCorrupt) {
		return err
	}
	return fmt.Errorf("%w: %w", offsets.ErrCorrupt, err)
}

// prepare initializes a new file durably, or verifies an existing one.
func (s *Store) prepare(dir string, file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if err := s.db.View(func(tx *bbolt.Tx) error {
		if tx.Size() > info.Size() {
			return fmt.Errorf("%w: the file is truncated: it has %d of %d bytes", offsets.ErrCorrupt, info.Size(), tx.Size())
		}
		return nil
	}); err != nil {
		return err
	}
	if err := s.db.Update(createLayout); err != nil {
		return err
	}
	if err := syncDir(dir); err != nil {
		return err
	}
	return s.db.View(checkAll)
}

// syncDir makes the file's directory entry durable. bbolt syncs only the file's content.
func syncDir(dir string) error {
	f, err := os.Open(dir) //nolint:gosec // the operator configures the directory
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Close closes the file and releases its lock.
func (s *Store) Close() error {
	if err := s.db.Close(); err != nil {
		return &offsets.StorageError{Op: "close state", Path: s.path, Err: err}
	}
	return nil
}

func (s *Store) view(ctx context.Context, op string, read func(*bbolt.Tx) error) error {
	return s.run(ctx, op, func() error { return s.db.View(read) })
}

func (s *Store) update(ctx context.Context, op string, write func(*bbolt.Tx) error) error {
	return s.run(ctx, op, func() error { return s.db.Update(write) })
}

// run runs a transaction and wraps every error in a StorageError, except for conflicts and context errors.
func (s *Store) run(ctx context.Context, op string, transact func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	err := guard(transact)
	if err == nil || errors.Is(err, offsets.ErrConflict) {
		return err
	}
	return &offsets.StorageError{Op: op, Path: s.path, Err: err}
}

// guard converts the panics and memory faults that a corrupt file causes in bbolt into ErrCorrupt.
func guard(transact func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("%w: %v", offsets.ErrCorrupt, reason)
		}
	}()
	return transact()
}
