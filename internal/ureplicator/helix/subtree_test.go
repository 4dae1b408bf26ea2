package helix

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestSubtreeTracksCreatesUpdatesAndDeletes(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	root := r.cfg.Cluster.Property("app", "commands")
	s := NewSubtree(r.open(r.cfg), root, 2, testLog(t))
	seen := func(want map[string]string) {
		t.Helper()
		testkit.Await(t, func() error {
			select {
			case <-s.Changed():
				if err := s.Refresh(t.Context()); err != nil {
					return err
				}
			default:
			}
			got := map[string]string{}
			for at, v := range s.Records() {
				got[at] = v.Record.Simple["do"]
			}
			if !maps.Equal(got, want) {
				return fmt.Errorf("%v, not %v", got, want)
			}
			return nil
		})
	}
	write := func(label string, parts ...string) {
		t.Helper()
		require.NoError(t, r.admin.UpdateProperty(t.Context(), func(r *Record) error { r.Simple["do"] = label; return nil },
			append([]string{"app", "commands"}, parts...)...))
	}
	seen(map[string]string{})
	for range 2 { // the second iteration recreates the deleted directories
		write("a", "t", "0")
		seen(map[string]string{"t/0": "a"})
		write("b", "t", "0")
		write("c", "t", "1")
		write("d", "u", "0")
		seen(map[string]string{"t/0": "b", "t/1": "c", "u/0": "d"})
		require.NoError(t, r.session().Put(t.Context(), root+"/t/1", []byte("{")))
		seen(map[string]string{"t/0": "b", "t/1": "c", "u/0": "d"}) // an unreadable record keeps its last value
		require.NoError(t, r.admin.RemoveProperty(t.Context(), "app", "commands", "t"))
		seen(map[string]string{"u/0": "d"})
		write("e", "t", "0")
		seen(map[string]string{"t/0": "e", "u/0": "d"})
		require.NoError(t, r.admin.RemoveProperty(t.Context(), "app", "commands"))
		seen(map[string]string{})
		require.NoError(t, r.admin.RemoveProperty(t.Context(), "app", "commands"), "RemoveProperty is idempotent")
	}
}

func TestCommandIsRemovedUnlessItWasReplaced(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	s := r.session()
	at := r.cfg.Cluster.Property("app", "commands", "t", "0")
	require.NoError(t, s.CreateAll(ctx, at, []byte("a")))
	_, err := s.Set(ctx, at, []byte("b"), 0)
	require.NoError(t, err)
	require.ErrorIs(t, s.DeleteUnchanged(ctx, at, 0), ErrBadVersion)
	require.NoError(t, s.CreateAll(ctx, r.cfg.Cluster.Property("app", "commands", "t", "1"), nil))
	require.NoError(t, s.DeleteUnchanged(ctx, at, 1))
	names, err := s.Children(ctx, r.cfg.Cluster.Property("app", "commands", "t"), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"1"}, names)
	require.NoError(t, s.DeleteUnchanged(ctx, at, 1), "DeleteUnchanged is idempotent")
	require.NoError(t, s.DeleteUnchanged(ctx, r.cfg.Cluster.Property("app", "commands", "t", "1"), 0))
	exists, _, err := s.Exists(ctx, r.cfg.Cluster.Property("app", "commands", "t"), nil)
	require.NoError(t, err)
	require.False(t, exists, "the empty parent is deleted too")
}

func TestOnlyTheLeaderCanWriteProperties(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	guard := r.cfg.Cluster.Property("app", "epoch")
	require.NoError(t, r.session().CreateAll(t.Context(), guard, nil))
	leader := r.admin.Guarded(Guard{Path: guard, Version: 0})
	set := func(r *Record) error { r.Simple["x"] = "1"; return nil }
	require.NoError(t, leader.UpdateProperty(t.Context(), set, "app", "topics", "t"))
	_, err := r.session().Set(t.Context(), guard, nil, 0) // simulate the next election
	require.NoError(t, err)
	require.ErrorIs(t, leader.UpdateProperty(t.Context(), set, "app", "topics", "u"), ErrDeposed)
	require.ErrorIs(t, leader.RemoveProperty(t.Context(), "app", "topics", "t"), ErrDeposed)
	errInjected := errors.New("no")
	require.ErrorIs(t, r.admin.UpdateProperty(t.Context(), func(*Record) error { return errInjected }, "app", "topics", "t"), errInjected)
	names, err := r.session().Children(t.Context(), r.cfg.Cluster.Property("app", "topics"), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"t"}, names)
}
