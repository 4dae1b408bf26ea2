package topology

import (
	"context"
	"fmt"
	"sort"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// emptyCatalog discards every update.
type emptyCatalog struct{ coordination.Catalog }

func (emptyCatalog) Update(_ context.Context, change func(old []byte) ([]byte, error)) error {
	_, err := change(nil)
	return err
}

// A cutover that has passed the check would otherwise fail later, when it stores the reverse direction.
func TestCatalogStoresAllOriginalNamesThatPassTheCheck(t *testing.T) {
	t.Parallel()
	names := func(count int) map[string]string {
		originals := map[string]string{}
		for i := range count {
			originals[fmt.Sprintf("copy.%0100d", i)] = fmt.Sprintf("%0100d", i)
		}
		return originals
	}
	refused := sort.Search(10_000, func(count int) bool { return checkSize(names(count)) != nil })

	err := coordination.UpdateRoutes(t.Context(), emptyCatalog{}, func(stored *coordination.StoredRoutes) error {
		stored.Routes = []route.Spec{{Name: "default", Direction: route.Reverse, OriginalNames: names(refused - 1)}}
		return nil
	})
	require.NoError(t, err)
}
