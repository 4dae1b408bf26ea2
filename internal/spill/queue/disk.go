package queue

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/causeway-mirror/causeway/internal/slab"
)

// disk is the state that the queues of a Store share: the size limit, write buffers, the set-aside directory, and two
// system calls that tests replace to inject errors.
type disk struct {
	space   *slab.Budget
	aside   string
	scratch sync.Pool // *[]byte buffers in which frames are assembled
	writeAt func(f *os.File, b []byte, at int64) (int, error)
	sync    func(f *os.File) error
}

func newDisk(dir string, space *slab.Budget) *disk {
	return &disk{
		space:   space,
		aside:   filepath.Join(dir, asideDir),
		scratch: sync.Pool{New: func() any { return new([]byte) }},
		writeAt: (*os.File).WriteAt,
		sync:    (*os.File).Sync,
	}
}

// asideDir is the directory for files that are unusable but are kept for inspection. Its name does not end with a
// number, so it cannot collide with the name of a partition's directory.
const asideDir = "set-aside"

// free returns the space of deleted data. The data was not counted if an operator has copied its file into the directory
// after Open.
func (d *disk) free(n int64) { d.space.Return(min(n, d.space.Used())) }

// moveAside moves a segment or a partition's directory to the set-aside directory. The moved data still counts towards
// MaxBytes.
func (d *disk) moveAside(path string) error {
	to, err := d.asidePath(path)
	if err != nil {
		return err
	}
	if err := os.Rename(path, to); err != nil {
		return err
	}
	// The rename has changed both directories, so each is synced even if the other fails.
	return errors.Join(d.syncPath(filepath.Dir(path)), d.syncPath(d.aside))
}

// copyAside saves a copy of a segment before it is truncated.
func (d *disk) copyAside(path string) error {
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer from.Close()
	name, err := d.asidePath(path)
	if err != nil {
		return err
	}
	to, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	n, err := io.Copy(to, from)
	d.space.Force(n)
	// Every step runs after an error too: the file must be closed, and a partial copy is better than none.
	return errors.Join(err, d.sync(to), to.Close(), d.syncPath(d.aside))
}

// asidePath returns an unused path in the set-aside directory: <partition>.<n>, or <partition>.<n>.<segment> for a
// segment.
func (d *disk) asidePath(path string) (string, error) {
	if err := os.MkdirAll(d.aside, 0o700); err != nil {
		return "", err
	}
	partition := filepath.Base(path)
	ending := ""
	if filepath.Ext(path) == suffix {
		partition = filepath.Base(filepath.Dir(path))
		ending = "." + filepath.Base(path)
	}
	for n := 1; ; n++ {
		name := filepath.Join(d.aside, fmt.Sprintf("%s.%d%s", partition, n, ending))
		if _, err := os.Lstat(name); errors.Is(err, os.ErrNotExist) {
			return name, nil
		} else if err != nil {
			return "", err
		}
	}
}

// syncPath calls fsync on a file or a directory.
func (d *disk) syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	// The file is closed even if the sync fails.
	return errors.Join(d.sync(f), f.Close())
}

// full returns the error for a write that exceeds the size limit.
func (d *disk) full() error {
	if routes := d.space.Limit().Budgets(); routes > 1 {
		return fmt.Errorf("%w: the route has used its share of the max_bytes limit, which %d routes share", ErrFull, routes)
	}
	return fmt.Errorf("%w: the max_bytes limit was reached", ErrFull)
}
