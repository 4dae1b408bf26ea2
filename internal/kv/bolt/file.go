package bolt

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"syscall"
	"time"

	"go.etcd.io/bbolt"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kv"
)

// FileName is the name of the database file in the state directory.
const FileName = "causeway.db"

const (
	// LockTimeout is how long Open waits for another process to release the directory. It is long enough for a previous
	// process that is exiting.
	LockTimeout       = 2 * time.Second
	lockRetryInterval = 20 * time.Millisecond
)

// ErrLocked means that another process holds the lock on the directory.
var ErrLocked = errors.New("another process is using this directory")

// The file has one bucket. Each value is preceded by a checksum and its revision.
const (
	bucketName = "state"
	summaryKey = "#summary" // the keys of a kv.Store cannot contain "#"
	headerSize = crc32.Size + 8
)

// summary is the value of summaryKey, which every transaction writes.
type summary struct {
	Version int `json:"v"`
	// Keys is the number of all other keys. Without it, a damaged page could lose checkpoints unnoticed, and their
	// partitions would be treated as new.
	Keys int `json:"keys"`
}

// file is the open database file. It is not safe for concurrent use.
type file struct {
	path     string
	lock     *os.File // the directory
	db       *bbolt.DB
	keys     int
	revision int64 // of the latest write
}

// Exists reports whether a directory may hold a store. Commands that only read call it first, because Open would create
// the store.
func Exists(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, FileName))
	return !errors.Is(err, os.ErrNotExist)
}

// openFile locks a directory, and returns its file and all entries.
func openFile(dir string) (*file, map[string]kv.Entry, error) {
	lock, err := lockDirectory(dir)
	if err != nil {
		return nil, nil, err
	}
	opened := &file{path: filepath.Join(dir, FileName), lock: lock}
	entries, err := opened.createAndLoad()
	if err == nil {
		return opened, entries, nil
	}
	_ = opened.close() // nothing was written
	// All other errors are reports of invalid content, from bbolt or from this package.
	if _, fromOS := errors.AsType[syscall.Errno](err); !fromOS && !format.IsNewer(err) {
		return nil, nil, fmt.Errorf("%w: %s: %w", kv.ErrDamaged, opened.path, err)
	}
	return nil, nil, fmt.Errorf("open %s: %w", opened.path, err)
}

// createAndLoad reads the file, which it first creates if necessary.
func (f *file) createAndLoad() (map[string]kv.Entry, error) {
	if !Exists(filepath.Dir(f.path)) {
		if err := f.create(); err != nil {
			return nil, err
		}
	}
	return f.load()
}

// lockDirectory creates and locks a directory. bbolt locks only an existing file, so it would not keep two processes
// from creating the file at the same time. The kernel releases the lock when the process ends in any way.
func lockDirectory(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	retry := time.NewTicker(lockRetryInterval)
	defer retry.Stop()
	for deadline := time.Now().Add(LockTimeout); ; <-retry.C {
		err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		switch {
		case err == nil:
			return lock, nil
		case !errors.Is(err, syscall.EWOULDBLOCK):
			return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), lock.Close())
		case time.Now().After(deadline):
			return nil, errors.Join(ErrLocked, lock.Close())
		}
	}
}

// create writes an empty store under a temporary name and then renames it. A crash therefore never leaves an empty or
// incomplete file, and load can treat such a file as damaged.
func (f *file) create() (err error) {
	temporary := &file{path: f.path + ".new"}
	if err = os.RemoveAll(temporary.path); err != nil {
		return err
	}
	if temporary.db, err = bbolt.Open(temporary.path, 0o600, nil); err != nil {
		return err
	}
	commitErr := temporary.commit(nil)
	closeErr := temporary.db.Close() // also after a failed commit
	if err = errors.Join(commitErr, closeErr); err != nil {
		return err
	}
	if err = os.Rename(temporary.path, f.path); err != nil {
		return err
	}
	return f.lock.Sync() // bbolt syncs only the content of the file, not its directory entry
}

// load opens the file, and reads and verifies all entries.
func (f *file) load() (entries map[string]kv.Entry, err error) {
	handle, err := os.OpenFile(f.path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer func() {
		if f.db == nil { // if bbolt has panicked, its memory map would keep the lock on the file after Close
			_ = syscall.Flock(int(handle.Fd()), syscall.LOCK_UN)
			_ = handle.Close()
		}
	}()
	info, err := handle.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() == 0 { // bbolt would initialize it as a new database
		return nil, errors.New("the file is empty")
	}
	options := &bbolt.Options{
		Timeout:  LockTimeout,
		OpenFile: func(string, int, os.FileMode) (*os.File, error) { return handle, nil },
	}
	err = guard(func() (err error) {
		if f.db, err = bbolt.Open(f.path, 0o600, options); err != nil {
			return err
		}
		return f.db.View(func(tx *bbolt.Tx) (err error) {
			if tx.Size() > info.Size() {
				return fmt.Errorf("the file is truncated: it has %d of %d bytes", info.Size(), tx.Size())
			}
			entries, err = f.readAll(tx.Bucket([]byte(bucketName)))
			return err
		})
	})
	return entries, err
}

func (f *file) readAll(bucket *bbolt.Bucket) (map[string]kv.Entry, error) {
	if bucket == nil {
		return nil, errors.New("the file has no bucket " + bucketName)
	}
	var expected summary
	last, err := decodeEntry([]byte(summaryKey), bucket.Get([]byte(summaryKey)))
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(last.Value, &expected); err != nil {
		return nil, err
	}
	if err := format.CheckVersion(expected.Version); err != nil {
		return nil, err
	}
	entries := map[string]kv.Entry{}
	err = bucket.ForEach(func(key, _ []byte) (err error) {
		// The value is looked up by its key, because a damaged branch page can hide a key from a later write.
		entries[string(key)], err = decodeEntry(key, bucket.Get(key))
		return err
	})
	delete(entries, summaryKey)
	if err == nil && len(entries) != expected.Keys {
		err = fmt.Errorf("found %d keys, expected %d", len(entries), expected.Keys)
	}
	f.keys = expected.Keys
	f.revision = last.Revision
	return entries, err
}

// commit writes entries in one durable transaction. An entry without a value deletes its key.
func (f *file) commit(changes map[string]kv.Entry) error {
	return guard(func() error {
		return f.db.Update(func(tx *bbolt.Tx) error {
			bucket, err := tx.CreateBucketIfNotExists([]byte(bucketName))
			if err != nil {
				return err
			}
			// bbolt splits its pages only at the commit, so inserting many keys in random order would take O(n²) time.
			for _, name := range slices.Sorted(maps.Keys(changes)) {
				if err = f.put(bucket, []byte(name), changes[name]); err != nil {
					return err
				}
			}
			text, err := json.Marshal(summary{Version: format.Version, Keys: f.keys})
			if err != nil {
				return err
			}
			key := []byte(summaryKey)
			return bucket.Put(key, encodeEntry(key, kv.Entry{Value: text, Revision: f.revision}))
		})
	})
}

// put writes or deletes one key, and counts the keys.
func (f *file) put(b *bbolt.Bucket, key []byte, entry kv.Entry) error {
	if b.Get(key) != nil {
		f.keys--
	}
	if entry.Value == nil {
		return b.Delete(key)
	}
	f.keys++
	return b.Put(key, encodeEntry(key, entry))
}

// close closes the file and releases the directory.
func (f *file) close() (err error) {
	if f.db != nil {
		err = f.db.Close()
	}
	return errors.Join(err, f.lock.Close())
}

// checksum returns the CRC-32C of a key and the rest of its value. bbolt verifies only its meta pages, so a changed digit
// in an offset would otherwise go undetected.
func checksum(key, rest []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(key, table), table, rest)
}

func encodeEntry(key []byte, entry kv.Entry) []byte {
	stored := make([]byte, crc32.Size, headerSize+len(entry.Value))
	stored = append(binary.BigEndian.AppendUint64(stored, uint64(entry.Revision)), entry.Value...)
	binary.BigEndian.PutUint32(stored, checksum(key, stored[crc32.Size:]))
	return stored
}

// decodeEntry verifies a stored value, and copies it out of the database's memory map.
func decodeEntry(key, stored []byte) (kv.Entry, error) {
	if len(stored) <= headerSize || binary.BigEndian.Uint32(stored) != checksum(key, stored[crc32.Size:]) {
		return kv.Entry{}, fmt.Errorf("the value of the key %.300q is missing or has a wrong checksum", key)
	}
	revision := int64(binary.BigEndian.Uint64(stored[crc32.Size:]))
	return kv.Entry{Value: bytes.Clone(stored[headerSize:]), Revision: revision}, nil
}

// guard converts the panics and memory faults that a damaged file causes in bbolt into errors.
func guard(transact func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("invalid content: %v", reason)
		}
	}()
	return transact()
}
