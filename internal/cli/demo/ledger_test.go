package demo

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// Each case has nine records, of which the first six are acknowledged. Partition 0 has the records 0, 3 and 6.
func TestLedgerCounts(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		read    []int
		audits  [][]int
		trimmed [partitions]bool
		want    Counts
	}{
		"unread records are not missed": {read: []int{0, 1, 4}, want: Counts{Written: 6, Read: 3}},
		"read again":                    {read: []int{0, 3, 0, 3, 0}, want: Counts{Written: 6, Read: 2, Repeated: 3}},
		"skipped":                       {read: []int{3}, want: Counts{Written: 6, Read: 1, Missed: 1}},
		"acknowledgement lost":          {read: []int{0, 3, 6}, want: Counts{Written: 7, Read: 3}},
		"stranded records are not missed": {
			read: []int{0, 6}, audits: [][]int{{1, 1, 1, 0, 0, 1}}, want: Counts{Written: 7, Read: 2, Stranded: 2},
		},
		"back on the cluster that has them": {audits: [][]int{{1, 1, 1, 0, 0, 0}, {1, 1, 1, 1, 1, 1}}, want: Counts{Written: 6}},
		"failed writes are not stranded":    {audits: [][]int{{1, 1, 1, 1, 1, 1, 0, 0}}, want: Counts{Written: 6}},
		"stored twice":                      {audits: [][]int{{2, 1, 1, 1, 1, 1}}, want: Counts{Written: 6, Duplicates: 1}},
		"deleted by retention": {
			audits: [][]int{{0, 1, 0, 1, 0, 1}}, trimmed: [partitions]bool{true, true}, want: Counts{Written: 6, Stranded: 2},
		},
	} {
		var l ledger
		l.acknowledged(l.reserve(9), 6)
		for _, number := range row.read {
			l.consumed(number)
		}
		for _, copies := range row.audits {
			l.audited(copies, row.trimmed)
		}
		require.Equal(t, row.want, l.counts(), name)
	}
}
