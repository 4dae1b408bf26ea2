package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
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

// agreement publishes the fingerprints of the leader's configuration, and compares that configuration with those of the
// other processes. A worker copies a topic only if its own fingerprints equal the published ones.
// docs/adr/038-agreement.md gives the reasons for the rules in this file.
type agreement struct {
	id          string // the ID of this process
	events      *events.Log
	cluster     coordination.Cluster
	config      *atomic.Pointer[Discovery]
	differences func() map[string][]string
	afterReload bool // see Deps.StartedAfterReload
	writer      *writer
}

// concurrentFingerprints limits how many fingerprints are written at the same time. A store commits concurrent writes
// together, and one rule can give thousands of topics a fingerprint.
const concurrentFingerprints = 2048

// publishedRoute returns the stored fingerprint of the whole route, or nil.
func publishedRoute(s *coordination.State) route.Digests {
	return s.Settings[route.FingerprintKey(route.AllTopics)].Digests
}

// decisiveDifferences returns the keys that select or change records, and whose values differ from those in other.
func (d *Discovery) decisiveDifferences(other route.Digests) []string {
	return slices.DeleteFunc(d.Fingerprints[route.AllTopics].Differences(other), func(key string) bool {
		return !slices.Contains(d.Decisive, key)
	})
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

// reportChange emits an event if the previous leader had another configuration. Without the event, a leader change
// could turn off group sync or ACL sync unnoticed, after the last process that had the feature has stopped.
func (a *agreement) reportChange() {
	cfg := a.config.Load()
	published := publishedRoute(a.cluster.State())
	severity := events.Warning
	if a.afterReload { // a reload can restart the reverse direction, whose previous leader then had the old file
		severity = events.Info
	}
	if keys := cfg.Fingerprints[route.AllTopics].Differences(published); published != nil && len(keys) > 0 {
		a.events.EmitStored(events.Event{
			Type:     events.ConfigChanged,
			Severity: severity,
			Reason:   strings.Join(keys, ", "),
			Message:  "the configuration of the new leader " + a.id + " differs from that of the previous leader",
		})
	}
}

// publish stores the fingerprints that have changed.
func (a *agreement) publish(ctx context.Context) error {
	return a.writer.change(ctx, func(state *coordination.State) error { return a.publishLocked(ctx, state, nil) })
}

// publishLocked is like publish, for a caller that holds the write lock. The caller is about to create the given topics.
func (a *agreement) publishLocked(ctx context.Context, state *coordination.State, creating []coordination.Topic) error {
	stored := route.PublishedFingerprints(state.Settings)
	next := a.fingerprints(state, stored, creating)
	write := func(topic string) error {
		if maps.Equal(stored[topic], next[topic]) {
			return nil
		}
		setDigests := func(to *route.TopicSettings) { to.Digests = next[topic] }
		if err := a.cluster.Configure(ctx, route.FingerprintKey(topic), setDigests); err != nil {
			return fmt.Errorf("store the digest of the settings of topic %s: %w", topic, err)
		}
		return nil
	}

	var group errgroup.Group
	group.SetLimit(concurrentFingerprints)
	for topic := range next {
		if topic != route.AllTopics && !maps.Equal(stored[topic], next[topic]) {
			group.Go(func() error { return write(topic) })
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return write(route.AllTopics) // last, because it states which configuration has been published completely
}

// fingerprints returns the fingerprints to publish. The result has an empty entry for each one that must be deleted.
func (a *agreement) fingerprints(
	state *coordination.State, stored route.Fingerprints, creating []coordination.Topic,
) route.Fingerprints {
	cfg := a.config.Load()
	topics := slices.AppendSeq(slices.Clone(creating), maps.Values(state.Topics))
	own := cfg.fingerprintsOf(topics)
	var next route.Fingerprints
	if len(cfg.outdated(state)) > 0 {
		next = withOwnFilters(stored, own)
	} else {
		next = cfg.replace(stored, own, a.differs(route.KeyFilters))
	}

	if next[route.AllTopics][route.KeyInclude] == "" { // the workers do not compare their patterns
		return next
	}
	for _, topic := range topics {
		if topic.Origin != coordination.OriginDiscovered && cfg.unselected(topic.Name) != "" {
			next.Set(topic.Name, route.MarkManual, "true")
		}
	}
	return next
}

// fingerprintsOf returns Discovery.Fingerprints, completed with those of the given topics.
func (d *Discovery) fingerprintsOf(topics []coordination.Topic) route.Fingerprints {
	if d.Fingerprints == nil || d.TopicFingerprint == nil {
		return d.Fingerprints
	}
	all := maps.Clone(d.Fingerprints)
	for _, topic := range topics {
		if digests := d.TopicFingerprint(topic.Name); len(digests) > 0 {
			all[topic.Name] = digests
		}
	}
	return all
}

// replace returns the fingerprints of a leader that is not outdated. With keepFilters, it removes no stored filter,
// because a process with other filters may have the newer file.
func (d *Discovery) replace(stored, own route.Fingerprints, keepFilters bool) route.Fingerprints {
	next := route.Fingerprints{}
	for topic, digests := range stored {
		next[topic] = nil
		if filter := digests[route.KeyFilters]; filter != "" && keepFilters && topic != route.AllTopics {
			next.Set(topic, route.KeyFilters, filter)
		}
	}
	for topic, digests := range own {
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
		filter := digests[route.KeyFilters]
		had := next[topic][route.KeyFilters]
		if topic != route.AllTopics && !strings.Contains(had, filter) {
			next.Set(topic, route.KeyFilters, had+filter)
		}
	}
	return next
}

// differs reports whether a live process has another value of a key than the leader.
func (a *agreement) differs(key string) bool {
	for _, keys := range a.differences() {
		if slices.Contains(keys, key) {
			return true
		}
	}
	return false
}

// conditions returns the conditions about the differences between the processes of the route. excluded holds the source
// topics that are not mirrored.
func (a *agreement) conditions(excluded map[string]string) (all []status.Condition) {
	if keys := a.config.Load().outdated(a.cluster.State()); len(keys) > 0 {
		all = append(all, status.LeaderOutdated.OfRoute(
			"process "+a.id+" has an earlier value of "+strings.Join(keys, ", "),
		))
	}
	differences := a.differences()
	if len(differences) == 0 {
		return all
	}

	differs := status.ConfigurationDiffers.OfRoute("")
	byKeys := map[string][]string{}
	differs.Workers = slices.Sorted(maps.Keys(differences))
	for _, id := range differs.Workers {
		keys := strings.Join(differences[id], ", ")
		byKeys[keys] = append(byKeys[keys], id)
	}
	var details []string
	for _, keys := range slices.Sorted(maps.Keys(byKeys)) {
		details = append(details, keys+" in "+human.And(byKeys[keys]))
	}
	differs.Message = "compared with the leader " + a.id + ": " + strings.Join(details, "; ")

	// A digest does not show which topics the other patterns select, so any topic that is not mirrored may be wanted.
	// The condition applies to all of these topics, but does not name them, because most of them are not wanted.
	unmirrored := slices.DeleteFunc(slices.Sorted(maps.Keys(excluded)), func(topic string) bool {
		return selection.IsPlatformTopic(topic) || a.cluster.State().Excluded[topic]
	})
	for _, id := range differs.Workers {
		if len(unmirrored) > 0 && slices.Contains(differences[id], route.KeyInclude) {
			message := "compare " + route.KeyInclude + " of process " + id + " with that of the leader " + a.id
			all = append(all, status.PatternsDiffer.Of(status.ScopeResource, id, message).For(unmirrored...))
		}
	}
	return append(all, differs)
}

// avoided returns the workers that get no new partitions, because the partitions might wait there. If they are the
// majority, as at the end of a rolling restart, none is avoided: the remaining workers could not carry the whole load.
func (a *agreement) avoided(workers []assign.Worker) map[string]bool {
	cfg := a.config.Load()
	differences := a.differences()
	avoided := map[string]bool{}
	live := 0
	for _, w := range workers {
		if !w.Live {
			continue
		}
		live++
		if slices.ContainsFunc(differences[w.ID], func(key string) bool { return slices.Contains(cfg.Decisive, key) }) {
			avoided[w.ID] = true
		}
	}

	if 2*len(avoided) > live || len(cfg.outdated(a.cluster.State())) > 0 {
		return nil
	}
	return avoided
}
