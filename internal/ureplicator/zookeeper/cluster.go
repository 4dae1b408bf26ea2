package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
)

// Names that uReplicator uses in a cluster's ZooKeeper tree, and timing constants.
const (
	drainTag         = "blacklisted"
	excludedNode     = "BLACKLISTED_TOPICS"
	keyBalancing     = "AutoBalancing"
	balancingOn      = "enable"
	balancingOff     = "disable"
	refreshInterval  = 50 * time.Millisecond // minimum time between two snapshots
	ownWriteHoldTime = 5 * time.Second       // time within which watches are expected to report a write
	replicas         = 1
)

// keyOrigin is the simple field of an ideal state that holds coordination.Topic.Origin.
const keyOrigin = "CAUSEWAY_ORIGIN"

// cluster implements coordination.Cluster for one term of leadership in Helix. It serves reads from memory. The data
// comes from ZooKeeper watches. The leader's own writes are applied on top of that data until the watches report them.
type cluster struct {
	term    *helix.Leadership
	cluster helix.Cluster
	log     hclog.Logger
	woken   chan struct{}

	mu         sync.Mutex
	state      *coordination.State
	changed    chan struct{}
	wrote      map[string]ownWrite // topics whose last write the watches may not have reported yet
	tagged     map[string]ownTag   // changes to the workers' drain tags that the watches may not have reported yet
	seen       map[string]seenTopic
	balance    bool
	excluded   map[string]bool
	pins       map[route.Partition]string
	settings   map[string]route.TopicSettings // by topic; omits topics without settings
	unreadable map[string]int32               // topics whose ideal state has become unreadable, with the last readable version
	warned     map[string]bool                // problems with ideal states that have already been logged
}

// ownWrite is the latest ideal state of a topic that this leader knows without a watch event. The leader either wrote
// this ideal state, or read it after a rejected write.
type ownWrite struct {
	topic  coordination.Topic
	record *helix.Record // nil if the topic was deleted
	gone   bool
	at     time.Time
}

// ownTag is this leader's latest change to the Helix tag that marks a worker as draining. Tags have no version, so the
// leader cannot tell whether data from a ZooKeeper watch is older or newer than its own change. The leader therefore
// uses its own change until ownWriteHoldTime has passed.
type ownTag struct {
	draining bool
	at       time.Time
}

// seenTopic caches a parsed ideal state.
type seenTopic struct {
	record  *helix.Record
	version int32
	topic   coordination.Topic
}

func newCluster(t *helix.Leadership, name helix.Cluster, log hclog.Logger) *cluster {
	return &cluster{
		term:       t,
		cluster:    name,
		log:        log,
		woken:      make(chan struct{}, 1),
		changed:    make(chan struct{}),
		state:      &coordination.State{},
		wrote:      map[string]ownWrite{},
		tagged:     map[string]ownTag{},
		seen:       map[string]seenTopic{},
		balance:    true,
		excluded:   map[string]bool{},
		pins:       map[route.Partition]string{},
		settings:   map[string]route.TopicSettings{},
		unreadable: map[string]int32{},
		warned:     map[string]bool{},
	}
}

// prepare reads the state that helix.Term does not watch, and publishes the first snapshot.
func (c *cluster) prepare(ctx context.Context) error {
	if err := c.readBalancing(ctx); err != nil {
		return err
	}
	if err := c.readExcluded(ctx); err != nil {
		return err
	}
	if err := c.readPins(ctx); err != nil {
		return err
	}
	if err := c.readSettings(ctx); err != nil {
		return err
	}
	c.refresh()
	return nil
}

// follow publishes a new state after each change, until ctx ends.
func (c *cluster) follow(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.term.Changed():
		case <-c.holdExpiry(): // the leader's own tag change has expired; use the tags from ZooKeeper again
		case <-c.woken:
			// Both reads must run, because each one also sets its watch again.
			balancingErr := c.readBalancing(ctx)
			excludedErr := c.readExcluded(ctx)
			if err := errors.Join(balancingErr, excludedErr); err != nil && ctx.Err() == nil {
				c.log.Warn("failed to read the cluster settings from ZooKeeper", "error", err)
			}
		}
		c.refresh()
		backoff.Sleep(ctx, refreshInterval)
	}
}

// holdExpiry returns a timer channel for this leader's recent changes to Helix tags, or nil if there are none. For a
// limited time, each change overrides the data from the ZooKeeper watches. The channel fires when that time ends for
// the oldest change.
func (c *cluster) holdExpiry() <-chan time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.tagged) == 0 {
		return nil
	}
	left := ownWriteHoldTime
	for _, own := range c.tagged {
		left = min(left, ownWriteHoldTime-time.Since(own.at))
	}
	return time.After(left)
}

// wake is the watch callback for the znodes that cluster reads itself.
func (c *cluster) wake() { backoff.Wake(c.woken) }

func (c *cluster) configPath() string {
	return c.cluster.Root() + "/CONFIGS/CLUSTER/" + string(c.cluster)
}

func (c *cluster) excludedPath() string { return c.cluster.Root() + "/" + excludedNode }

func (c *cluster) readBalancing(ctx context.Context) error {
	record, _, err := c.term.Session().GetRecord(ctx, c.configPath(), c.wake)
	if errors.Is(err, helix.ErrNotFound) {
		return c.watchForCreation(ctx, c.configPath())
	}
	if errors.Is(err, helix.ErrMalformed) || errors.Is(err, helix.ErrEmpty) {
		c.log.Warn("ignoring malformed cluster settings", "path", c.configPath(), "error", err)
		return nil // keep the previous or default settings
	}
	if err != nil {
		return fmt.Errorf("read the cluster's settings: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.balance = record.Simple[keyBalancing] != balancingOff
	return nil
}

// watchForCreation sets a watch for the creation of a znode. ZooKeeper does not set a watch when a read finds no znode.
func (c *cluster) watchForCreation(ctx context.Context, path string) error {
	found, _, err := c.term.Session().Exists(ctx, path, c.wake)
	if found { // the znode was created after the failed read
		c.wake()
	}
	return err
}

func (c *cluster) readExcluded(ctx context.Context) error {
	names, err := c.term.Session().Children(ctx, c.excludedPath(), c.wake)
	if errors.Is(err, helix.ErrNotFound) {
		err = c.watchForCreation(ctx, c.excludedPath())
	}
	if err != nil {
		return fmt.Errorf("read the excluded topics: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.excluded = map[string]bool{}
	for _, name := range names {
		c.excluded[name] = true
	}
	return nil
}

// readPins reads which partitions are pinned to which workers. An unreadable record is logged and skipped.
func (c *cluster) readPins(ctx context.Context) error {
	tree := helix.NewSubtree(c.term.Session(), c.cluster.Property(propertyNode, pinsNode), 2, c.log)
	if err := tree.Refresh(ctx); err != nil {
		return fmt.Errorf("read the pins: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, v := range tree.Records() {
		topic, name, _ := strings.Cut(key, "/")
		if p, ok := parsePartition(name); ok && v.Record.Simple[fieldWorker] != "" {
			c.pins[route.Partition{Topic: topic, Partition: p}] = v.Record.Simple[fieldWorker]
		}
	}
	return nil
}

// State implements coordination.Cluster.
func (c *cluster) State() *coordination.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// Changed implements coordination.Cluster.
func (c *cluster) Changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// refresh builds a new state snapshot from the data of the ZooKeeper watches.
func (c *cluster) refresh() {
	instances := c.term.Instances()
	names := c.term.Resources()
	resources := make([]helix.Resource, 0, len(names))
	for _, name := range names {
		if r, ok := c.term.Resource(name); ok {
			resources = append(resources, r)
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	state := &coordination.State{
		Topics:      make(map[string]coordination.Topic, len(resources)),
		Unreadable:  map[string]bool{},
		Workers:     make(map[string]coordination.Worker, len(instances)),
		Views:       make(map[string]coordination.Assignment, len(resources)),
		Maintenance: c.term.Maintenance(),
	}

	for _, i := range instances {
		state.Workers[i.Name] = coordination.Worker{
			ID:       i.Name,
			Live:     i.Live(),
			Draining: slices.Contains(i.Tags, drainTag),
			Disabled: !i.Enabled,
		}
	}

	seen := make(map[string]seenTopic, len(resources))
	for _, r := range resources {
		if r.Ideal != nil {
			c.classifyLocked(state, seen, r)
		}
		state.Views[r.Name] = viewOf(r)
	}

	maps.DeleteFunc(c.unreadable, func(name string, _ int32) bool { return !state.Unreadable[name] })
	c.seen = seen
	now := time.Now()
	for name, own := range c.wrote {
		current, ok := state.Topics[name]
		if own.gone != ok && (own.gone || current.Version >= own.topic.Version) || now.Sub(own.at) > ownWriteHoldTime {
			delete(c.wrote, name)
		}
	}
	maps.DeleteFunc(c.tagged, func(_ string, own ownTag) bool { return now.Sub(own.at) >= ownWriteHoldTime })
	c.publishLocked(state)
}

// publish calls the function change with c.mu held, and then publishes a new state snapshot. The maps c.excluded,
// c.pins and c.settings are shared with earlier snapshots, so change must replace these maps instead of modifying them.
func (c *cluster) publish(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	c.publishLocked(new(*c.state))
}

// publishLocked adds this leader's own writes to a state snapshot, and makes that snapshot current.
func (c *cluster) publishLocked(state *coordination.State) {
	state.Balancing = c.balance
	state.Excluded = c.excluded
	state.Pins = c.pins
	state.Settings = c.settings
	if len(c.wrote) > 0 {
		state.Topics = maps.Clone(state.Topics) // readers of an earlier state may share the map
	}

	for name, own := range c.wrote {
		if own.gone {
			delete(state.Topics, name)
		} else {
			state.Topics[name] = own.topic
		}
	}

	if len(c.tagged) > 0 {
		state.Workers = maps.Clone(state.Workers)
	}
	for id, own := range c.tagged {
		if w, ok := state.Workers[id]; ok {
			w.Draining = own.draining
			state.Workers[id] = w
		}
	}
	c.state = state
	close(c.changed)
	c.changed = make(chan struct{})
}

// classifyLocked adds a Helix resource to the state as a topic or as an unreadable topic. It ignores resources that are
// not mirrored topics.
func (c *cluster) classifyLocked(s *coordination.State, seen map[string]seenTopic, r helix.Resource) {
	last, unreadable := c.unreadable[r.Name]
	switch {
	case unreadable && last == r.Ideal.Version, r.Ideal.Blank():
		c.markUnreadableLocked(s, r.Name)
	case r.Ideal.Usable():
		seen[r.Name] = c.readLocked(r)
		s.Topics[r.Name] = seen[r.Name].topic
		delete(c.warned, r.Name)
	}
}

// markUnreadableLocked marks a topic's ideal state as unreadable, and logs a warning once.
func (c *cluster) markUnreadableLocked(s *coordination.State, topic string) {
	s.Unreadable[topic] = true
	if c.firstWarningLocked(topic) {
		c.log.Warn("cannot read the ideal state of a topic; "+
			"the topic is not managed until the record is repaired or the topic is removed", "topic", topic)
	}
}

// firstWarningLocked reports whether this is the first warning for key.
func (c *cluster) firstWarningLocked(key string) bool {
	logged := c.warned[key]
	c.warned[key] = true
	return !logged
}

// readLocked converts a resource to a topic. It reuses the cached result if the record has not changed.
func (c *cluster) readLocked(r helix.Resource) seenTopic {
	if was, ok := c.seen[r.Name]; ok && was.record == r.Ideal.Record && was.version == r.Ideal.Version {
		return was
	}
	return seenTopic{record: r.Ideal.Record, version: r.Ideal.Version, topic: c.topicLocked(r.Name, r.Ideal)}
}

// topicLocked parses an ideal state.
func (c *cluster) topicLocked(resource string, ideal *helix.IdealState) coordination.Topic {
	topic := coordination.Topic{
		Name:     resource,
		Origin:   ideal.Record.Simple[keyOrigin],
		Version:  ideal.Version,
		Assigned: coordination.Assignment{},
	}
	if n := ideal.Partitions(); n <= coordination.MaxPartitions {
		topic.Partitions = int32(n)
	} else if c.firstWarningLocked(resource + "/") {
		c.log.Warn("ideal state has an implausible partition count; using only the assigned partitions",
			"topic", resource, "partitions", n)
	}

	for name, workers := range ideal.Record.Map {
		p, ok := parsePartition(name)
		if !ok {
			if c.firstWarningLocked(resource + "/" + name) {
				c.log.Warn("skipping a partition whose name is not a valid number",
					"resource", resource, "partition", name)
			}
			continue
		}
		if len(workers) == 0 {
			continue
		}
		topic.Assigned[p] = workers
		topic.Partitions = max(topic.Partitions, p+1) // the record may assign more partitions than it declares
	}
	return topic
}

// viewOf converts the states that the workers report for a resource.
func viewOf(r helix.Resource) coordination.Assignment {
	view := make(coordination.Assignment, len(r.States))
	for name, states := range r.States {
		if p, ok := parsePartition(name); ok {
			view[p] = make(map[string]string, len(states))
			for worker, state := range states {
				view[p][worker] = string(state)
			}
		}
	}
	return view
}

// recordWrites adds this leader's successful writes to the state snapshot, without waiting for the ZooKeeper watches.
// The leader's next change is then based on up-to-date data.
func (c *cluster) recordWrites(writes ...ownWrite) {
	c.publish(func() {
		for _, w := range writes {
			w.at = time.Now()
			c.wrote[w.topic.Name] = w
		}
	})
}

// idealState builds the new Helix ideal state of a topic. All other fields of the previous record are preserved.
func (c *cluster) idealState(topic coordination.Topic) *helix.IdealState {
	ideal := helix.NewIdealState(topic.Name, int(topic.Partitions), replicas)
	c.mu.Lock()
	if was := c.recordLocked(topic); was != nil {
		ideal.Record = was.Clone()
		ideal.SetPartitions(int(topic.Partitions))
		for name := range ideal.Record.Map {
			if _, ours := parsePartition(name); ours {
				delete(ideal.Record.Map, name)
			}
		}
	}
	c.mu.Unlock()

	ideal.Version = topic.Version
	if topic.Origin != "" {
		ideal.Record.Simple[keyOrigin] = topic.Origin
	}
	for p, workers := range topic.Assigned {
		ideal.Record.Map[partitionName(p)] = workers
	}
	return ideal
}

// recordLocked returns the record that a topic was parsed from, or nil if it is no longer cached.
func (c *cluster) recordLocked(t coordination.Topic) *helix.Record {
	if own, ok := c.wrote[t.Name]; ok && own.record != nil && own.topic.Version == t.Version {
		return own.record
	}
	if seen, ok := c.seen[t.Name]; ok && seen.version == t.Version {
		return seen.record
	}
	return nil
}

// Create implements coordination.Cluster.
func (c *cluster) Create(ctx context.Context, topics ...coordination.Topic) error {
	return c.each(ctx, topics, func(ctx context.Context, ideal *helix.IdealState) error {
		err := c.term.Admin().AddResource(ctx, ideal)
		if errors.Is(err, helix.ErrExists) {
			c.reread(ctx, ideal)
			return &route.ExistsError{Topic: ideal.Resource()}
		}
		return translate(err)
	})
}

// Write implements coordination.Cluster.
func (c *cluster) Write(ctx context.Context, topics []coordination.Topic) error {
	return c.each(ctx, topics, func(ctx context.Context, ideal *helix.IdealState) error {
		err := translate(c.term.Admin().SetIdealState(ctx, ideal))
		if errors.Is(err, route.ErrConflict) {
			c.reread(ctx, ideal)
		}
		return err
	})
}

// reread reads a topic's record again after a write conflict. The retry then sees the other writer's change, even if
// the ZooKeeper watch event is late.
func (c *cluster) reread(ctx context.Context, rejected *helix.IdealState) {
	topic := rejected.Resource()
	ideal, err := c.term.Admin().IdealState(ctx, topic)
	switch {
	case errors.Is(err, helix.ErrMalformed), errors.Is(err, helix.ErrEmpty):
		c.mu.Lock()
		defer c.mu.Unlock()
		c.unreadable[topic] = rejected.Version
		delete(c.wrote, topic)
		next := *c.state
		next.Topics = maps.Clone(next.Topics)
		next.Unreadable = maps.Clone(next.Unreadable)
		delete(next.Topics, topic)
		c.markUnreadableLocked(&next, topic)
		c.publishLocked(&next)
	case errors.Is(err, helix.ErrNotFound), err == nil && !ideal.Usable():
		c.recordWrites(ownWrite{topic: coordination.Topic{Name: topic}, gone: true})
	case err == nil:
		c.mu.Lock()
		read := c.topicLocked(topic, ideal)
		c.mu.Unlock()
		c.recordWrites(ownWrite{topic: read, record: ideal.Record})
	}
}

// each writes ideal states concurrently. It records the successful writes even if other writes fail.
func (c *cluster) each(
	ctx context.Context, topics []coordination.Topic, write func(context.Context, *helix.IdealState) error,
) error {
	var mu sync.Mutex
	written := make([]ownWrite, 0, len(topics))
	err := c.term.Session().Each(ctx, len(topics), func(ctx context.Context, i int) error {
		ideal := c.idealState(topics[i])
		if err := write(ctx, ideal); err != nil {
			return err
		}
		topic := topics[i]
		topic.Version = ideal.Version
		mu.Lock()
		defer mu.Unlock()
		written = append(written, ownWrite{topic: topic, record: ideal.Record})
		return nil
	})
	if len(written) > 0 {
		c.recordWrites(written...)
	}
	return err
}

// Drop implements coordination.Cluster.
func (c *cluster) Drop(ctx context.Context, topics ...string) error {
	err := eachTopic(topics, func(topic string) error {
		if err := c.term.Admin().DropResource(ctx, topic); err != nil {
			return translate(err)
		}
		c.recordWrites(ownWrite{topic: coordination.Topic{Name: topic}, gone: true})
		return nil
	})
	if err != nil {
		return err
	}
	return c.forget(ctx, topics)
}

// concurrentTopics limits the topics for which writes are in flight.
const concurrentTopics = 32

func eachTopic(topics []string, write func(topic string) error) error {
	var group errgroup.Group
	group.SetLimit(concurrentTopics)
	for _, topic := range topics {
		group.Go(func() error { return write(topic) })
	}
	return group.Wait()
}

// Drain implements coordination.Cluster.
func (c *cluster) Drain(ctx context.Context, worker string, on bool) error {
	change := c.term.Admin().RemoveTag
	if on {
		change = c.term.Admin().AddTag
	}
	err := change(ctx, worker, drainTag)
	if errors.Is(err, helix.ErrNotFound) {
		return &route.NotFoundError{What: "worker", Name: worker}
	}
	if err != nil {
		return translate(err)
	}
	c.publish(func() { c.tagged[worker] = ownTag{on, time.Now()} })
	c.wake() // wake the goroutine follow, so that it starts the expiry timer for this tag change
	return nil
}

// SetBalancing implements coordination.Cluster.
func (c *cluster) SetBalancing(ctx context.Context, on bool) error {
	value := balancingOff
	if on {
		value = balancingOn
	}
	if err := c.term.Admin().SetConfig(ctx, map[string]string{keyBalancing: value}); err != nil {
		return translate(err)
	}
	c.publish(func() { c.balance = on })
	return nil
}

// Exclude implements coordination.Cluster.
func (c *cluster) Exclude(ctx context.Context, on bool, topics ...string) error {
	return eachTopic(topics, func(topic string) error {
		if err := c.term.Admin().SetFlag(ctx, c.excludedPath()+"/"+topic, on); err != nil {
			return translate(err)
		}
		c.publish(func() { c.excluded = withEntry(c.excluded, topic, true, on) })
		return nil
	})
}

// Pin implements coordination.Cluster.
func (c *cluster) Pin(ctx context.Context, p route.Partition, worker string) error {
	at := partitionKey(pinsNode, p)
	var err error
	if worker == "" {
		err = c.term.Admin().RemoveProperty(ctx, at...)
	} else {
		err = c.update(ctx, func(r *helix.Record) error {
			r.Simple[fieldWorker] = worker
			return nil
		}, at...)
	}
	if err != nil {
		return translate(err)
	}
	c.publish(func() { c.pins = withEntry(c.pins, p, worker, worker != "") })
	return nil
}

// Reset implements coordination.Cluster.
func (c *cluster) Reset(ctx context.Context, worker, topic string, partitions ...int32) error {
	names := make([]string, 0, len(partitions))
	for _, p := range partitions {
		names = append(names, partitionName(p))
	}
	err := c.term.Admin().ResetPartitions(ctx, worker, topic, names...)
	if errors.Is(err, helix.ErrRejected) {
		return fmt.Errorf("%w: %w", coordination.ErrNotFailed, err)
	}
	return translate(err)
}

// translate maps Helix errors to the errors of package route.
func translate(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, helix.ErrDeposed), errors.Is(err, helix.ErrExpired), errors.Is(err, helix.ErrClosed):
		return fmt.Errorf("%w: %w", route.ErrNotLeader, err)
	case errors.Is(err, helix.ErrBadVersion), errors.Is(err, helix.ErrNotFound):
		return fmt.Errorf("%w: %w", route.ErrConflict, err)
	}
	return err
}

// withEntry returns a copy of the map m with one entry changed. The entry is set if the parameter present is true, and
// deleted otherwise.
func withEntry[K comparable, V any](m map[K]V, key K, value V, present bool) map[K]V {
	m = maps.Clone(m)
	m[key] = value
	if !present {
		delete(m, key)
	}
	return m
}

// partitionName is the name of a partition in Helix records: its number.
func partitionName(p int32) string { return strconv.Itoa(int(p)) }

// parsePartition is the inverse of partitionName. It returns false for other names and for numbers that are too large.
func parsePartition(name string) (int32, bool) {
	n, err := strconv.ParseInt(name, 10, 32)
	return int32(n), err == nil && n >= 0 && n < coordination.MaxPartitions && strconv.FormatInt(n, 10) == name
}
