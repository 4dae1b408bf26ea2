package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Rebind makes the clusters that are at the route's addresses now the route's source and target. When it returns, all
// clients of this process use them, and the other processes follow within a few seconds. It changes nothing if no cluster
// was replaced. After an error, call it again.
//
// Promoted topics stay promoted. Their checkpoints keep the IDs of the old topics, so a worker treats them like the
// checkpoints of recreated topics. The caller must replace the checkpoints of each topic that it resumes.
//
// Errors: route.ErrNotLeader, and route.ErrInvalid if a cluster was replaced and the route has assigned topics. The
// other errors are retriable.
func (c *Controller) Rebind(ctx context.Context) error {
	term, err := c.Term()
	if err != nil {
		return err
	}
	source, sourceErr := c.deps.Source.Unbound.ClusterID(ctx)
	target, targetErr := c.deps.Target.Unbound.ClusterID(ctx)
	oldSource, oldTarget, recordErr := c.deps.Binding.Refresh(ctx)
	stored, storeErr := c.deps.Store.Route(ctx)
	if err = errors.Join(sourceErr, targetErr, recordErr, storeErr); err != nil {
		return fmt.Errorf("compare the cluster IDs of route %s: %w", c.file.RouteName().Key(), err)
	}
	newSource := coordination.IsReplaced(oldSource, source) || coordination.IsReplaced(stored.SourceCluster, source)
	newTarget := coordination.IsReplaced(oldTarget, target) || coordination.IsReplaced(stored.TargetCluster, target)
	if !newSource && !newTarget {
		return nil
	}
	change := fmt.Sprintf("the IDs of %s and %s were %s and %s, and are %s and %s now",
		c.deps.Source.Config.Label(), c.deps.Target.Config.Label(), oldSource, oldTarget, source, target)
	if topics := term.Topics(); len(topics) > 0 {
		return fmt.Errorf("%w: a cluster was replaced (%s), but route %s still mirrors %d topics, such as %s; fail them over or remove them first",
			route.ErrInvalid, change, c.file.RouteName().Key(), len(topics), topics[0])
	}
	if !newTarget { // a new target has no lineage records
		if err = c.unbindPromotions(ctx, cmp.Or(stored.SourceCluster, oldSource)); err != nil {
			return fmt.Errorf("keep the promotions in the route's lineage records on the target: %w", err)
		}
	}
	err = offsets.UpdateRoute(ctx, c.deps.Store, stored, func(r *offsets.Route) bool {
		if coordination.IsReplaced(r.TargetCluster, target) {
			r.ProducerID = -1 // the new target may give the old ID to an application
		}
		r.SourceCluster = cmp.Or(source, r.SourceCluster)
		r.TargetCluster = cmp.Or(target, r.TargetCluster)
		return true
	})
	if err != nil {
		return fmt.Errorf("store the cluster IDs: %w", err)
	}
	// The route record is last, because no process uses the new cluster until then.
	if err = c.deps.Binding.Rebind(ctx, source, target); err == nil {
		c.deps.Events.Emit(events.Event{
			Type:     events.RouteRecovered,
			Severity: events.Info,
			Message:  "the route now uses a replaced cluster",
			Reason:   change,
		})
	}
	return err
}

// unbindPromotions removes the ID of the old source from the promotions in the lineage records. They then match the old and the
// new source, so an interrupted Rebind loses none. The next renewal of the lineage records adds the current ID.
func (c *Controller) unbindPromotions(ctx context.Context, oldSource string) error {
	return ignoreDenial(c.changeLineage(ctx, func(stored map[string]string) map[string]string {
		changed := map[string]string{}
		for target, text := range stored {
			all := lineage.Promoted(text)
			for i := range all {
				if all[i].Cluster == oldSource {
					all[i].Cluster = ""
					changed[target] = lineage.WithPromoted(text, all)
				}
			}
		}
		return changed
	}))
}
