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
