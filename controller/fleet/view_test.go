package fleet

import (
	"context"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/route"
)

// emptySource is a source cluster that lists no offsets.
type emptySource struct{ controller.Kafka }

func (emptySource) Ends(context.Context, []route.Partition) (map[route.Partition]route.Offset, error) {
	return map[route.Partition]route.Offset{}, nil
}

func (s emptySource) LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error) {
	return s.Ends(ctx, parts)
}

func noTargetName(string) string { return "" }
