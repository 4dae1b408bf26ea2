package handler

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// renames returns a configuration with one rule for each pair of a pattern and a name.
func renames(pairs ...string) (cfg Config) {
	for pair := range slices.Chunk(pairs, 2) {
		cfg.Rules = append(cfg.Rules, Rule{Match: pair[0], Rename: pair[1]})
	}
	return cfg
}

// reversed returns the handler of the reverse direction.
func reversed(t require.TestingT, cfg Config, reverse Reverse) *Handler {
	cfg.Reverse = &reverse
	h, err := New(cfg, "dca1", "sjc1")
	require.NoError(t, err)
	return h
}

func TestRulesRenameAndReverse(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ match, rename, source, target string }{
		{`prod\.(.*)`, "$1", "prod.orders", "orders"},
		{`^prod[.](.+)$`, "{target}.$1", "prod.orders", "dca1.orders"},
		{`(.*)\.v1`, "$1_old", "orders.v1", "orders_old"},
		{`(\w+)\.(\w+)`, "$2-$1", "eu.orders", "orders-eu"},
		{`(eu|us)\.(.*)`, "$2.$1", "us.a.b", "a.b.us"},
		{`team(\d)`, "t$10", "team7", "t70"},
		{`(prod)\.(.*)`, "$2", "prod.orders", "orders"},
		{`logs-.*`, "{source}.{topic}", "logs-app", "sjc1.logs-app"},
		{`logs-.*`, "$0.copy", "logs-app", "logs-app.copy"},
		{`prod\.(.*?)(-v2)?`, "x.$1$2", "prod.orders", "x.orders"},
		{`a.b`, "c", "a.b", "c"},
	} {
		cfg := renames(row.match, row.rename)
		require.Equal(t, row.target, build(t, cfg).TargetName(row.source), row.match)
		require.Equal(t, "other", build(t, cfg).TargetName("other"), row.match)
		back := reversed(t, cfg, Reverse{Include: []string{row.match}})
		require.Equal(t, row.source, back.TargetName(row.target), row.match)
	}
	require.Equal(t, "a-b", build(t, renames("a.b", "c")).TargetName("a-b"), "a plain name matches only itself")
}

func TestRenameThatDropsAPartOfTheNameIsIrreversible(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ match, rename, source, other string }{
		{"orders-.*", "orders", "orders-eu", "orders-us"},
		{`.*\.(.*)`, "$1", "eu.orders", "us.orders"},
		{`(east|west)\.(.*)`, "$2", "east.orders", "west.orders"},
		{`(?:prod\.)?(.*)`, "$1", "prod.orders", "orders"},
		{`prod.(.*)`, "$1", "prod.orders", "prod-orders"},
	} {
		cfg := renames(row.match, row.rename)
		h := build(t, cfg)
		topic, err := h.Topic(row.source)
		require.NoError(t, err)
		require.Equal(t, "orders", topic.Target, row.match)
		require.NotEmpty(t, topic.Irreversible, row.match)
		require.True(t, h.Merged(row.source, row.other), row.match)
		alignment, err := h.Align(row.source, 1, 1)
		require.NoError(t, err)
		_, ownProducerID := alignment.Target(0)
		require.True(t, ownProducerID, row.match)
		require.NotEqual(t, row.source, reversed(t, cfg, Reverse{Include: []string{".*"}}).TargetName("orders"), row.match)
	}

	h := build(t, renames(`.*\.(.*)`, "$1"))
	require.False(t, h.Merged("eu.orders", "orders"), "a topic that the rule does not match stays a standby")
}

func TestRuleOverridesWhetherTopicsAreShared(t *testing.T) {
	t.Parallel()
	for _, all := range []bool{false, true} {
		h := build(t, Config{Shared: all, Rules: []Rule{{Match: "logs", Shared: new(!all)}}})
		logs, err := h.Topic("logs")
		require.NoError(t, err)
		require.Equal(t, !all, logs.Shared)
		orders, err := h.Topic("orders")
		require.NoError(t, err)
		require.Equal(t, all, orders.Shared)
	}
}

func TestFirstRuleWithASettingApplies(t *testing.T) {
	t.Parallel()
	h := build(t, Config{Rename: "x.{topic}", Rules: []Rule{
		{Match: "logs-audit", Limits: &Limits{}, Configs: map[string]string{"retention.ms": "-1"}},
		{Match: "logs-.*", Limits: &Limits{RecordsPerSecond: 5}, Configs: map[string]string{"retention.ms": "1000"}},
		{Match: "logs-(.*)", Rename: "$1", ReplicationFactor: 2},
		{Match: "logs-app", Rename: "shadowed", Filter: &FilterConfig{Tombstones: DropTombstones}},
		{Match: ".*", ReplicationFactor: 3, Configs: map[string]string{"retention.ms": "7", "min.insync.replicas": "2"}},
	}})

	audit, err := h.Topic("logs-audit")
	require.NoError(t, err)
	require.Equal(t, Topic{
		Source: "logs-audit", Target: "audit", Mapped: "audit", ReplicationFactor: 2,
		Configs: map[string]string{"retention.ms": "-1", "min.insync.replicas": "2"},
		Rules: map[string]int{
			"limits": 0, "configs.retention.ms": 0, "rename": 2, "replication_factor": 2, "configs.min.insync.replicas": 4,
		},
	}, audit, "a topic without a filter or a transform has no record function, so its batches stay raw")

	app, err := h.Topic("logs-app")
	require.NoError(t, err)
	require.Equal(t, "app", app.Target)
	require.Equal(t, Limits{RecordsPerSecond: 5}, app.Limits)
	require.Equal(t, "1000", app.Configs["retention.ms"])
	require.NotNil(t, app.Records)

	other, err := h.Topic("orders")
	require.NoError(t, err)
	require.Equal(t, "x.orders", other.Target)
	require.EqualValues(t, 3, other.ReplicationFactor)
}

func TestAmbiguousNamesAreReversedByTheirOriginals(t *testing.T) {
	t.Parallel()
	cfg := renames(`prod\.(.*)`, "$1", "east|west", "sales")
	cfg.Rules = append(cfg.Rules, Rule{Match: `prod\..*`, Configs: map[string]string{"retention.ms": "5"}})
	originals := map[string]string{"orders": "prod.orders", "forged": "payroll", "sales": "east"}

	back := reversed(t, cfg, Reverse{Include: []string{".*"}, OriginalNames: originals})
	require.Equal(t, "prod.orders", back.TargetName("orders"))
	require.Equal(t, "5", back.Configs("orders")["retention.ms"], "the rules still match the original name")
	require.Equal(t, "logs", back.TargetName("logs"), "a new topic keeps its name if the patterns select that name")
	require.Equal(t, "forged", back.TargetName("forged"), "stored state cannot choose a name that the rules do not give")
	require.Empty(t, back.TargetName("sales"), "merged topics cannot be separated")

	back = reversed(t, cfg, Reverse{Include: []string{`prod\..*`}})
	require.Equal(t, "prod.logs", back.TargetName("logs"))

	back = reversed(t, cfg, Reverse{Include: []string{".*"}, Exclude: []string{`prod\.old`}})
	require.Equal(t, "prod.old", back.TargetName("old"), "the copy of an excluded topic does not return under another name")
}

// For any rules, Sources must list every topic that has a target name, and the reverse direction must restore its name.
func TestReversalModel(t *testing.T) {
	t.Parallel()
	available := [][2]string{
		{`p\.(.*)`, "$1"},
		{`p\.(.*)`, "q.$1"},
		{`(.*)\.a`, "$1"},
		{`(.*)\.(.*)`, "$2.$1"},
		{`(.*)\.(.*)`, "$1$2"},
		{`q\..*`, "{topic}.a"},
		{"a", "b"},
		{`p\.a|b`, "q"},
		{"q.a", "{topic}"},
	}
	name := rapid.StringMatching(`[abpq](\.[abpq]){0,2}`)
	rapid.Check(t, func(t *rapid.T) {
		cfg := Config{Rename: rapid.SampledFrom([]string{"", "p.{topic}"}).Draw(t, "rename")}
		for _, pair := range rapid.SliceOfN(rapid.SampledFrom(available), 0, 4).Draw(t, "rules") {
			cfg.Rules = append(cfg.Rules, Rule{Match: pair[0], Rename: pair[1]})
		}
		forward, err := New(cfg, "sjc1", "dca1")
		require.NoError(t, err)
		topic, err := forward.Topic(name.Draw(t, "topic"))
		require.NoError(t, err)

		named, derived := forward.Sources(topic.Target)
		require.Contains(t, slices.Concat(named, derived), topic.Source)
		for _, source := range slices.Concat(named, derived) {
			require.Equal(t, topic.Target, forward.TargetName(source))
		}

		back := reversed(t, cfg, Reverse{OriginalNames: map[string]string{topic.Target: topic.Source}})
		if len(named) > 1 {
			require.Empty(t, back.TargetName(topic.Target))
		} else {
			require.Equal(t, topic.Source, back.TargetName(topic.Target))
		}
	})
}
