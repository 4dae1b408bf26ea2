package coordination

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// ProbeTimeout limits how long a starting process tries to read the ID of an unreachable Kafka cluster. After this
	// time, the process continues to start without the ID.
	ProbeTimeout       = 2 * time.Second
	checkRetryInterval = 5 * time.Second
	checkTimeout       = 30 * time.Second
)

// Probe reads the ID of a Kafka cluster. The ID is empty if the brokers do not report one.
type Probe func(ctx context.Context) (string, error)

// RouteCheck prevents a process from using state that belongs to another route. It compares the configuration of the
// process with the stored Route record at three points:
//
//   - Verify, before the process joins. This check uses only the Kafka cluster IDs that can be read within
//     ProbeTimeout, so that startup does not depend on Kafka. Only a controller whose bootstrap addresses have changed
//     waits for the IDs.
//   - Watch, when a cluster ID becomes readable later. If the ID differs from the record, the process leaves.
//   - Admit, before a worker creates a target topic or writes to it. Both cluster IDs are known at that point, so this
//     check guarantees that no records are copied for the wrong route.
//
// A cluster with another ID does not stop the process if it has replaced the route's cluster at the recorded address,
// or if all topics of the route are promoted. The route then runs, and its Binding makes that cluster count as
// unreachable.
//
// Each value of the record is stored by the first process that knows the value. A ZooKeeper tree that uReplicator
// created has no record yet.
type RouteCheck struct {
	Store RouteStore
	// Route holds the offsets group and the topic rename pattern of the process, if the process knows them.
	Route Route
	// TargetTopic returns the target topic for a source topic, or "" if the process does not know the mapping or does
	// not select the topic. The function may be nil.
	TargetTopic func(topic string) string
	// Deselected reports whether the configuration no longer selects the topic with a recorded target topic, which may then
	// differ from the result of TargetTopic. It may be nil.
	Deselected func(recorded string) bool
	// Source and Target read the IDs of the two Kafka clusters. Each is nil if the process has no configuration for
	// that cluster.
	Source, Target Probe
	// SourceBootstrap and TargetBootstrap are the configured bootstrap addresses. A controller records them, and compares
	// them with the recorded addresses while it cannot read a cluster ID.
	SourceBootstrap, TargetBootstrap []string
	// WorkerOnly is set if the process cannot become the leader. It then neither records addresses nor waits for an ID.
	WorkerOnly bool
	// Binding is refreshed after each successful comparison. It may be nil.
	Binding *Binding
	// Owners holds the target topics that TargetTopic is compared with. It may be nil.
	Owners *ownership.Table
	// Hint is RouteMismatchError.Hint.
	Hint string
	Log  hclog.Logger

	// The cluster IDs that Source and Target have returned. Admit does not read them, so it may run during Watch.
	sourceID, targetID string
}

// Verify waits until the record is readable, and returns a *RouteMismatchError if it belongs to another route. It returns
// nil if ctx ends first.
func (c *RouteCheck) Verify(ctx context.Context) error {
	c.probe(ctx, ProbeTimeout)
	return c.check(ctx)
}

// Watch repeats the comparison when a cluster ID that Verify could not read becomes readable. It returns a
// *RouteMismatchError, or nil when ctx ends.
func (c *RouteCheck) Watch(ctx context.Context) error {
	for (c.Source != nil || c.Target != nil) && backoff.Sleep(ctx, checkRetryInterval) {
		if !c.probe(ctx, checkTimeout) {
			continue
		}
		if err := c.check(ctx); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return nil
}

// probe reads the Kafka cluster IDs that are still unknown. It sets c.Source or c.Target to nil after a
// successful read, and reports whether it learned a new ID.
func (c *RouteCheck) probe(ctx context.Context, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	source := c.sourceID
	target := c.targetID
	var probes sync.WaitGroup
	for probe, id := range map[*Probe]*string{&c.Source: &c.sourceID, &c.Target: &c.targetID} {
		if *probe == nil {
			continue
		}
		probes.Go(func() {
			if read, err := (*probe)(ctx); err == nil {
				*id, *probe = read, nil
			}
		})
	}
	probes.Wait()
	return source != c.sourceID || target != c.targetID
}

// check merges this process's route configuration into the stored route record. It retries until it has a result or ctx
// ends. The only error that it returns is *RouteMismatchError.
func (c *RouteCheck) check(ctx context.Context) error {
	for {
		err := c.checkOnce(ctx)
		if _, mismatch := errors.AsType[*RouteMismatchError](err); mismatch {
			return err
		}
		if err == nil || ctx.Err() != nil {
			return nil //nolint:nilerr // the process is stopping
		}
		c.Log.Warn("failed to compare the configuration with the stored route record; retrying",
			"record", c.Store.RouteLocation(), "error", err, "backoff", checkRetryInterval)
		backoff.Sleep(ctx, checkRetryInterval)
		c.probe(ctx, checkTimeout)
	}
}

// checkOnce makes one attempt of check.
func (c *RouteCheck) checkOnce(ctx context.Context) error {
	if err := c.checkRecord(ctx); err != nil {
		return err
	}
	if err := c.checkMapping(ctx); err != nil {
		return err
	}
	if c.Binding == nil {
		return nil
	}
	_, _, err := c.Binding.Refresh(ctx)
	return err
}

// checkRecord checks the route record. A route that has only promoted topics copies nothing, so its clusters may differ.
func (c *RouteCheck) checkRecord(ctx context.Context) error {
	compareErr := c.compare(ctx, false)
	if compareErr == nil || c.Owners == nil {
		return compareErr
	}

	onlyPromoted, err := c.Owners.OnlyPromoted(ctx)
	if err != nil {
		return err
	}
	if !onlyPromoted {
		return compareErr
	}
	return c.compare(ctx, true)
}

// compare merges the configuration into the route record. With anyClusters, it accepts every address and every cluster
// ID.
func (c *RouteCheck) compare(ctx context.Context, anyClusters bool) error {
	return c.Store.UpdateRoute(ctx, func(recorded *Route) error {
		own := c.Route
		own.Token = rand.Text()
		var sourceErr, targetErr error
		own.SourceID, sourceErr = c.identify(end{
			key:               "route.source.bootstrap",
			addresses:         c.SourceBootstrap,
			id:                c.sourceID,
			read:              c.Source == nil,
			recordedID:        recorded.SourceID,
			recordedAddresses: &recorded.SourceBootstrap,
		}, anyClusters)
		own.TargetID, targetErr = c.identify(end{
			key:               "route.target.bootstrap",
			addresses:         c.TargetBootstrap,
			id:                c.targetID,
			read:              c.Target == nil,
			recordedID:        recorded.TargetID,
			recordedAddresses: &recorded.TargetBootstrap,
		}, anyClusters)
		if err := c.mismatch(recorded.Merge(own)); err != nil {
			return err
		}
		return errors.Join(sourceErr, targetErr)
	})
}

// end is the source or the target, as this process and the route record know it.
type end struct {
	key               string
	addresses         []string
	id                string
	read              bool // the cluster has responded
	recordedID        string
	recordedAddresses *string
}

// checkMapping compares the target topic of each selected topic that the route mirrors.
func (c *RouteCheck) checkMapping(ctx context.Context) error {
	if c.Owners == nil || c.TargetTopic == nil {
		return nil
	}
	targets, err := c.Owners.Targets(ctx, c.TargetTopic)
	if err != nil {
		return err
	}
	rejected, err := c.Owners.CheckTargets(ctx, targets)
	if err != nil {
		return err
	}

	var differences []Difference
	var remedy string
	for _, topic := range slices.Sorted(maps.Keys(rejected)) {
		e, remapped := errors.AsType[*ownership.RemappedError](rejected[topic])
		if remapped && (c.Deselected == nil || !c.Deselected(e.Recorded)) {
			differences = append(differences, Difference{Key: "the target of topic " + topic, Recorded: e.Recorded, Own: e.Own})
			remedy = cmp.Or(remedy, route.RenameRemedy(e.Route, topic, e.Recorded))
		}
	}
	if differences == nil {
		return nil
	}
	return &RouteMismatchError{Location: c.Store.RouteLocation(), Differences: differences, Hint: "The name of a mirrored topic cannot change: " + remedy}
}

// Scope implements ownership.Table.Scope. It uses the recorded cluster IDs, so it works while a cluster is down.
func (c *RouteCheck) Scope(ctx context.Context) (s ownership.Scope, err error) {
	err = c.Store.UpdateRoute(ctx, func(r *Route) error {
		s = ownership.Scope{Source: r.SourceID, Target: r.TargetID, Record: r.Token}
		s.Confirmed = r.SourceID+r.SourceBootstrap != "" && r.TargetID+r.TargetBootstrap != ""
		return nil
	})
	return s, err
}

// identify returns the cluster ID that must match the route record, or "" for a replaced cluster. If the ID of the
// route's cluster was read, identify stores the configured addresses. Otherwise at least one configured address must
// already be in the record.
//
// Controllers need this check, because Admit runs only on workers. Without the check, a controller of another route
// could become the leader. That controller would stop this route's topics and assign its own topics to the workers.
func (c *RouteCheck) identify(e end, anyCluster bool) (string, error) {
	isOwn := func(address string) bool { return slices.Contains(e.addresses, address) }
	accepted := anyCluster || slices.ContainsFunc(strings.Split(*e.recordedAddresses, ","), isOwn)
	switch {
	case accepted && IsReplaced(e.recordedID, e.id):
		return "", nil
	case c.WorkerOnly || len(e.addresses) == 0:
	case e.read:
		*e.recordedAddresses = strings.Join(e.addresses, ",")
	case *e.recordedAddresses != "" && !accepted:
		return "", fmt.Errorf("%s: cannot read the cluster ID from %s, and the recorded route uses other addresses (%s); "+
			"the controller waits until it can read the cluster ID, which must match the ID in the recorded route",
			e.key, strings.Join(e.addresses, ","), *e.recordedAddresses)
	}
	return e.id, nil
}

// Admit is a connector.AdmitFunc. It stores the cluster IDs, and rejects all topics if the record is for another route.
func (c *RouteCheck) Admit(
	ctx context.Context, sourceID, targetID string, targets map[string]string,
) (map[string]error, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	own := c.Route
	own.SourceID = sourceID
	own.TargetID = targetID
	own.Token = rand.Text()
	var mismatch error
	err := c.Store.UpdateRoute(ctx, func(recorded *Route) error {
		mismatch = c.mismatch(recorded.Merge(own))
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("check the route record: %w", err)
	}
	rejected := map[string]error{}
	if mismatch != nil {
		for topic := range targets {
			rejected[topic] = mismatch
		}
	}
	return rejected, nil
}

func (c *RouteCheck) mismatch(differences []Difference) error {
	if differences == nil {
		return nil
	}
	return &RouteMismatchError{Location: c.Store.RouteLocation(), Differences: differences, Hint: c.Hint}
}
