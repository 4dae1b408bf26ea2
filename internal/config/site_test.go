package config

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

const threeSites = `
clusters: {a: {bootstrap: ["a:1"]}, b: {bootstrap: ["b:1"]}, c: {bootstrap: ["c:1"]}}
routes: [{name: ab, source: a, target: b, topics: {include: [orders]}}]
`

func TestTheSiteOfTheStateLimitsEachDirection(t *testing.T) {
	t.Parallel()
	const (
		lost        = status.StateOnSource
		independent = "coordination: {zookeeper: 'zk1,zk2/x', zookeeper_site: independent}\n"
	)
	for text, want := range map[string]struct{ forward, reverse status.Code }{
		"coordination: {zookeeper: zk1}":                    {status.ZooKeeperSiteUnknown, status.ZooKeeperSiteUnknown},
		"coordination: {zookeeper: zk1, zookeeper_site: a}": {forward: lost},
		"coordination: {zookeeper: zk1, zookeeper_site: b}": {reverse: lost},
		"coordination: {zookeeper: zk1, zookeeper_site: c}": {},
		independent: {},
		independent + "offsets: {zookeeper: 'ZK2:2181/y'}":              {},
		independent + "offsets: {zookeeper: zk3}":                       {status.CheckpointSiteUnknown, status.CheckpointSiteUnknown},
		independent + "offsets: {zookeeper_by_source: {a: zka}}":        {forward: lost},
		independent + "offsets: {zookeeper_by_source: {a: zk1, b: zk}}": {reverse: lost},
		"coordination: {backend: kafka}":                                {},
		"coordination: {backend: kafka, kafka: {cluster: a}}":           {forward: lost},
		"coordination: {backend: kafka, kafka: {cluster: b}}":           {reverse: lost},
	} {
		f := decodeZooKeeper(t, threeSites+text)
		require.NoError(t, f.ValidateCoordination(), text)
		forward, err := f.ForRoute(&route.Spec{Name: "ab"})
		require.NoError(t, err, text)
		reverse, err := f.ForRoute(&route.Spec{Name: "ab", Direction: route.Reverse, Source: "b", Target: "a"})
		require.NoError(t, err, text)

		require.Equal(t, want.forward, limitOf(forward), text)
		require.Equal(t, want.reverse, limitOf(reverse), text)
		foreseen := forward.StateLostWith(&forward.Target, &forward.Source) != ""
		require.Equal(t, want.reverse == lost, foreseen, text)
	}
}

func limitOf(r *Route) status.Code {
	for _, limit := range r.StateLimits() {
		return limit.Code
	}
	return ""
}

func TestAWrongZooKeeperSiteIsRejected(t *testing.T) {
	t.Parallel()
	f := decodeZooKeeper(t, threeSites+"coordination: {zookeeper: zk1, zookeeper_site: renamed}")
	for _, text := range []string{ZooKeeperSiteKey, `"renamed"`, "a, b, c, " + IndependentSite} {
		require.ErrorContains(t, f.ValidateCoordination(), text)
	}

	f = decodeZooKeeper(t, threeSites+"coordination: {backend: kafka, zookeeper_site: a}")
	require.ErrorContains(t, f.ValidateCoordination(), ZooKeeperSiteKey)
}
