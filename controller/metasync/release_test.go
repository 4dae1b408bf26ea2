package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func TestReleaseGrantsTheWithheldACLsEvenWithoutTheSource(t *testing.T) {
	t.Parallel()
	for name, withSource := range map[string]bool{"promote": true, "failover": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, Config{ACLs: true}, nil, nil)
			f.grant(f.deps.Source, "allow alice read topic orders; allow bob write topic orders; allow eve write topic orders")
			require.NoError(t, f.sync())
			f.revoke("allow eve write topic orders")
			require.NoError(t, f.sync())
			f.requireTargetACLs("allow alice read topic orders")

			promoted := f.deps.Topics()
			f.deps.Topics = func() []Topic { return nil }
			require.NoError(t, f.sync())
			if !withSource {
				f.source.Close()
			}
			for range 2 {
				released, err := f.Release(t.Context(), Request{Cutover: "1", Topics: promoted, WithSource: withSource})
				require.NoError(t, err)
				require.Empty(t, released.Unapplied)
				require.Empty(t, released.Warnings)
			}
			if withSource {
				require.NoError(t, f.sync(), "a later round must not delete the ACLs")
			}
			f.requireTargetACLs("allow alice read topic orders; allow bob write topic orders")
		})
	}
}

// failingTable is a store in which the writes of one table fail.
type failingTable struct {
	Store

	table string
	err   error
}

func (s failingTable) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	if strings.HasPrefix(name, s.table) {
		return s.err
	}
	return s.Store.SwapDocument(ctx, name, old, next)
}

// Regression test: a Release granted WRITE although it had failed to store its time and the target's own ACLs.
func TestReleaseGrantsNothingBeforeItIsStored(t *testing.T) {
	t.Parallel()
	const reader, writer = "allow alice read topic orders", "allow bob write topic orders"
	const both = reader + "; " + writer
	for name, row := range map[string]struct {
		table string
		err   error
		want  string
	}{
		"source ACLs":            {spanTable(nil).Name, offsets.ErrUnavailable, reader},
		"release":                {releaseTable(nil).Name, offsets.ErrUnavailable, reader},
		"a retry cannot succeed": {releaseTable(nil).Name, offsets.ErrTableFull, both},
		"damaged table":          {spanTable(nil).Name, offsets.ErrCorrupt, both},
		"rejected release":       {releaseTable(nil).Name, offsets.ErrRejected, both},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, Config{ACLs: true}, nil, nil)
			f.grant(f.deps.Source, reader)
			require.NoError(t, f.sync())
			f.grant(f.deps.Source, writer)
			request := Request{Cutover: "1", Topics: f.deps.Topics(), WithSource: true}
			f.deps.Topics = func() []Topic { return nil }

			f.deps.Store = failingTable{f.store, row.table, row.err}
			_, err := f.Release(t.Context(), request)
			require.ErrorIs(t, err, row.err)
			f.requireTargetACLs(row.want)
			if errors.Is(row.err, offsets.ErrCorrupt) { // a damaged table does not recover by itself
				return
			}

			f.deps.Store = f.store
			_, err = f.Release(t.Context(), request)
			require.NoError(t, err)
			f.requireTargetACLs(both)
		})
	}
}

// lostStore is a store whose cluster is down.
type lostStore struct{ Store }

func (lostStore) LoadDocuments(context.Context, ...string) (offsets.Documents, error) {
	return nil, offsets.ErrUnavailable
}

func TestLostStateOnTheSourceIsNoOutageOfTheOwnStore(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.deps.Forward = lostStore{}
	_, err := f.Release(t.Context(), Request{Cutover: "1", Topics: f.deps.Topics(), WithSource: true})
	require.ErrorContains(t, err, offsets.ErrUnavailable.Error())
	require.NotErrorIs(t, err, offsets.ErrUnavailable)
}

func codes(released Released) (all []status.Code) {
	for i := range released.Warnings {
		all = append(all, released.Warnings[i].Code)
	}
	return slices.Compact(all)
}

// promote ends the mirroring of all topics and releases them.
func (f *fixture) promote(withSource bool) Released {
	f.t.Helper()
	topics := f.deps.Topics()
	f.deps.Topics = func() []Topic { return nil }
	released, err := f.Release(f.t.Context(), Request{Cutover: "1", Topics: topics, WithSource: withSource})
	require.NoError(f.t, err)
	return released
}

func TestCutoverDoesNotRestoreRevokedAccess(t *testing.T) {
	t.Parallel()
	const (
		consumer = "allow app read topic orders; allow app read group billing; "
		producer = "allow app write transactionalid tx+; allow app idempotentwrite cluster kafka-cluster; "
		writer   = "allow app write topic orders; "
		clients  = consumer + producer + writer
		mirror   = "allow mirror alter cluster kafka-cluster; "
	)
	noWriter := []status.Code{status.NoWriter}
	for name, tc := range map[string]struct {
		revoke, grant, want string
		warnings            []status.Code
	}{
		"nothing changes":          {want: clients},
		"the only writer":          {revoke: writer, want: consumer + producer, warnings: noWriter},
		"the only reader":          {revoke: consumer, want: producer + writer},
		"every ACL of the cluster": {revoke: clients, warnings: noWriter},
		"a DENY for the only writer": {
			grant: "deny app write topic *", want: clients + "deny app write topic orders", warnings: noWriter,
		},
		"a DENY for all writers": {grant: "deny * write topic orders", want: consumer + producer, warnings: noWriter},
		"a DENY on groups":       {grant: "deny app read group *", want: clients + "deny app read group *"},
		"a DENY for all transactions": {
			grant: "deny * write transactionalid *", want: consumer + writer + "allow app idempotentwrite cluster kafka-cluster",
		},
	} {
		for _, withSource := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/source=", withSource), func(t *testing.T) {
				t.Parallel()
				f := newFixture(t, Config{ACLs: true}, nil, nil)
				f.grant(f.deps.Source, clients)
				f.grant(f.deps.Target, mirror)
				require.NoError(t, f.sync())
				f.revoke(tc.revoke)
				f.grant(f.deps.Source, tc.grant)
				if !withSource { // a promote needs no round
					require.NoError(t, f.sync())
				}
				require.Equal(t, tc.warnings, codes(f.promote(withSource)))
				f.requireTargetACLs(mirror + tc.want)
			})
		}
	}
}

func TestPromoteNarrowsAPrefixThatTheSourceHasJustRestricted(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.grant(f.deps.Source, "allow app read topic ord+")
	require.NoError(t, f.sync())
	f.grant(f.deps.Source, "deny app read topic ord.secret+")
	f.promote(true)
	f.requireTargetACLs("allow app read topic orders")
}

func TestRejectedCreationDoesNotDelayARevocation(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.grant(f.deps.Source, "allow leaked read topic orders")
	require.NoError(t, f.sync())
	f.revoke("allow leaked read topic orders")
	f.grant(f.deps.Source, "deny leaked all topic orders; allow * describe topic orders")
	f.failCreations(kerr.PolicyViolation.Code)
	require.NoError(t, f.sync())
	f.requireTargetACLs("")
}

// downgrade gives a cluster the metadata version of Kafka 4.3, which does not match subnets.
func downgrade(t *testing.T, cluster *kfake.Cluster) {
	t.Helper()
	request := kmsg.NewPtrUpdateFeaturesRequest()
	request.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: "metadata.version", MaxVersionLevel: 30, UpgradeType: 3},
	}
	response, err := request.RequestWith(t.Context(), kfaketest.NewClient(t, cluster))
	require.NoError(t, err)
	require.Zero(t, response.ErrorCode)
}

func TestSubnetThatAClusterIgnoresGivesNoAccess(t *testing.T) {
	t.Parallel()
	const (
		app      = "allow app read topic orders; "
		group    = "allow app read group g; deny app read group * 10.0.0.0/8; "
		intern   = "allow intern write topic orders; "
		denial   = "deny intern all topic orders 10.0.0.0/8; "
		inSubnet = "allow shop write topic orders 10.0.0.0/8; "
	)
	for name, tc := range map[string]struct {
		oldSource, oldTarget bool
		want                 string
	}{
		"both match subnets": {want: app + group + intern + denial + inSubnet},
		"old source":         {oldSource: true, want: app + group + intern + denial},
		"old target":         {oldTarget: true, want: app + denial},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, Config{ACLs: true}, nil, nil)
			if tc.oldSource {
				downgrade(t, f.source)
			}
			if tc.oldTarget {
				downgrade(t, f.target)
			}
			f.grant(f.deps.Source, app+group+intern+denial+inSubnet)
			f.grant(f.deps.Target, denial)
			require.NoError(t, f.sync())
			require.Equal(t, tc.oldTarget, status.Has(f.Conditions(), status.SyncFailed))
			require.Equal(t, tc.oldTarget, len(f.promote(false).Unapplied) > 0)
			f.requireTargetACLs(tc.want)
		})
	}
}

func TestRetriedReleaseDoesNotGrantWhatWasRevokedMeanwhile(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.grant(f.deps.Source, "allow app write topic orders; allow leaked write topic orders")
	request := Request{Cutover: "1", Topics: f.deps.Topics(), WithSource: true}
	f.deps.Topics = func() []Topic { return nil }
	failing := f.failCreations(kerr.RequestTimedOut.Code)
	_, err := f.Release(t.Context(), request)
	require.Error(t, err)

	failing.Store(false)
	f.revoke("allow leaked write topic orders")
	_, err = f.Release(t.Context(), request)
	require.NoError(t, err)
	f.requireTargetACLs("allow app write topic orders")
}

func TestFailoverIgnoresTheDeletedACLsThatTheFirstVersionHasStored(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	now := time.Now()
	rows := map[string]span{complete: {}}
	rows[ownedKey(acl("allow app read topic orders"))] = span{Since: now}
	rows[ownedKey(acl("allow leaked write topic orders"))] = span{Until: now}
	require.NoError(t, spanTable(f.store).Update(t.Context(), slices.Collect(maps.Keys(rows)),
		func(key string, _ span, _ bool) (span, bool) { return rows[key], true }))
	f.promote(false)
	f.requireTargetACLs("allow app read topic orders")
}

// rejectingRow is a store that cannot write one row.
type rejectingRow struct {
	Store

	text string // a part of the row's key
}

func (s rejectingRow) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	if strings.HasPrefix(name, spanTable(nil).Name) && strings.Contains(string(next), s.text) {
		return offsets.ErrUnavailable
	}
	return s.Store.SwapDocument(ctx, name, old, next)
}

func TestInterruptedRoundStoresNoAllowWithoutItsDeny(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.grant(f.deps.Source, "allow * write topic orders; allow * write topic *; allow * write topic o+; deny eve write topic orders")
	f.deps.Store = rejectingRow{f.store, "User:eve"}
	require.ErrorIs(t, f.sync(), offsets.ErrUnavailable)

	f.deps.Store = f.store
	require.Empty(t, slices.DeleteFunc(f.promote(false).Changes, func(c Change) bool { return c.Action != Create }))
}

func TestOldSourceHasNoInfluenceOnTheGroupsOfMovedClients(t *testing.T) {
	t.Parallel()
	const moved = "allow app read topic orders; allow app read group billing"
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.grant(f.deps.Source, moved+"; allow other read group reports")
	require.NoError(t, f.sync())
	topics := f.deps.Topics()
	f.promote(true)
	f.revoke(moved + "; allow other read group reports")
	f.grant(f.deps.Source, "deny app all group *; deny app all topic ord+; allow eve write topic orders")
	require.NoError(t, f.sync())
	f.requireTargetACLs(moved)
	_, err := f.Release(t.Context(), Request{Cutover: "1", Topics: topics, WithSource: true}) // after a leader change
	require.NoError(t, err)
	f.requireTargetACLs(moved)
}

func TestFailoverDoesNotWaitForARoundThatHangsAndIsNotUndoneByIt(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	var mu sync.Mutex
	var topics []Topic
	for i := range 100 {
		topics = append(topics, Topic{Source: fmt.Sprint("t", i), Target: fmt.Sprint("t", i), Partitions: 1})
		require.NoError(t, f.target.CreateTopic(topics[i].Target, 1, nil))
	}
	request := Request{Cutover: "1", Topics: topics}
	f.deps.Topics = func() []Topic { mu.Lock(); defer mu.Unlock(); return topics }
	f.grant(f.deps.Source, "allow app write topic *")
	require.NoError(t, f.sync())

	hanging := make(chan struct{})
	resume := make(chan struct{})
	done := make(chan error)
	f.source.ControlKey(int16(kmsg.DescribeACLs), func(kmsg.Request) (kmsg.Response, error, bool) {
		f.source.DropControl()
		close(hanging)
		<-resume // the source answers no request at all
		return nil, nil, false
	})
	go func() { done <- f.sync() }()
	<-hanging
	mu.Lock()
	topics = nil
	mu.Unlock()
	started := time.Now()
	released, err := f.Release(t.Context(), request)
	t.Log("released 100 topics in", time.Since(started))
	close(resume)
	require.NoError(t, err)
	require.Len(t, released.Changes, 100)
	require.NoError(t, <-done)
	found, err := f.deps.Target.Admin.Bindings(t.Context())
	require.NoError(t, err)
	require.Len(t, found.All, 100+1, "with the direction tag")
}

func TestForgedSourceACLsGrantNothingOnOtherResources(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	var keys []string
	for _, b := range acls("allow bob write topic *; allow bob all cluster kafka-cluster; allow bob read topic salaries; " +
		"allow eve write transactionalid orders; allow bob read group __causeway.route; allow eve read group orders") {
		keys = append(keys, ownedKey(b))
	}
	require.NoError(t, spanTable(f.store).Update(t.Context(), keys, func(string, span, bool) (span, bool) { return span{}, true }))
	f.promote(false)
	f.requireTargetACLs("allow bob write topic orders")
}

func TestForgedCreatedACLsDeleteNothingOnOtherResources(t *testing.T) {
	t.Parallel()
	const others = "deny eve alter cluster kafka-cluster; deny eve all cluster kafka-cluster; deny eve read topic salaries"
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.grant(f.deps.Source, "allow alice read topic orders")
	f.grant(f.deps.Target, others)
	require.NoError(t, f.setOwned(t.Context(), acls(others), true))
	require.NoError(t, f.sync())
	f.requireTargetACLs("allow alice read topic orders; " + others)
}

func TestForgedSourceOfATargetTopicDoesNotExtendAPrefixedACL(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	require.NoError(t, f.target.CreateTopic("ordinary", 1, nil))
	f.grant(f.deps.Source, "allow eve read topic ord+")
	forged := topicconfig.Record{Sources: map[string]route.TopicID{"orders": {}}}
	require.NoError(t, topicconfig.Records(f.store).Update(t.Context(), []string{"ordinary"},
		func(string, topicconfig.Record, bool) (topicconfig.Record, bool) { return forged, true }))
	require.NoError(t, f.sync())
	f.requireTargetACLs("allow eve read topic orders")
}

func TestPrefixedACLIsReleasedOnlyIfTheCutoverCoversThePrefix(t *testing.T) {
	t.Parallel()
	const (
		prefixed = "allow app create topic ord+"
		literal  = "allow app create topic orders"
	)
	for name, tc := range map[string]struct {
		grant, want string
		change      func(*fixture)
		warnings    []status.Code
	}{
		"the whole prefix":       {want: prefixed},
		"a DENY for one name":    {grant: "deny app all topic ordinary", want: literal},
		"a foreign topic":        {want: literal, change: func(f *fixture) { require.NoError(f.t, f.target.CreateTopic("ordinary", 1, nil)) }},
		"a rename with a suffix": {want: literal, change: func(f *fixture) { f.deps.TargetName = func(name string) string { return name + ".a" } }},
		"a route can discover topics": {want: literal, change: func(f *fixture) {
			f.deps.MayMirror = func(context.Context, *Request) func(string) bool {
				return func(prefix string) bool { return prefix == "ord" }
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, Config{ACLs: true}, nil, nil)
			if tc.change != nil {
				tc.change(f)
			}
			f.grant(f.deps.Source, prefixed+"; allow app write topic orders")
			require.NoError(t, f.sync())
			f.grant(f.deps.Source, tc.grant)
			require.NoError(t, f.sync())
			forecast, err := f.AfterFailover(t.Context(), f.deps.Topics())
			require.NoError(t, err)
			if tc.want == literal {
				tc.warnings = []status.Code{status.PrefixNotReleased}
				require.Contains(t, statuses(f.Plan(t.Context()).Changes), "skipped:"+acl(prefixed).String()+"=")
			}
			require.Equal(t, tc.want == literal, status.Has(forecast.Limits, status.PrefixNotReleased))
			require.Equal(t, tc.warnings, codes(f.promote(false)))
			f.requireTargetACLs(tc.want + "; allow app write topic orders")
		})
	}
}

func TestTopicThatAnApplicationCreatedKeepsItsACLsAfterAnUndo(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.grant(f.deps.Source, "allow app create topic ord+; allow app read topic ord+")
	require.NoError(t, f.sync())
	topics := f.deps.Topics
	f.promote(true)
	require.NoError(t, f.target.CreateTopic("ordinary", 1, nil))
	f.deps.Topics = topics
	require.NoError(t, f.sync())
	f.requireTargetACLs("allow app read topic orders; allow app read topic ordinary; allow app create topic ordinary")
}

func TestConfigThatTheTargetRejectsIsListedBeforeAndAfterAFailover(t *testing.T) {
	t.Parallel()
	f := newFixture(t, syncExisting(), map[string]string{"segment.ms": "600000", "segment.bytes": "7000000"}, nil)
	f.restrict(kfaketest.ConfigRules{Rejected: []string{"segment.bytes"}})
	require.NoError(t, f.sync())
	require.Empty(t, f.Conditions())
	require.Equal(t, []string{"skipped:segment.bytes=7000000", "withheld:segment.ms=600000"}, statuses(f.Plan(t.Context()).Changes))
	f.source.Close()
	forecast, err := f.AfterFailover(t.Context(), f.deps.Topics())
	require.NoError(t, err)
	require.Equal(t, map[string]map[string]string{"orders": {"segment.ms": "600000"}}, forecast.Configs)
	require.True(t, status.Has(forecast.Limits, status.ConfigDiffers))
	require.NotEqual(t, "600000", f.targetConfigs()["segment.ms"], "a dry run has changed a config")
	require.Equal(t, []string{"skipped:segment.bytes=7000000"}, statuses(f.promote(false).Unapplied))
	require.Equal(t, "600000", f.targetConfigs()["segment.ms"])
}

// asApplied returns the result that a dry run predicts.
func asApplied(planned Released) Released {
	planned.Changes = slices.Clone(planned.Changes)
	for _, c := range pointers(planned.Changes) {
		if c.Status == Pending {
			c.Status = Applied
		}
	}
	return planned
}
