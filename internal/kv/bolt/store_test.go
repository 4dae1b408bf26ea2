package bolt

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/test/kit/kvtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	kvtest.Run(t, func(t *testing.T) func() kv.Store {
		t.Helper()
		dir := filepath.Join(t.TempDir(), "state")
		return func() kv.Store { return open(t, dir) }
	})
}

func open(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(dir)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func TestConcurrentWritesShareOneTransaction(t *testing.T) {
	t.Parallel()
	const writes = 1000
	s := open(t, t.TempDir())
	transaction := func() (id int) {
		require.NoError(t, s.file.db.View(func(tx *bbolt.Tx) error { id = tx.ID(); return nil }))
		return id
	}
	before := transaction()
	s.committing.Lock() // like a transaction that waits for a slow disk
	var writers errgroup.Group
	for i := range writes {
		writers.Go(func() error { return kvtest.Increment(t.Context(), s, key(i)) })
	}
	testkit.AwaitTrue(t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.queue) == writes
	})
	s.committing.Unlock()
	require.NoError(t, writers.Wait())
	require.Equal(t, before+1, transaction())
	require.Len(t, kvtest.All(t, s, ""), writes)
}

func TestFailedWriteIsNotVisibleAndEndsTheStore(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	w := s.Watch("")
	defer w.Close()
	require.NoError(t, s.file.db.Close())
	require.ErrorIs(t, kvtest.Increment(t.Context(), s, "n"), kv.ErrWriteFailed)
	require.Empty(t, w.Take())
	require.ErrorIs(t, s.Problem(), kv.ErrWriteFailed)
	_, err := s.Get(t.Context(), "n")
	require.ErrorIs(t, err, kv.ErrWriteFailed)
}

func TestCrashDuringTheFirstStartLeavesNoDamage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, FileName+".new"), []byte("incomplete"), 0o600))
	require.False(t, Exists(dir))
	require.Zero(t, count(t, dir))
	require.True(t, Exists(dir))
}

func TestFileModes(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "deep", "state")
	fill(t, dir, 1)
	for path, mode := range map[string]os.FileMode{dir: 0o700, filepath.Join(dir, FileName): 0o600} {
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.Equal(t, mode, info.Mode().Perm(), path)
	}
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, entries, 1, "the state is a single file")
}

// This test is not parallel, because other tests start child processes. Until its exec, a child shares the lock. Open waits
// for that, but not on the simulated clock.
func TestSecondProcessIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s, err := Open(dir)
		require.NoError(t, err)
		start := time.Now()
		_, err = Open(dir)
		require.ErrorIs(t, err, ErrLocked)
		require.Less(t, time.Since(start), 2*LockTimeout)

		require.NoError(t, s.Close())
		s, err = Open(dir)
		require.NoError(t, err, "Close releases the lock")
		require.NoError(t, s.Close())
	})
}

func TestCopiedDirectory(t *testing.T) {
	t.Parallel()
	dir, copied := t.TempDir(), t.TempDir()
	fill(t, dir, 200)
	copyFile(t, filepath.Join(dir, FileName), filepath.Join(copied, FileName))
	require.Equal(t, 200, count(t, copied))
}

// The test corrupts a store in many ways. Open must return an error that names the file. If only unused data was
// corrupted, Open may instead read everything correctly. It must never panic or return wrong data.
func TestDamagedFile(t *testing.T) {
	t.Parallel()
	const n = 300
	dir := t.TempDir()
	fill(t, dir, n)
	whole, err := os.ReadFile(filepath.Join(dir, FileName))
	require.NoError(t, err)
	page := os.Getpagesize()

	type row struct {
		name   string
		damage func([]byte) []byte
		fatal  bool
		lost   int // transactions that the corruption may roll back
	}
	rows := []row{
		{"text", func([]byte) []byte { return []byte("this is not a database, but it is long enough to be read as one") }, true, 0},
		{"empty", func([]byte) []byte { return nil }, true, 0},
		{"zeros", func(b []byte) []byte { clear(b); return b }, true, 0},
		{"both meta pages", func(b []byte) []byte { clear(b[:2*page]); return b }, true, 0},
		{"one meta page", func(b []byte) []byte { clear(b[:page]); return b }, false, 1},
		{"truncated to two pages", func(b []byte) []byte { return b[:2*page] }, true, 0},
		{"truncated to one page", func(b []byte) []byte { return b[:page] }, true, 0},
		{"truncated to four pages", func(b []byte) []byte { return b[:4*page] }, true, 0},
		{"garbage after the meta pages", func(b []byte) []byte {
			for i := 2 * page; i < len(b); i++ {
				b[i] = byte(i * 7)
			}
			return b
		}, true, 0},
	}
	for at := 2 * page; at < len(whole); at += 3*page + 613 {
		rows = append(rows, row{fmt.Sprintf("byte %d", at), func(b []byte) []byte { b[at] ^= 0x15; return b }, false, 0})
	}
	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			damaged := t.TempDir()
			path := filepath.Join(damaged, FileName)
			require.NoError(t, os.WriteFile(path, r.damage(append([]byte(nil), whole...)), 0o600))
			s, err := Open(damaged)
			if err == nil {
				require.False(t, r.fatal, "Open must fail")
				require.NoError(t, s.Close())
				require.GreaterOrEqual(t, count(t, damaged), n-r.lost)
				return
			}
			require.ErrorContains(t, err, path)
			require.ErrorIs(t, err, kv.ErrDamaged)
			_, err = Open(damaged)
			require.ErrorIs(t, err, kv.ErrDamaged, "a failed Open releases the lock")
		})
	}
}

func TestChangedOrLostKeyIsDetected(t *testing.T) {
	t.Parallel()
	name := []byte(key(1))
	for want, damage := range map[string]func(*bbolt.Bucket) error{
		key(1): func(b *bbolt.Bucket) error {
			return b.Put(name, bytes.ReplaceAll(b.Get(name), []byte("100"), []byte("200")))
		},
		"found 2 keys, expected 3": func(b *bbolt.Bucket) error { return b.Delete(name) },
		summaryKey:                 func(b *bbolt.Bucket) error { return b.Delete([]byte(summaryKey)) },
	} {
		dir := t.TempDir()
		fill(t, dir, 3)
		change(t, dir, func(tx *bbolt.Tx) error { return damage(tx.Bucket([]byte(bucketName))) })
		_, err := Open(dir)
		require.ErrorIs(t, err, kv.ErrDamaged)
		require.ErrorContains(t, err, want)
	}
}

func TestUnsupportedVersionIsRejected(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	fill(t, dir, 1)
	change(t, dir, func(tx *bbolt.Tx) error {
		name := []byte(summaryKey)
		return tx.Bucket([]byte(bucketName)).Put(name, encodeEntry(name, kv.Entry{Value: []byte(`{"v":2}`)}))
	})
	_, err := Open(dir)
	require.True(t, format.IsNewer(err), "%v", err)
	require.NotErrorIs(t, err, kv.ErrDamaged)
	require.ErrorContains(t, err, filepath.Join(dir, FileName))
}

func key(n int) string { return "topic/" + strconv.Itoa(n) }

// value has about the size of a checkpoint.
func value() []byte { return bytes.Repeat([]byte("100,"), 50) }

func add(ctx context.Context, s *Store, n int) error {
	return s.Put(ctx, map[string][]byte{key(n): value()})
}

func fill(t *testing.T, dir string, n int) {
	t.Helper()
	s := open(t, dir)
	for i := range n {
		require.NoError(t, add(t.Context(), s, i))
	}
	require.NoError(t, s.Close())
}

// count returns the number of keys in a directory that fill has written, and checks their values.
func count(t *testing.T, dir string) int {
	t.Helper()
	s := open(t, dir)
	all := kvtest.All(t, s, "")
	require.NoError(t, s.Close())
	for i := range len(all) {
		require.Equal(t, string(value()), all[key(i)])
	}
	return len(all)
}

func change(t *testing.T, dir string, write func(*bbolt.Tx) error) {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(dir, FileName), 0o600, nil)
	require.NoError(t, err)
	require.NoError(t, db.Update(write))
	require.NoError(t, db.Close())
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	content, err := os.ReadFile(from)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(to, content, 0o600))
}
