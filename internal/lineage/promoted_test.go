package lineage

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

// Two source topics can share a target topic, and only one of them may be promoted.
func TestWorkerKeepsThePromotionsOfARecord(t *testing.T) {
	w := NewWatch(Config{Route: "r"}, nil, &fakeCluster{}, hclog.NewNullLogger(), nil)
	w.setStored(map[string]string{"all": WithPromoted("", []Promotion{{Topic: "orders"}})})
	hop := Hop{Route: "r", Cluster: "a", Topic: "clicks"}
	for _, hops := range [][]Hop{nil, {hop}} {
		m, err := Parse(w.record("all", hops))
		require.NoError(t, err)
		require.Equal(t, []Promotion{{Topic: "orders"}}, m.Promoted)
		require.Len(t, m.Hops, len(hops))
	}
	require.Empty(t, WithPromoted(w.record("all", nil), nil))
}

func TestDelayedLoopCheckDoesNotHaltTheOppositeDirection(t *testing.T) {
	all := clusters{}
	forward := all.mirror("a", "b", "orders", "clicks")
	checker := NewChecker(CheckerConfig{}, CheckerDeps{Assigned: func() map[string]bool { return map[string]bool{"clicks": true} }})
	checker.Request(StepDeclare, forward.ends, forward.topics)
	checker.finish(StepAdmit, forward.topics, forward.Admit(t.Context(), forward.ends, forward.topics))

	_, topics := checker.due(StepDeclare)
	require.Empty(t, forward.Declare(t.Context(), topics))

	require.Contains(t, all["b"].records[Group(forward.cfg.Route)], "clicks")
	require.Empty(t, all.mirror("b", "a", "orders").start(t.Context()))
}

func TestPromotionFitsIntoAFullRecord(t *testing.T) {
	hop := Hop{Route: "r", Cluster: "a", Topic: "orders", Selection: &Selection{Include: []string{strings.Repeat("x", MaxBytes-150)}}}
	full, _ := Format([]Hop{hop}, MaxBytes)
	require.Greater(t, len(full), MaxBytes-150)
	text := WithPromoted(full, []Promotion{{Topic: strings.Repeat("t", 249)}})
	m, err := Parse(text)
	require.NoError(t, err)
	require.LessOrEqual(t, len(text), MaxBytes)
	require.Len(t, m.Hops, 1)
	require.Len(t, m.Promoted, 1)
}
