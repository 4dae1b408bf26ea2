package handler

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

func location(cluster, topic string, id byte) Location {
	return Location{ClusterID: cluster, Topic: topic, TopicID: route.TopicID{id}}
}

// copyRecord passes a record through a route with `loops: drop`, and reports whether the route copies it.
func copyRecord(t *testing.T, r *batch.Record, source, target Location) bool {
	t.Helper()
	provenance, err := NewProvenance(source, target)
	require.NoError(t, err)
	verdict, err := provenance.Wrap(nil)(r)
	require.NoError(t, err)
	require.NotEqual(t, batch.Keep, verdict, "Keep would forward the record without the header")
	return verdict == batch.Changed
}

func TestOnlyARecordThatWasInTheTargetIsDropped(t *testing.T) {
	t.Parallel()
	via := location("B", "t", 2)
	for name, row := range map[string]struct {
		origin, target Location
		copied         bool
	}{
		"back to the origin":               {location("A", "t", 1), location("A", "t", 1), false},
		"without topic IDs":                {location("A", "t", 0), location("A", "t", 0), false},
		"the origin has been upgraded":     {location("A", "t", 0), location("A", "t", 1), false},
		"the target reports no topic ID":   {location("A", "t", 1), location("A", "t", 0), false},
		"another cluster":                  {location("A", "t", 0), location("C", "t", 0), true},
		"another cluster with the same ID": {location("A", "t", 1), location("A", "t", 3), true},
		"a topic with a shorter name":      {location("A", "t2", 0), location("A", "t", 0), true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			record := &batch.Record{Value: []byte("v")}
			require.True(t, copyRecord(t, record, row.origin, via))
			require.Equal(t, row.copied, copyRecord(t, record, via, row.target))
		})
	}
}

// Loop detection halts a ring, but it may lack the ACLs to see one. The headers then end the loop.
func TestTombstoneVisitsEachClusterOfARingOnce(t *testing.T) {
	t.Parallel()
	a := location("A", "t", 0)
	b := location("B", "t", 0)
	c := location("C", "t", 3)
	own := batch.Header{Key: "trace", Value: []byte("B/t/")}
	tombstone := &batch.Record{Key: []byte("k"), Headers: []batch.Header{own}}

	require.True(t, copyRecord(t, tombstone, c, a))
	require.True(t, copyRecord(t, tombstone, a, b))
	require.False(t, copyRecord(t, tombstone, b, c))
	require.Nil(t, tombstone.Value)
	require.Equal(t, []batch.Header{
		own,
		{Key: "causeway.provenance", Value: []byte("C/t/AwAAAAAAAAAAAAAAAAAAAA")},
		{Key: "causeway.provenance", Value: []byte("A/t/")},
	}, tombstone.Headers)
}

func TestProvenanceFollowsTheFilterAndTheTransform(t *testing.T) {
	t.Parallel()
	provenance, err := NewProvenance(location("A", "t", 0), location("B", "t", 0))
	require.NoError(t, err)
	records := provenance.Wrap(func(r *batch.Record) (batch.Verdict, error) {
		if r.Key == nil {
			return batch.Drop, nil
		}
		r.Headers = append(r.Headers, batch.Header{Key: "added"})
		return batch.Changed, nil
	})

	verdict, err := records(&batch.Record{})
	require.NoError(t, err)
	require.Equal(t, batch.Drop, verdict)

	record := &batch.Record{Key: []byte("k")}
	_, err = records(record)
	require.NoError(t, err)
	require.Equal(t, []batch.Header{{Key: "added"}, {Key: ProvenanceHeader, Value: []byte("A/t/")}}, record.Headers)
}

func TestProvenanceNeedsLocationsThatDiffer(t *testing.T) {
	t.Parallel()
	for name, pair := range map[string][2]Location{
		"no source cluster ID":            {location("", "t", 0), location("B", "t", 2)},
		"no target cluster ID":            {location("A", "t", 1), location("", "t", 0)},
		"one cluster ID and no topic IDs": {location("X", "t", 0), location("X", "t", 0)},
		"one cluster ID and one topic ID": {location("X", "t", 1), location("X", "t", 0)},
	} {
		_, err := NewProvenance(pair[0], pair[1])
		require.ErrorContains(t, err, "route.loops", name)
	}
}
