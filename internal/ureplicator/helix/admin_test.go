package helix

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCreateClusterCreatesRequiredZnodes(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx, c := t.Context(), r.cfg.Cluster
	require.NoError(t, r.admin.CheckCluster(ctx))
	require.NoError(t, r.admin.CreateCluster(ctx, nil), "CreateCluster is idempotent")
	config, err := r.admin.record(ctx, c.configCluster())
	require.NoError(t, err)
	require.Equal(t, string(c), config.ID)
	require.Equal(t, map[string]string{keyAutoJoin: configTrue}, config.Simple, "the second CreateCluster must keep the existing config")
	for _, path := range c.required() {
		data, _, err := r.session().Get(ctx, path, nil)
		require.NoError(t, err, path)
		switch path {
		case c.configCluster(), c.controllerHistory():
			_, err := DecodeRecord(data)
			require.NoError(t, err, path)
		default:
			require.Empty(t, data, path)
		}
	}
	model, _, err := r.session().GetRecord(ctx, c.stateModel(OnlineOffline), nil)
	require.NoError(t, err)
	require.Equal(t, stateModelRecord(), model)

	require.NoError(t, r.session().DeleteTree(ctx, c.Root()))
	require.ErrorIs(t, r.admin.CheckCluster(ctx), ErrNotSetUp)
}

func TestTagsKeepTheOtherFieldsOfAnInstance(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx, a := t.Context(), r.admin
	require.NoError(t, a.addInstance(ctx, "host1_9001"))
	require.NoError(t, a.enableInstance(ctx, "host1_9001", false))
	require.NoError(t, a.disablePartitions(ctx, "host1_9001", "topic", "1", "2"))
	for _, tag := range []string{"x", "y", "y"} {
		require.NoError(t, a.AddTag(ctx, "host1_9001", tag))
	}
	require.NoError(t, a.RemoveTag(ctx, "host1_9001", "x"))
	record, err := a.record(ctx, a.cluster.configParticipant("host1_9001"))
	require.NoError(t, err)
	require.Equal(t, Instance{
		Name: "host1_9001", Host: "host1", Port: "9001", Tags: []string{"y"}, Disabled: map[string][]string{"topic": {"1", "2"}},
	}, ParseInstance("host1_9001", record))
	require.ErrorIs(t, a.AddTag(ctx, "unknown", "x"), ErrNotFound)
}

func TestIdealStatesAreChangedByCompareAndSet(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx, a := t.Context(), r.admin
	is := NewIdealState("topic", 2, 1)
	is.Assign("0", "a_1", Online)
	unknown := is.clone()
	unknown.Record.Simple[keyStateModelRef] = "Unknown"
	require.ErrorIs(t, a.AddResource(ctx, unknown), ErrNotFound)
	require.NoError(t, a.AddResource(ctx, is))
	require.ErrorIs(t, a.AddResource(ctx, is), ErrExists)
	config, err := a.record(ctx, a.cluster.configResource("topic"))
	require.NoError(t, err)
	require.Equal(t, NewRecord("topic"), config)

	first, err := a.IdealState(ctx, "topic")
	require.NoError(t, err)
	require.Equal(t, is.Record, first.Record)
	second := first.clone()
	first.Assign("1", "b_1", Online)
	require.NoError(t, a.SetIdealState(ctx, first))
	require.NoError(t, a.SetIdealState(ctx, first), "SetIdealState updates the version")
	second.Assign("1", "c_1", Online)
	require.ErrorIs(t, a.SetIdealState(ctx, second), ErrBadVersion)
	errInjected := errors.New("no")
	require.ErrorIs(t, a.updateIdealState(ctx, "topic", func(*IdealState) error { return errInjected }), errInjected)
	require.NoError(t, a.updateIdealState(ctx, "topic", func(is *IdealState) error {
		delete(is.Record.Map, "0")
		is.SetPartitions(3)
		return nil
	}))
	require.NoError(t, a.enableResource(ctx, "topic", false))
	now, err := a.IdealState(ctx, "topic")
	require.NoError(t, err)
	require.Equal(t, map[string]map[string]string{"1": {"b_1": "ONLINE"}}, now.Record.Map)
	require.Equal(t, 3, now.Partitions())
	require.False(t, now.Enabled())

	require.NoError(t, r.session().Create(ctx, r.cfg.Cluster.idealState("torn"), []byte(`{"id":"torn","simpleFi`)))
	_, err = a.IdealState(ctx, "torn")
	require.ErrorIs(t, err, ErrMalformed)
	require.NoError(t, a.DropResource(ctx, "topic"))
	require.NoError(t, a.DropResource(ctx, "topic"))
	_, err = a.IdealState(ctx, "topic")
	require.ErrorIs(t, err, ErrNotFound)
	_, err = a.record(ctx, a.cluster.configResource("topic"))
	require.ErrorIs(t, err, ErrNotFound)
}

func TestGuardedWritesFailAfterTheNextElection(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx, epoch := t.Context(), r.cfg.Cluster.Property("causeway", "epoch")
	require.NoError(t, r.session().CreateAll(ctx, epoch, nil))
	guarded := r.admin.Guarded(Guard{Path: epoch, Version: 0})
	require.NoError(t, guarded.addInstance(ctx, "a_1"))
	is := NewIdealState("topic", 1, 1)
	require.NoError(t, guarded.AddResource(ctx, is))
	require.ErrorIs(t, guarded.AddResource(ctx, is), ErrExists, "a failed operation is not reported as ErrDeposed")
	require.NotErrorIs(t, guarded.AddResource(ctx, is), ErrDeposed)

	_, err := r.session().Set(ctx, epoch, nil, 0) // simulate the next election
	require.NoError(t, err)
	for name, write := range map[string]func() error{
		"config":   func() error { return guarded.SetConfig(ctx, map[string]string{"a": "b"}) },
		"instance": func() error { return guarded.addInstance(ctx, "b_1") },
		"enable":   func() error { return guarded.enableInstance(ctx, "a_1", false) },
		"resource": func() error { return guarded.AddResource(ctx, NewIdealState("other", 1, 1)) },
		"set":      func() error { return guarded.SetIdealState(ctx, is) },
		"drop":     func() error { return guarded.DropResource(ctx, "topic") },
		"flag":     func() error { return guarded.SetFlag(ctx, r.cfg.Cluster.Root()+"/FLAGS/x", true) },
	} {
		require.ErrorIs(t, write(), ErrDeposed, name)
	}
	names, err := r.session().Children(ctx, r.cfg.Cluster.configParticipants(), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"a_1"}, names)
	resources, err := r.session().Children(ctx, r.cfg.Cluster.idealStates(), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"topic"}, resources)
}

func TestAdminRetriesAfterConnectionLoss(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	a := NewAdmin(r.open(r.proxied()), r.cfg.Cluster)
	stop, cut := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(cut)
		for n := range 40 {
			select {
			case <-stop:
				return
			default:
				r.proxy.Cut()
				_, _ = r.session().Children(t.Context(), r.cfg.Cluster.Root(), nil)
				_ = n
			}
		}
	}()
	is := NewIdealState("topic", 1, 1)
	require.NoError(t, a.AddResource(t.Context(), is))
	for i := range 20 {
		require.NoError(t, a.updateIdealState(t.Context(), "topic", func(is *IdealState) error {
			is.SetPartitions(i + 2)
			return nil
		}))
	}
	close(stop)
	<-cut
	now, err := r.admin.IdealState(t.Context(), "topic")
	require.NoError(t, err)
	require.Equal(t, 21, now.Partitions())
}
