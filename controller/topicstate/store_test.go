package topicstate

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/offsets"
)

func TestRestoreOmitsAPromotionThatMayBeOutdated(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		listed   lineage.Promotion
		restored bool
	}{
		"the same promotion":               {lineage.Promotion{Plan: "saved"}, true},
		"an earlier promotion":             {lineage.Promotion{Plan: "other", Generation: 1, Ended: true}, true},
		"an ended promotion":               {lineage.Promotion{Plan: "saved", Generation: 2, Ended: true}, false},
		"a later promotion":                {lineage.Promotion{Plan: "other", Generation: 4}, false},
		"another one of this generation":   {lineage.Promotion{Plan: "other", Generation: 2}, false},
		"another one without a generation": {lineage.Promotion{Plan: "other"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leading := func() bool { return true }
			saved := offsets.Documents{}
			require.NoError(t, NewStore(saved, leading).Put(t.Context(), Change{
				Transitions: map[string]Transition{"orders": {State: state("promoted target", 2)}},
				Promoted:    map[string]*Promotion{"orders": {Plan: "saved"}},
			}))

			stored := offsets.Documents{}
			store := NewStore(stored, leading)
			require.NoError(t, store.Restore(t.Context(), saved, map[string]lineage.Promotion{"orders": test.listed}, func() error {
				maps.Copy(stored, saved)
				return nil
			}))
			require.Equal(t, test.restored, store.Table().Promoted["orders"] != nil)
		})
	}
}
