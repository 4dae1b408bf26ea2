// Package kvtest is the conformance suite for implementations of kv.Store.
package kvtest

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Run tests a store. For each test, the function create makes empty storage and returns a function that opens the
// storage until the test ends. A test closes the store before it opens it again.
func Run(t *testing.T, create func(t *testing.T) (open func() kv.Store)) {
	t.Helper()
	for name, test := range map[string]func(*testing.T, func() kv.Store){
		"Restart": restart, "Contention": contention, "RejectedChange": rejectedChange, "ChangeUsesTheStore": changeUsesTheStore,
		"Revisions": revisions, "Watch": watch, "Canceled": canceled, "Closed": closed, "Limits": limits,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, create(t))
		})
	}
}

// Increment adds 1 to the decimal value of each key. An absent key counts as 0.
func Increment(ctx context.Context, s kv.Store, keys ...string) error {
	return s.Update(ctx, keys, func(_ string, old []byte) ([]byte, error) {
		n, _ := strconv.Atoi(string(old))
		return strconv.AppendInt(nil, int64(n+1), 10), nil
	})
}

// All returns all keys that have a prefix, without that prefix, and their values.
func All(t *testing.T, s kv.Store, prefix string) map[string]string {
	t.Helper()
	keys, err := s.Keys(t.Context(), prefix)
	require.NoError(t, err)
	all := map[string]string{}
	for _, key := range keys {
		found, err := s.Peek(t.Context(), prefix+key)
		require.NoError(t, err)
		all[key] = string(found[prefix+key].Value)
	}
	return all
}

func remove(string, []byte) ([]byte, error) { return nil, nil }

func restart(t *testing.T, open func() kv.Store) {
	t.Helper()
	s, ctx := open(), t.Context()
	require.Empty(t, All(t, s, "a/"))
	require.NoError(t, Increment(ctx, s, "a/kept", "a/kept", "a/deleted", "b/other"))
	require.NoError(t, s.Put(ctx, map[string][]byte{"a/plain": []byte("x"), "a/gone": []byte("y"), "a/empty": {}}))
	require.NoError(t, s.Update(ctx, []string{"a/deleted", "a/absent"}, remove))
	require.NoError(t, s.Put(ctx, map[string][]byte{"a/gone": nil}))
	want := map[string]string{"kept": "1", "plain": "x"}
	require.Equal(t, want, All(t, s, "a/"))
	require.NoError(t, s.Problem())
	require.NoError(t, s.Close())
	require.Equal(t, want, All(t, open(), "a/"))
}

func contention(t *testing.T, open func() kv.Store) {
	t.Helper()
	s := open()
	var writers errgroup.Group
	for range 20 {
		writers.Go(func() error { return Increment(t.Context(), s, "n/a", "n/b") })
	}
	require.NoError(t, writers.Wait())
	require.Equal(t, map[string]string{"a": "20", "b": "20"}, All(t, s, "n/"))
}

func rejectedChange(t *testing.T, open func() kv.Store) {
	t.Helper()
	s, rejected := open(), errors.New("rejected")
	require.ErrorIs(t, s.Update(t.Context(), []string{"n/a"}, func(string, []byte) ([]byte, error) { return []byte("x"), rejected }), rejected)
	require.Empty(t, All(t, s, "n/"))
	require.NoError(t, s.Problem())
}

func limits(t *testing.T, open func() kv.Store) {
	t.Helper()
	s, ctx := open(), t.Context()
	const key = "kind/big/value"
	largest := make([]byte, kv.MaxEntryBytes-len(key))
	_, _ = rand.Read(largest) // it does not compress
	set := func(key string, value []byte) error {
		return s.Update(ctx, []string{key}, func(string, []byte) ([]byte, error) { return value, nil })
	}
	require.NoError(t, set(key, largest))
	require.NoError(t, Increment(ctx, s, strings.Repeat("k", kv.MaxKeyBytes)))
	require.False(t, status.Has(s.Conditions("big"), status.StateWriteRejected))
	for invalid, value := range map[string][]byte{key: make([]byte, len(largest)+1), "": {1}, "a#b": {1}, strings.Repeat("k", 40_000): {1}} {
		for _, err := range []error{set(invalid, value), s.Put(ctx, map[string][]byte{invalid: value})} {
			require.ErrorIs(t, err, kv.ErrRejected)
			require.NotErrorIs(t, err, kv.ErrUnavailable)
			require.ErrorContains(t, err, invalid[:min(len(invalid), 100)])
		}
		require.NoError(t, s.Problem())
	}
	require.True(t, status.Has(s.Conditions("big"), status.StateWriteRejected))
	require.False(t, status.Has(s.Conditions("other"), status.StateWriteRejected))
	require.Equal(t, map[string]string{"value": string(largest)}, All(t, s, "kind/big/"))
}

func changeUsesTheStore(t *testing.T, open func() kv.Store) {
	t.Helper()
	s := open()
	var seen []string
	require.NoError(t, s.Update(t.Context(), []string{"n/a"}, func(_ string, old []byte) ([]byte, error) {
		seen = append(seen, string(old))
		if old == nil {
			return []byte("stale"), Increment(t.Context(), s, "n/a") // a competing write
		}
		return []byte("after " + string(old)), nil
	}))
	require.Equal(t, []string{"", "1"}, seen)
	require.Equal(t, map[string]string{"a": "after 1"}, All(t, s, "n/"))
}

func revisions(t *testing.T, open func() kv.Store) {
	t.Helper()
	s, ctx := open(), t.Context()
	revision := func(key string) int64 {
		found, err := s.Get(ctx, key)
		require.NoError(t, err)
		return found[key].Revision
	}
	require.NoError(t, Increment(ctx, s, "b"))
	require.NoError(t, Increment(ctx, s, "a"))
	first, second := revision("b"), revision("a")
	require.Positive(t, first)
	require.Greater(t, second, first)
	require.NoError(t, s.Update(ctx, []string{"b"}, func(_ string, old []byte) ([]byte, error) { return old, nil }))
	require.NoError(t, s.Update(ctx, []string{"a"}, remove))
	require.NoError(t, s.Close())

	s = open()
	require.Equal(t, first, revision("b"), "an unchanged value was written")
	require.NoError(t, Increment(ctx, s, "c"))
	require.Greater(t, revision("c"), second, "the revision of a deleted key was used again")
}

func watch(t *testing.T, open func() kv.Store) {
	t.Helper()
	s, ctx := open(), t.Context()
	require.NoError(t, Increment(ctx, s, "r/versioned", "other"))
	w := s.Watch("r/")
	defer w.Close()
	<-w.Ready()
	require.Equal(t, map[string][]byte{"versioned": []byte("1")}, w.Take())
	require.NoError(t, Increment(ctx, s, "other"))
	require.Empty(t, w.Take())

	require.NoError(t, s.Put(ctx, map[string][]byte{"r/plain": []byte("x")}))
	require.NoError(t, s.Update(ctx, []string{"r/versioned"}, remove))
	require.Equal(t, map[string][]byte{"versioned": nil, "plain": []byte("x")}, w.Take())
	<-w.Ready()
}

func canceled(t *testing.T, open func() kv.Store) {
	t.Helper()
	s := open()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := s.Get(ctx, "n/a")
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, Increment(ctx, s, "n/a"), context.Canceled)
	require.ErrorIs(t, s.Put(ctx, map[string][]byte{"n/b": []byte("x")}), context.Canceled)
	require.Empty(t, All(t, s, "n/"))
}

func closed(t *testing.T, open func() kv.Store) {
	t.Helper()
	s, ctx := open(), t.Context()
	require.NoError(t, Increment(ctx, s, "n"))
	require.NoError(t, s.Close())
	require.NoError(t, s.Close())
	_, err := s.Get(ctx, "n")
	require.ErrorIs(t, err, kv.ErrUnavailable)
	require.ErrorIs(t, Increment(ctx, s, "n"), kv.ErrUnavailable)
	require.ErrorIs(t, s.Put(ctx, map[string][]byte{"plain": []byte("x")}), kv.ErrUnavailable)
	require.ErrorIs(t, s.Problem(), kv.ErrUnavailable)
}
