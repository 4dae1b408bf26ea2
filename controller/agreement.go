package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller/assign"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// The leader publishes the fingerprints of its configuration, and a worker copies a topic only if its own are equal.
// docs/adr/038-agreement.md gives the reasons for the rules in this file.

// concurrentFingerprints limits how many fingerprints are written at the same time.
const concurrentFingerprints = 256

// publishedRoute returns the stored fingerprint of the whole route, or nil.
func publishedRoute(s *coordination.State) route.Digests {
	return s.Settings[route.FingerprintKey(route.AllTopics)].Digests
}

// decisiveDifferences returns the keys that select or change records, and whose values differ from those in other.
func (d *Discovery) decisiveDifferences(other route.Digests) []string {
	return slices.DeleteFunc(d.Fingerprints[route.AllTopics].Differences(other), func(key string) bool { return !slices.Contains(d.Decisive, key) })
}

// outdated returns the decisive keys that an earlier leader has changed after this process loaded its configuration.
// That happens if leadership passes to a process that a rolling change has not reached. Such a leader must not undo
// the change: it would drop new topics, and copy topics that are now filtered or excluded.
func (d *Discovery) outdated(s *coordination.State) []string {
	published := publishedRoute(s)
	loaded, _ := time.Parse(time.RFC3339Nano, published[route.MarkLoaded]) // the zero time if nothing is published
	// A time in the future comes from a wrong clock. No reload could end its effect.
	if d.Fingerprints == nil || !loaded.After(d.loaded) || loaded.After(time.Now()) {
		return nil
	}
	return d.decisiveDifferences(published)
}

// Outdated reports whether the configuration of this process is older than the one that a state of the route shows.
func (c *Controller) Outdated(s *coordination.State) bool {
	return len(c.discovery.Load().outdated(s)) > 0
}

// reportChange emits an event if the previous leader had another configuration. Without the event, a leader change
// could turn off group sync or ACL sync unnoticed, after the last process that had the feature has stopped.
func (t *Term) reportChange(d *Discovery) {
	published := publishedRoute(t.State())
	if keys := d.Fingerprints[route.AllTopics].Differences(published); published != nil && len(keys) > 0 {
		t.deps.Events.EmitStored(events.Event{
			Type:     events.ConfigChanged,
			Severity: events.Warning,
			Reason:   strings.Join(keys, ", "),
			Message:  "the configuration of the new leader " + t.deps.ID + " differs from that of the previous leader",
		})
	}
}

// publish stores the fingerprints that have changed.
func (t *Term) publish(ctx context.Context) error {
	return t.change(ctx, func(s *coordination.State) error { return t.publishLocked(ctx, s, nil) })
}

// publishLocked is like publish, for a caller that holds the write lock. The caller is about to create the given topics.
func (t *Term) publishLocked(ctx context.Context, s *coordination.State, creating []coordination.Topic) error {
	stored := route.PublishedFingerprints(s.Settings)
	next := t.fingerprints(s, stored, creating)
	write := func(topic string) error {
		if maps.Equal(stored[topic], next[topic]) {
			return nil
		}
		if err := t.cluster.Configure(ctx, route.FingerprintKey(topic), func(to *route.TopicSettings) { to.Digests = next[topic] }); err != nil {
			return fmt.Errorf("store the fingerprint of topic %s: %w", topic, err)
		}
		return nil
	}
	var group errgroup.Group
	group.SetLimit(concurrentFingerprints)
	for topic := range next {
		if topic != route.AllTopics {
			group.Go(func() error { return write(topic) })
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return write(route.AllTopics) // last, because it states which configuration has been published completely
}

// fingerprints returns the fingerprints to publish. The result has an empty entry for each one that must be deleted.
func (t *Term) fingerprints(s *coordination.State, stored route.Fingerprints, creating []coordination.Topic) route.Fingerprints {
	d := t.discovery.config.Load()
	var next route.Fingerprints
	if len(d.outdated(s)) > 0 {
		next = withOwnFilters(stored, d.Fingerprints)
	} else {
		next = d.replace(stored, t.differs(route.KeyOverrides))
	}
	if next[route.AllTopics][route.KeyInclude] == "" { // the workers do not compare their patterns
		return next
	}
	for _, topic := range slices.AppendSeq(slices.Clone(creating), maps.Values(s.Topics)) {
		if topic.Origin != coordination.OriginDiscovered && d.unselected(topic.Name) != "" {
			next.Set(topic.Name, route.MarkManual, "true")
		}
	}
	return next
}

// replace returns the fingerprints of a leader that is not outdated. With keepFilters, it removes no stored filter,
// because a process with other filters may have the newer file.
func (d *Discovery) replace(stored route.Fingerprints, keepFilters bool) route.Fingerprints {
	next := route.Fingerprints{}
	for topic, digests := range stored {
		next[topic] = nil
		if filter := digests[route.KeyOverrides]; filter != "" && keepFilters && topic != route.AllTopics {
			next.Set(topic, route.KeyOverrides, filter)
		}
	}
	for topic, digests := range d.Fingerprints {
		for key, digest := range digests {
			next.Set(topic, key, digest)
		}
	}
	if d.Fingerprints == nil {
		return next
	}
	loaded := stored[route.AllTopics][route.MarkLoaded]
	if loaded == "" || len(d.decisiveDifferences(stored[route.AllTopics])) > 0 {
		loaded = d.loaded.UTC().Format(time.RFC3339Nano)
	}
	next.Set(route.AllTopics, route.MarkLoaded, loaded)
	return next
}

// withOwnFilters returns the fingerprints of an outdated leader: the stored ones, and its own filters in addition. No
// worker has two filters for one topic, so a topic waits if the two differ.
func withOwnFilters(stored, own route.Fingerprints) route.Fingerprints {
	next := route.Fingerprints{}
	for topic, digests := range stored {
		next[topic] = maps.Clone(digests)
	}
	for topic, digests := range own {
		filter := digests[route.KeyOverrides]
		had := next[topic][route.KeyOverrides]
		if topic != route.AllTopics && !strings.Contains(had, filter) {
			next.Set(topic, route.KeyOverrides, had+filter)
		}
	}
	return next
}

// differs reports whether a live process has another value of a key than the leader.
func (t *Term) differs(key string) bool {
	for _, keys := range t.deps.Differences() {
		if slices.Contains(keys, key) {
			return true
		}
	}
	return false
}

// agreementConditions returns the conditions about the differences between the processes of the route.
func (t *Term) agreementConditions() (all []status.Condition) {
	if keys := t.discovery.config.Load().outdated(t.State()); len(keys) > 0 {
		all = append(all, status.LeaderOutdated.OfRoute("process "+t.deps.ID+" has an earlier value of "+strings.Join(keys, ", ")))
	}
	differences := t.deps.Differences()
	if len(differences) == 0 {
		return all
	}
	c := status.ConfigurationDiffers.OfRoute("")
	byKeys := map[string][]string{}
	c.Workers = slices.Sorted(maps.Keys(differences))
	for _, id := range c.Workers {
		keys := strings.Join(differences[id], ", ")
		byKeys[keys] = append(byKeys[keys], id)
	}
	var details []string
	for _, keys := range slices.Sorted(maps.Keys(byKeys)) {
		details = append(details, keys+" in "+human.And(byKeys[keys]))
	}
	c.Message = "compared with the leader " + t.deps.ID + ": " + strings.Join(details, "; ")
	// A digest does not show which topics the other patterns select, so any topic that is not mirrored may be wanted.
	if t.differs(route.KeyInclude) {
		for _, topic := range slices.Sorted(maps.Keys(t.Excluded())) {
			if !selection.Reserved(topic) && !t.State().Excluded[topic] {
				all = append(all, status.PatternsDiffer.Of(status.ScopeTopic, topic, strconv.Quote(topic)+" is not mirrored"))
			}
		}
	}
	return append(all, c)
}

// avoided returns the workers that get no new partitions, because the partitions might wait there. If they are the
// majority, as at the end of a rolling restart, none is avoided: the remaining workers could not carry the whole load.
func (t *Term) avoided(workers []assign.Worker) map[string]bool {
	d := t.discovery.config.Load()
	differences := t.deps.Differences()
	avoided := map[string]bool{}
	live := 0
	for _, w := range workers {
		if !w.Live {
			continue
		}
		live++
		if slices.ContainsFunc(differences[w.ID], func(key string) bool { return slices.Contains(d.Decisive, key) }) {
			avoided[w.ID] = true
		}
	}
	if 2*len(avoided) > live || len(d.outdated(t.State())) > 0 {
		return nil
	}
	return avoided
}
