package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/cli/remove"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/coordinationtest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func directory(t *testing.T) *config.File {
	t.Helper()
	f := config.DefaultForRun()
	f.Offsets.Dir = t.TempDir()
	f.SelectBackend()
	return &f
}

func example(t *testing.T) *routeState {
	t.Helper()
	all := exampleWithOwners(t)
	all.Ownership = ownership.Exported{}
	return all
}

// exampleWithOwners is only for the default route, because an owner record names its route.
func exampleWithOwners(t *testing.T) *routeState {
	t.Helper()
	p := route.Partition{Topic: "orders", Partition: 1}
	to, err := route.ParseOffsetSpec("earliest")
	require.NoError(t, err)
	var owners ownership.Exported
	require.NoError(t, json.Unmarshal([]byte(`{"owners/b/a/orders":[{"target":"orders","route":"default","promoted":true}]}`), &owners))
	snapshot := &state.Snapshot{
		Version:   format.Version,
		Format:    format.Current,
		Ownership: owners,
		Store: &offsets.Contents{
			Route:       offsets.Route{SourceCluster: "a", TargetCluster: "b", ProducerID: 7, Version: 1},
			Checkpoints: []offsets.Checkpoint{{Partition: p, SourceOffset: 5, TargetOffset: 4, Sequence: 4, ProducerID: 7}},
			Documents:   offsets.Documents{"groups-07": []byte(`{"v":1,"rows":{}}`)},
		},
		Topics:   []state.Topic{{Topic: "orders", Partitions: 2, Origin: coordination.OriginManual}},
		Settings: map[string]route.TopicSettings{"orders": route.TopicSettings{Paused: true}.Clone()},
		Excluded: []string{"removed"},
		Commands: map[route.Partition]route.Command{p: {To: &to, From: &route.ProducerEpoch{ProducerID: 7}}},
	}
	return &routeState{snapshot, coordination.Route{SourceID: "a", TargetID: "b", ID: "1", Rename: "{topic}"}}
}

func asLeader(ctx context.Context, f *config.Route, log hclog.Logger, do func(context.Context, *side, coordination.Cluster) error) error {
	file := &config.File{Route: f.RouteSection, Coordination: f.Coordination, Offsets: f.Offsets}
	d, err := connect(ctx, file, f.Target.Name, log)
	if err != nil {
		return err
	}
	return errors.Join(d.asLeader(ctx, f, do), d.close())
}

func fill(t *testing.T, f *config.Route, all *routeState) {
	t.Helper()
	require.NoError(t, asLeader(t.Context(), f, hclog.NewNullLogger(), func(ctx context.Context, s *side, c coordination.Cluster) error {
		return s.add(ctx, c, all)
	}))
}

func TestEverythingSurvivesARoundTripThroughKafkaAndAnInterruption(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	first := directory(t)
	kafka := config.Default()
	last := directory(t)
	log := hclog.NewNullLogger()
	kafka.UseKafka()
	kafka.Route.Target.Bootstrap = c.ListenAddrs()
	fill(t, first.SectionRoute(), exampleWithOwners(t))
	interrupted := example(t)
	interrupted.Store.Checkpoints, interrupted.Store.Documents = nil, nil
	fill(t, kafka.SectionRoute(), interrupted)

	_, err = Run(t.Context(), first, &kafka, log)
	require.NoError(t, err)
	_, err = Run(t.Context(), &kafka, last, log)
	require.NoError(t, err)
	var got *routeState
	require.NoError(t, asLeader(t.Context(), last.SectionRoute(), log, func(ctx context.Context, s *side, c coordination.Cluster) (err error) {
		got, err = s.read(ctx, c)
		return err
	}))
	require.Equal(t, exampleWithOwners(t), got)
}

func TestRoutesThatWereAddedAtRunTimeAreMigratedToo(t *testing.T) {
	t.Parallel()
	from := directory(t)
	to := directory(t)
	log := hclog.NewNullLogger()
	back := &route.Spec{Name: "default", Direction: route.Reverse, Source: "target", Target: "source"}
	writeCatalog(t, from, map[string]any{"v": 1, "routes": []any{back}})
	old, err := from.ForRoute(back)
	require.NoError(t, err)
	fill(t, from.SectionRoute(), example(t))
	fill(t, old, example(t))

	result, err := Run(t.Context(), from, to, log)
	require.NoError(t, err)
	require.Equal(t, 2, result.Routes)
	file := coordinationtest.OpenStore(t, to.Offsets.Dir)
	stored, err := coordination.ReadRoutes(t.Context(), coordination.NewCatalog(file))
	require.NoError(t, file.Close())
	require.NoError(t, err)
	require.Equal(t, []route.Spec{*back}, stored.Routes)
	next, err := to.ForRoute(back)
	require.NoError(t, err)
	require.NoError(t, asLeader(t.Context(), next, log, func(ctx context.Context, s *side, c coordination.Cluster) error {
		got, err := s.read(ctx, c)
		require.Equal(t, example(t), got)
		return err
	}))
}

func TestOnlyTheCurrentStateCanBeRemoved(t *testing.T) {
	t.Parallel()
	log := hclog.NewNullLogger()
	first := directory(t)
	second := directory(t)
	for _, end := range []struct{ first, second *[]string }{
		{&first.Route.Source.Bootstrap, &second.Route.Source.Bootstrap},
		{&first.Route.Target.Bootstrap, &second.Route.Target.Bootstrap},
	} {
		c, err := kfake.NewCluster(kfake.NumBrokers(1))
		require.NoError(t, err)
		t.Cleanup(c.Close)
		*end.first = c.ListenAddrs()
		*end.second = c.ListenAddrs()
	}
	stored := example(t)
	stored.record.SourceID = ""
	stored.record.TargetID = ""
	fill(t, first.SectionRoute(), stored)
	plan := func(f *config.File) error {
		_, err := remove.Run(t.Context(), remove.Options{File: f, DryRun: true, Timeout: time.Minute, Log: log})
		return err
	}

	for _, move := range []struct{ from, to *config.File }{{first, second}, {second, first}} {
		_, err := Run(t.Context(), move.from, move.to, log)
		require.NoError(t, err)
		require.ErrorIs(t, plan(move.from), remove.ErrMigrated)
		require.NoError(t, plan(move.to))
	}
}

func TestUnsafeMigrationsAreRefused(t *testing.T) {
	t.Parallel()
	from, log := directory(t), hclog.NewNullLogger()
	_, err := Run(t.Context(), from, directory(t), log)
	require.ErrorIs(t, err, ErrNoState)
	fill(t, from.SectionRoute(), example(t))

	used, other := directory(t), example(t)
	other.Excluded = append(other.Excluded, "another")
	fill(t, used.SectionRoute(), other)
	_, err = Run(t.Context(), from, used, log)
	require.ErrorIs(t, err, state.ErrDifferent)

	renamed := directory(t)
	renamed.Route.Topics.Rename = "copy.{topic}"
	_, err = Run(t.Context(), from, renamed, log)
	require.ErrorAs(t, err, new(*coordination.RouteMismatchError))

	spilled := filepath.Join(from.SectionRoute().SpillDir(), "orders-1")
	require.NoError(t, os.MkdirAll(spilled, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(spilled, "00000000000000000005.spill"), nil, 0o600))
	_, err = Run(t.Context(), from, directory(t), log)
	require.ErrorIs(t, err, ErrSpilled)
}

func TestStateOfARunningMirrorIsNotMigrated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // opening a locked store waits for bolt.LockTimeout
		from := directory(t)
		fill(t, from.SectionRoute(), example(t))
		running, err := storetest.OpenDir(from.Offsets.Dir)
		require.NoError(t, err)
		defer running.Close()
		_, err = Run(t.Context(), from, directory(t), hclog.NewNullLogger())
		require.ErrorIs(t, err, ErrRunning)
	})
}

func writeCatalog(t *testing.T, f *config.File, content any) {
	t.Helper()
	file := coordinationtest.OpenStore(t, f.Offsets.Dir)
	require.NoError(t, coordination.NewCatalog(file).Update(t.Context(), func([]byte) ([]byte, error) { return json.Marshal(content) }))
	require.NoError(t, file.Close())
}

// storeRoutes writes a catalog, and gives each of its routes the corresponding state.
func storeRoutes(t *testing.T, f *config.File, key string, states map[*route.Spec]*routeState) {
	t.Helper()
	var specs []*route.Spec
	for spec, all := range states {
		specs = append(specs, spec)
		one, err := f.ForRoute(spec)
		require.NoError(t, err)
		fill(t, one, all)
	}
	writeCatalog(t, f, map[string]any{"v": 1, key: specs})
}

func stateOf(t *testing.T, f *config.File, spec *route.Spec) (got *routeState) {
	t.Helper()
	one, err := f.ForRoute(spec)
	require.NoError(t, err)
	require.NoError(t, asLeader(t.Context(), one, hclog.NewNullLogger(), func(ctx context.Context, s *side, c coordination.Cluster) error {
		got, err = s.read(ctx, c)
		return err
	}))
	return got
}

func TestRouteWithoutCheckpointsKeepsItsTopicsAndItsPause(t *testing.T) {
	t.Parallel()
	from := directory(t)
	to := directory(t)
	paused := example(t)
	spec := &route.Spec{Name: "default", Direction: route.Reverse, Source: "target", Target: "source"}
	paused.Store.Checkpoints = nil
	storeRoutes(t, from, "routes", map[*route.Spec]*routeState{spec: paused})
	_, err := Run(t.Context(), from, to, hclog.NewNullLogger())
	require.ErrorIs(t, err, ErrNoState, "no route has checkpoints")

	fill(t, from.SectionRoute(), example(t))
	_, err = Run(t.Context(), from, to, hclog.NewNullLogger())
	require.NoError(t, err)
	got := stateOf(t, to, spec)
	require.Equal(t, example(t).Settings, got.Settings)
	require.Equal(t, example(t).Topics, got.Topics)
}

func TestRemovedRouteKeepsItsCheckpoints(t *testing.T) {
	t.Parallel()
	from, to := directory(t), directory(t)
	spec := &route.Spec{Name: "default", Direction: route.Reverse, Source: "target", Target: "source"}
	fill(t, from.SectionRoute(), example(t))
	storeRoutes(t, from, "removed", map[*route.Spec]*routeState{spec: example(t)})
	_, err := Run(t.Context(), from, to, hclog.NewNullLogger())
	require.NoError(t, err)
	require.Equal(t, example(t), stateOf(t, to, spec))

	withoutCluster := directory(t)
	withoutCluster.Route.Source.Name = "renamed"
	_, err = Run(t.Context(), from, withoutCluster, hclog.NewNullLogger())
	require.NoError(t, err, "a removed route must not prevent the migration")
}

// The manager stores its routes with uReplicator's offsets group.
func TestRouteWithAnOffsetsGroupCanLeaveZooKeeper(t *testing.T) {
	t.Parallel()
	zookeeper, to := config.Default(), directory(t)
	spec := route.Spec{Name: "more", Source: "source", Target: "target", OffsetsGroup: "ureplicator-more"}
	p, err := pairRoute(&zookeeper, to, spec)
	require.NoError(t, err)
	require.Equal(t, spec.OffsetsGroup, p.from.Group())

	next := coordination.NewCatalog(coordinationtest.OpenStore(t, to.Offsets.Dir))
	for range 2 { // an interrupted migration is repeated
		require.NoError(t, copyCatalog(t.Context(), coordination.StoredRoutes{Routes: []route.Spec{spec}}, next, to, location(to, "")))
	}
	stored, err := coordination.ReadRoutes(t.Context(), next)
	require.NoError(t, err)
	_, err = to.ForRoute(&stored.Routes[0])
	require.NoError(t, err)
}

// The file of a mirror that ran with --state does not name the directory, so it selects the Kafka backend.
func TestMissingStateTopicIsNotCreated(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	from := config.DefaultForRun()
	from.Route.Target.Bootstrap = c.ListenAddrs()
	from.SelectBackend()

	_, err = Run(t.Context(), &from, directory(t), hclog.NewNullLogger())
	require.ErrorIs(t, err, ErrNoState)
	require.Nil(t, c.TopicInfo(from.Coordination.StateName()))
	require.ErrorContains(t, err, "offsets.dir")
}

func TestRouteThatWasRemovedFromTheFileIsReported(t *testing.T) {
	t.Parallel()
	from := directory(t)
	gone, err := from.ForRoute(&route.Spec{Name: "gone", Source: "source", Target: "target"})
	require.NoError(t, err)
	fill(t, from.SectionRoute(), example(t))
	fill(t, gone, example(t))
	result, err := Run(t.Context(), from, directory(t), hclog.NewNullLogger())
	require.NoError(t, err)
	require.Len(t, result.Warnings, 1)
	require.Contains(t, result.Warnings[0], "gone")
}

// The state goes from a directory to one cluster, to the targets, to another cluster that is also a target, and back.
func TestEachRouteMovesToTheStoreOfItsTarget(t *testing.T) {
	t.Parallel()
	clusters := map[string]*kfake.Cluster{}
	for _, name := range []string{"a", "b", "c", "d"} {
		c, err := kfake.NewCluster(kfake.NumBrokers(1))
		require.NoError(t, err)
		t.Cleanup(c.Close)
		clusters[name] = c
	}
	file := func(coordinationKeys string) *config.File {
		text := "runtime_routes: {allow: [{source: a, target: c}]}\nroutes: [{name: ab, source: a, target: b}, {name: ba, source: b, target: a}]\n" + coordinationKeys + "\nclusters:\n"
		lines := []string{text}
		for name, c := range clusters {
			lines = append(lines, fmt.Sprintf("  %s: {bootstrap: [%q]}", name, c.ListenAddrs()[0]))
		}
		text = strings.Join(lines, "\n")
		f := config.DefaultForRun()
		require.NoError(t, yamlconf.Decode([]byte(text), &f, nil))
		f.SelectBackend()
		return &f
	}
	onDisk := func() *config.File { return file("offsets: {dir: " + t.TempDir() + "}") }
	first := onDisk()
	last := onDisk()
	onTargets := file("")
	added, states := route.Spec{Name: "ac", Source: "a", Target: "c"}, map[string]*routeState{}
	specs := append(first.RouteSpecs(), added)
	for _, spec := range specs {
		states[spec.Name] = example(t)
		states[spec.Name].Excluded = []string{spec.Name, "removed"}
		one, err := first.ForRoute(&spec)
		require.NoError(t, err)
		fill(t, one, states[spec.Name])
	}
	writeCatalog(t, first, map[string]any{"v": 1, "routes": []any{added}})
	migrate := func(from, to *config.File) {
		result, err := Run(t.Context(), from, to, hclog.NewNullLogger())
		require.NoError(t, err)
		require.Empty(t, result.Warnings)
		require.Equal(t, 3, result.Checkpoints)
	}
	catalog := func(f *config.File, target string) []route.Spec {
		d, err := connect(t.Context(), f, target, hclog.NewNullLogger())
		require.NoError(t, err)
		stored, err := coordination.ReadRoutes(t.Context(), d.catalog)
		require.NoError(t, errors.Join(err, d.close()))
		return stored.Routes
	}

	onB := file("coordination: {kafka: {cluster: b}}")
	migrate(first, onB)
	require.Nil(t, clusters["a"].TopicInfo(onB.Coordination.StateName()))
	migrate(onB, onTargets)
	require.Equal(t, []route.Spec{added}, catalog(onTargets, "c"))
	require.Empty(t, catalog(onTargets, "b"))
	require.Nil(t, clusters["d"].TopicInfo(onB.Coordination.StateName()), "no route writes to this cluster")
	onA := file("coordination: {kafka: {cluster: a}}")
	migrate(onTargets, onA)
	migrate(onA, last)
	require.Equal(t, []route.Spec{added}, catalog(last, "c"))
	for _, spec := range specs {
		require.Equal(t, states[spec.Name], stateOf(t, last, &spec))
	}
}
