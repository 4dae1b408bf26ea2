package demo

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func TestVerdictFailsForMissedAndDuplicatedRecords(t *testing.T) {
	t.Parallel()
	type counts = map[string]int
	for name, row := range map[string]struct {
		stored, processed counts
		ok                bool
	}{
		"read again":              {counts{"1": 1, "2": 1}, counts{"1": 1, "2": 2}, true},
		"read but never mirrored": {counts{"1": 1}, counts{"1": 1, "2": 1}, true},
		"missed":                  {counts{"1": 1, "2": 1}, counts{"1": 2}, false},
		"stored twice":            {counts{"1": 2}, counts{"1": 2}, false},
	} {
		_, ok := judge(row.stored, row.processed)
		require.Equal(t, row.ok, ok, name)
	}
}

func TestTallyCountsMissedAndRepeatedRecords(t *testing.T) {
	t.Parallel()
	var reader tally
	for _, value := range []string{"0", "1", "6", "6", "19", "other"} {
		reader.read(value)
	}
	require.Equal(t, counts{next: [failoverPartitions]int{2, 4}, missed: 2, repeated: 1}, reader.snapshot())
	require.False(t, reader.snapshot().passed(0), "four partitions have had no record")
}
