package lineage

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

// Two source topics can share a target topic, and only one of them may be promoted.
func TestWorkerKeepsThePromotionsOfARecord(t *testing.T) {
	w := NewWatch(Config{Route: "r"}, nil, nil, hclog.NewNullLogger(), nil)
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
