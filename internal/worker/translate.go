package worker

import (
	"context"
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Translate implements api.Translator.
func (e *Engine) Translate(ctx context.Context, p route.Partition, at route.Offset) (api.Translation, error) {
	one, err := e.Connector.Translate(ctx, p, at)
	if errors.Is(err, connector.ErrNotAssigned) {
		err = fmt.Errorf("%w: %w", control.ErrNotFound, err)
	}
	return translated(one), err
}

// TranslateGroup implements api.Translator.
func (e *Engine) TranslateGroup(ctx context.Context, group string) (all []api.Translation, err error) {
	found, err := e.Connector.TranslateGroup(ctx, group)
	for _, one := range found {
		all = append(all, translated(one))
	}
	return all, err
}

func translated(t connector.Translation) api.Translation {
	return api.Translation{
		Topic: t.Source.Topic, Partition: t.Source.Partition, Offset: int64(t.Offset), TargetTopic: t.Target.Topic,
		TargetPartition: t.Target.Partition, TargetOffset: int64(t.TargetOffset), Exact: t.Exact, Reason: t.Reason,
	}
}
