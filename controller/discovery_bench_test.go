package controller

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	fingerprints "github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	benchTopics = 20_000
	benchTeams  = 200
)

// BenchmarkDiscovery times discovery without rules, and with one rule for each team. The first round assigns all topics,
// and the round after a reload applies new rules to them.
func BenchmarkDiscovery(b *testing.B) {
	for _, row := range []struct{ name, match, rename string }{
		{"no rules", "", ""},
		{"prefixes", `prod\.team%d\.(.*)`, "team%d.$1"},
		{"infixes", `(.*)\.team%d\.(.*)`, "team%d.$1.$2"},
		{"unmatched", `prod\.other%d\.(.*)`, "other%d.$1"}, // discovery suggests corrections for such rules
	} {
		b.Run(row.name, func(b *testing.B) {
			var rules []handler.Rule
			for team := 0; team < benchTeams && row.match != ""; team++ {
				rules = append(rules, handler.Rule{
					Match:   fmt.Sprintf(row.match, team),
					Rename:  fmt.Sprintf(row.rename, team),
					Configs: map[string]string{"retention.ms": "86400000"},
				})
			}
			benchDiscovery(b, rules)
		})
	}
}

func benchDiscovery(b *testing.B, rules []handler.Rule) {
	b.Helper()
	cfg := DefaultConfig()
	cfg.Discovery = discoveryOf(b, rules)
	r := newRig(b, cfg, "w1")
	var running sync.WaitGroup
	running.Go(func() { _ = r.Run(b.Context()) }) // it ends with the context
	b.Cleanup(running.Wait)
	var term *Term
	testkit.Await(b, func() (err error) {
		term, err = r.Term()
		return err
	})
	round := func() float64 {
		start := time.Now()
		require.NoError(b, term.Discoverer.Refresh(b.Context()))
		return time.Since(start).Seconds()
	}

	r.source.set(func() {
		for i := range benchTopics {
			r.source.counts[fmt.Sprintf("prod.team%d.events-%d", i%benchTeams, i)] = 1
		}
	})
	first := round()
	require.Len(b, term.State().Topics, benchTopics)

	start := time.Now()
	reloaded := discoveryOf(b, rules)
	r.discovery.Store(&reloaded) // SetDiscovery would start a concurrent round
	round()
	afterReload := time.Since(start).Seconds()

	for b.Loop() {
		round()
	}
	b.ReportMetric(first, "s/first-round")
	b.ReportMetric(afterReload, "s/after-reload")
}

// discoveryOf returns the discovery of a route that selects all topics. Only the benchmark starts its rounds.
func discoveryOf(b *testing.B, rules []handler.Rule) Discovery {
	b.Helper()
	file := config.Default()
	file.Route.Topics.Include = []string{".*"}
	file.Route.Topics.Rules = rules
	settings := file.SectionRoute()
	mapping, err := settings.Handler()
	require.NoError(b, err)
	filter, err := settings.Filter()
	require.NoError(b, err)

	return Discovery{
		Interval:         time.Hour,
		First:            time.Hour,
		Expand:           true,
		SkipReason:       func(topic string) string { return filter.DiscoverySkipReason(topic, mapping.TargetName) },
		Exclusion:        filter.Exclusion,
		Lists:            filter.Lists(),
		TargetName:       mapping.TargetName,
		Merged:           mapping.Merged,
		Fingerprints:     fingerprints.Fingerprints(settings, mapping),
		TopicFingerprint: fingerprints.TopicFingerprints(mapping),
	}
}
