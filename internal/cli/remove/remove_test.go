package remove

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

type configs = map[string]string

func TestOnlyTheMirrorsTimestampConfigsAreRestored(t *testing.T) {
	t.Parallel()
	const kind, before, unlimited = topicconfig.TimestampType, topicconfig.TimestampBeforeMaxMs, topicconfig.Unlimited
	standby := configs{kind: "CreateTime", before: unlimited, topicconfig.RetentionMs: "-1"}
	defaults := configs{kind: "CreateTime", before: "60000", topicconfig.RetentionMs: "1000"}
	withheld := topicconfig.Record{Withheld: configs{kind: "LogAppendTime", before: "5", topicconfig.RetentionMs: "1"}}
	for name, test := range map[string]struct {
		topic topicConfigs
		want  configs
	}{
		"a standby gets the values of its source": {
			topicConfigs{created: true, record: withheld, set: standby, defaults: defaults},
			configs{kind: "LogAppendTime", before: "5"},
		},
		"the withheld values of a promoted topic are outdated": {
			topicConfigs{created: true, active: true, record: withheld, set: standby, defaults: defaults},
			configs{kind: admin.Inherit, before: admin.Inherit},
		},
		"applications keep their timestamps under another default": {
			topicConfigs{created: true, set: standby, defaults: configs{kind: "LogAppendTime"}},
			configs{before: admin.Inherit},
		},
		"an operator has changed the values": {
			topicConfigs{created: true, record: withheld, set: configs{kind: "LogAppendTime", before: "7"}, defaults: defaults},
			configs{},
		},
		"the configuration has chosen the values": {
			topicConfigs{
				created: true, set: standby, defaults: defaults,
				policy: topicconfig.Policy{Overrides: configs{before: unlimited}, Exclude: []string{kind}},
			},
			configs{},
		},
		"the topic existed before": {topicConfigs{record: withheld, set: standby, defaults: defaults}, configs{}},
		"a failback has lifted the topic's limit": {
			topicConfigs{record: topicconfig.Record{Lifted: configs{before: "9"}}, set: standby, defaults: defaults},
			configs{before: "9"},
		},
		"a failback has lifted the default": {
			topicConfigs{record: topicconfig.Record{Lifted: configs{before: "60000"}}, set: standby, defaults: defaults},
			configs{before: admin.Inherit},
		},
	} {
		require.Equal(t, test.want, test.topic.restored(), name)
	}
}

func TestOnlyOverridesWithTheDefaultValueAreOfferedForDropping(t *testing.T) {
	t.Parallel()
	topic := topicConfigs{defaults: configs{"retention.ms": "1000", "retention.bytes": "-1"}}
	overrides := configs{"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "compact"}
	require.Equal(t, []string{"retention.bytes"}, topic.redundant(overrides))
}

func TestLineageEntriesOfOtherDeploymentsStay(t *testing.T) {
	t.Parallel()
	hop := func(cluster string, producers ...int64) lineage.Hop {
		return lineage.Hop{Route: "r", Cluster: cluster, Topic: "t", Producers: producers, Renewed: time.Now().UnixMilli()}
	}
	for name, test := range map[string]struct {
		group          string
		hops           []lineage.Hop
		othersRun      bool
		promoted       bool
		remainingCount int
	}{
		"own":                                 {group: "r", hops: []lineage.Hop{hop("a", 5)}, othersRun: true},
		"own, under a former name":            {group: "former", hops: []lineage.Hop{hop("a", 5)}},
		"own, without producer IDs":           {group: "r", hops: []lineage.Hop{hop("a")}},
		"own, with a former producer ID":      {group: "r", hops: []lineage.Hop{hop("a", 5, 9)}, othersRun: true, promoted: true},
		"another source, in the same group":   {group: "r", hops: []lineage.Hop{hop("a", 5), hop("c", 9)}, remainingCount: 1},
		"a successor":                         {group: "next", hops: []lineage.Hop{hop("a", 9)}, remainingCount: 1},
		"a successor without producer IDs":    {group: "next", hops: []lineage.Hop{hop("a")}, remainingCount: 1},
		"a running successor of the own name": {group: "r", hops: []lineage.Hop{hop("a", 5, 9)}, othersRun: true, remainingCount: 1},
	} {
		dir := &direction{id: route.ID{Name: "r"}, producers: map[int64]bool{5: true}}
		if test.promoted {
			dir.states = map[string]topicstate.Record{"t": {State: topicstate.State{Active: topicstate.Target}}}
		}
		s := &site{
			directions: []*direction{dir},
			copies:     map[string]*mirrored{"t": {by: dir, source: "t", origins: []origin{{"a", "t"}}}},
			others:     otherWriters{topics: map[string]bool{}, sources: map[string]bool{}, running: test.othersRun},
		}
		text, _ := lineage.Format(test.hops, lineage.MaxBytes)
		changes := s.planLineage(map[string]groups.Offsets{lineage.Group(test.group): {{Topic: "t"}: {Metadata: text}}})

		require.Equal(t, test.remainingCount > 0, s.others.topics["t"], name)
		require.Equal(t, test.remainingCount == 0, len(changes) == 1 && changes[0].whole, name)
		rest, _ := lineage.Parse(s.withoutOwnEntries(lineage.Group(test.group), "t", text))
		require.Len(t, rest.Hops, test.remainingCount, name)
	}
}

func TestStateOutlastsAFailedStep(t *testing.T) {
	t.Parallel()
	var tried []string
	step := func(place, kind string, err error) *Leftover {
		return &Leftover{Place: place, Kind: kind, Action: Delete, remove: func(context.Context) error {
			tried = append(tried, place+" "+kind)
			return err
		}}
	}
	state := func(place string) *Leftover {
		leftover := step(place, "state", nil)
		leftover.needs = []string{place}
		return leftover
	}
	started := step("c", "membership", errors.New("the group has members"))
	started.guards = true
	report := &Report{Leftovers: []*Leftover{
		step("a", "groups", errors.New("denied")), step("a", "configs", nil), step("b", "groups", nil),
		started, step("c", "groups", nil), state("a"), state("b"), state("c"),
	}}

	report.apply(t.Context())
	require.Equal(t, []string{"a groups", "a configs", "b groups", "c membership", "b state"}, tried)
	require.True(t, report.Incomplete())
}

func TestSummaryDoesNotGrowWithTheTopics(t *testing.T) {
	t.Parallel()
	lines := func(topics int, details bool) int {
		s := &site{Set: &clients.Set{}}
		all := byTopic{}
		redundant := map[string][]string{}
		var changes []groupChange
		for i := range topics {
			name := fmt.Sprint("topic-", i)
			all[name] = configs{"retention.ms": strconv.Itoa(i), "retention.bytes": "-1"}
			redundant[name] = []string{"retention.bytes"}
			changes = append(changes, groupChange{name: name, whole: true})
		}
		report := &Report{Leftovers: s.describeGroups(changes, true)}
		report.Leftovers = append(report.Leftovers, s.describeChanges(all, nil)[0], s.describeOverrides(all, redundant)[0])

		text := report.Lines(details, true)
		for _, line := range text {
			require.Less(t, len(line), 200)
		}
		return len(text)
	}
	require.Equal(t, lines(10, false), lines(2000, false))
	require.Greater(t, lines(2000, true), 2000)
}
