package metasync

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// Forecast is what a failover of the whole route would do.
type Forecast struct {
	// ACLs are those that the target need not have while the topics are mirrored: those that the failover would create,
	// and those that are never copied back.
	ACLs []admin.Binding
	// Created and Deleted are the changes that the failover would make to the ACLs of the target.
	Created, Deleted []admin.Binding
	// OwnerGrants are the ACLs of the target that a revocation on the source does not remove.
	OwnerGrants []OwnerGrant
	// Configs are the configs that the failover would set, by target topic.
	Configs map[string]map[string]string
	// Synced is true for the target topics that config sync changes. A change that it holds is no difference there.
	Synced map[string]bool
	// Limits have the codes config_differs and prefix_not_released.
	Limits []status.Condition
	// Originals are the arguments for topicconfig.Policy.WithoutStandbySettings, by source topic.
	Originals map[string]topicconfig.Original
}

// AfterFailover returns the result of a dry run for all topics of the route. It does not need the source.
func (s *Syncer) AfterFailover(ctx context.Context, topics []Topic) (Forecast, error) {
	result, err := s.Release(ctx, Request{Topics: topics, WholeRoute: true, DryRun: true})
	forecast := Forecast{ACLs: result.ignored, Configs: map[string]map[string]string{}, Limits: result.limits}
	forecast.Synced = result.synced
	forecast.OwnerGrants = result.grants
	for _, c := range pointers(result.Changes) {
		switch {
		case c.Action == Create:
			forecast.ACLs = append(forecast.ACLs, c.binding)
			forecast.Created = append(forecast.Created, c.binding)
		case c.Action == Delete && c.Kind == ACLs:
			forecast.Deleted = append(forecast.Deleted, c.binding)
		case c.Action == Set && c.Status == Pending:
			forecast.Configs[c.Topic] = topicconfig.With(forecast.Configs[c.Topic], map[string]string{c.Name: c.Desired})
		}
	}
	for _, c := range pointers(result.Unapplied) {
		if c.lost {
			forecast.Limits = append(forecast.Limits,
				status.ConfigDiffers.Of(status.ScopeTopic, c.source, fmt.Sprintf("a failover cannot %s: %s", c, c.Reason)))
		}
	}
	if err != nil {
		return forecast, err
	}
	forecast.Originals, err = s.forecastOriginals(ctx, topics)
	return forecast, err
}
