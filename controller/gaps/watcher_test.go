package gaps

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/offsets"
)

func TestUndoNamesTheTopicsOfTheLatestWrittenCutover(t *testing.T) {
	for name, test := range map[string]struct{ written, want []string }{
		"no writes":     {},
		"drill":         {written: []string{"orders"}, want: []string{"orders", "refunds"}},
		"earlier wave":  {written: []string{"users"}, want: []string{"users"}},
		"both cutovers": {written: []string{"users", "orders"}, want: []string{"orders", "refunds"}},
	} {
		t.Run(name, func(t *testing.T) {
			promoted := topicstate.State{Phase: topicstate.Promoted}
			records := map[string]*topicstate.Promotion{
				"users":   {State: promoted, Plan: "wave", At: time.Unix(1, 0)},
				"orders":  {State: promoted, Plan: "drill", At: time.Unix(2, 0)},
				"refunds": {State: promoted, Plan: "drill", At: time.Unix(2, 0)},
				"reviews": {State: topicstate.State{Phase: topicstate.Retired}, Plan: "drill", At: time.Unix(2, 0)},
			}
			known := map[string][]offsets.Gap{}
			for _, topic := range test.written {
				records[topic].Partitions = make([]topicstate.Offsets, 1)
				records[topic].Partitions[0].End = 1
				known[topic] = []offsets.Gap{{Kind: offsets.GapStranded}}
			}

			require.ElementsMatch(t, test.want, topicsToUndo(records, known))
		})
	}
}
