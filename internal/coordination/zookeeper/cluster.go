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

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/coordination/helix"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/zkconn"
)

// Names of uReplicator in a cluster's tree.
const (
	drainTag         = "blacklisted"
	excludedFolder   = "BLACKLISTED_TOPICS"
	keyBalancing     = "AutoBalancing"
	balancingOn      = "enable"
	balancingOff     = "disable"
	refreshInterval  = 50 * time.Millisecond // least time between two states
	ownWriteHoldTime = 5 * time.Second       // within it a watch has told of every write
	replicas         = 1
)

// keyOrigin is the simple field of an ideal state that holds coordination.Topic.Origin.
const keyOrigin = "CAUSEWAY_ORIGIN"

// cluster is a coordination.Cluster in a term of Helix. It answers from memory: what watches tell, and what it wrote itself until they tell it too.
type cluster struct {
	term    *helix.Term
	cluster helix.Cluster
	log     hclog.Logger
	woken   chan struct{}

	mu       sync.Mutex
	state    *coordination.State
	changed  chan struct{}
	wrote    map[string]ownWrite // topics whose last write may not have come back by watch
	tagged   map[string]ownTag   // the same of workers' tags
	seen     map[string]seenTopic
	balance  bool
	excluded map[string]bool
	pins     map[route.Partition]string
	settings map[string]control.Topic // by topic, of those that have any
	torn     map[string]int32         // topics whose ideal state can't be read any more, with the last version that could
	odd      map[string]bool          // what was told of ideal states, once
}

// ownWrite is what this term wrote last, or read when a write of its own was refused.
type ownWrite struct {
	topic  coordination.Topic
	record *helix.Record // nil when it is gone
	gone   bool
	at     time.Time
}

// ownTag is whether this term told a worker to drain. A worker's tag has no version by which to tell whether what a watch says is newer.
type ownTag struct {
	draining bool
	at       time.Time
}

// seenTopic is a record that was read once.
type seenTopic struct {
	record  *helix.Record
	version int32
	topic   coordination.Topic
}

func newCluster(t *helix.Term, name helix.Cluster, log hclog.Logger) *cluster {
	return &cluster{
		term: t, cluster: name, log: log, woken: make(chan struct{}, 1), changed: make(chan struct{}), state: &coordination.State{},
		wrote: map[string]ownWrite{}, tagged: map[string]ownTag{}, seen: map[string]seenTopic{}, balance: true, excluded: map[string]bool{},
		pins: map[route.Partition]string{}, settings: map[string]control.Topic{}, torn: map[string]int32{}, odd: map[string]bool{},
	}
}

// prepare reads what the term itself does not follow.
func (c *cluster) prepare(ctx context.Context) error {
	if err := errors.Join(c.readBalancing(ctx), c.readExcluded(ctx), c.readPins(ctx), c.readSettings(ctx)); err != nil {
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
		case <-c.holdEnds(): // what others have changed meanwhile is seen then, though nothing may happen any more
		case <-c.woken:
			if err := errors.Join(c.readBalancing(ctx), c.readExcluded(ctx)); err != nil && ctx.Err() == nil {
				c.log.Warn("settings of the cluster can't be read", "error", err)
			}
		}
		c.refresh()
		timer := time.NewTimer(refreshInterval)
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// holdEnds is when an own tag is laid over what watches tell no longer; nil while none is.
func (c *cluster) holdEnds() <-chan time.Time {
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

// wake is the Notify of what is read here.
func (c *cluster) wake(helix.Event) {
	select {
	case c.woken <- struct{}{}:
	default:
	}
}

func (c *cluster) configPath() string {
	return c.cluster.Root() + "/CONFIGS/CLUSTER/" + string(c.cluster)
}

func (c *cluster) excludedPath() string { return c.cluster.Root() + "/" + excludedFolder }

func (c *cluster) readBalancing(ctx context.Context) error {
	record, _, err := c.term.Session().GetRecord(ctx, c.configPath(), c.wake)
	if errors.Is(err, helix.ErrNotFound) {
		return c.watchForCreation(ctx, c.configPath())
	}
	if errors.Is(err, helix.ErrMalformed) || errors.Is(err, helix.ErrEmpty) {
		c.log.Warn("settings of the cluster are malformed and skipped", "path", c.configPath(), "err", err)
		return nil // as they were, or as they are by default
	}
	if err != nil {
		return fmt.Errorf("read the cluster's settings: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.balance = record.Simple[keyBalancing] != balancingOff
	return nil
}

// watchForCreation has a znode that was not found read again once it is there: a read that fails leaves no watch.
func (c *cluster) watchForCreation(ctx context.Context, path string) error {
	found, _, err := c.term.Session().Exists(ctx, path, c.wake)
	if found { // it came in between
		c.wake(helix.Event{})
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

// readPins reads the pins. An unreadable record is logged and skipped.
func (c *cluster) readPins(ctx context.Context) error {
	tree := helix.NewSubtree(c.term.Session(), c.cluster.Property(propertyFolder, pinsFolder), 2, c.log)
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

// refresh builds a new state from the watches.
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
	s := &coordination.State{
		Topics: make(map[string]coordination.Topic, len(resources)), Torn: map[string]bool{}, Workers: make(map[string]coordination.Worker, len(instances)),
		Views: make(map[string]coordination.Assignment, len(resources)), Maintenance: c.term.Maintenance(),
	}
	for _, i := range instances {
		s.Workers[i.Name] = coordination.Worker{ID: i.Name, Live: i.Live(), Draining: slices.Contains(i.Tags, drainTag), Disabled: !i.Enabled}
	}
	seen := make(map[string]seenTopic, len(resources))
	for _, r := range resources {
		if r.Ideal != nil {
			c.classifyLocked(s, seen, r)
		}
		s.Views[r.Name] = c.viewLocked(r)
	}
	maps.DeleteFunc(c.torn, func(name string, _ int32) bool { return !s.Torn[name] })
	c.seen = seen
	now := time.Now()
	for name, own := range c.wrote {
		there, ok := s.Topics[name]
		if own.gone != ok && (own.gone || there.Version >= own.topic.Version) || now.Sub(own.at) > ownWriteHoldTime {
			delete(c.wrote, name)
		}
	}
	maps.DeleteFunc(c.tagged, func(_ string, own ownTag) bool { return now.Sub(own.at) >= ownWriteHoldTime })
	c.publishLocked(s)
}

// publish applies change to the fields under mu, and publishes the current state with them. The maps excluded, pins and
// settings are shared with earlier states, so change must replace them.
func (c *cluster) publish(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	c.publishLocked(new(*c.state))
}

// publishLocked adds this term's own writes to a state and makes it the current one.
func (c *cluster) publishLocked(s *coordination.State) {
	s.Balancing, s.Excluded, s.Pins, s.Settings = c.balance, c.excluded, c.pins, c.settings
	if len(c.wrote) > 0 {
		s.Topics = maps.Clone(s.Topics) // readers may have them from an earlier state
	}
	for name, own := range c.wrote {
		if own.gone {
			delete(s.Topics, name)
		} else {
			s.Topics[name] = own.topic
		}
	}
	if len(c.tagged) > 0 {
		s.Workers = maps.Clone(s.Workers)
	}
	for id, own := range c.tagged {
		if w, ok := s.Workers[id]; ok {
			w.Draining = own.draining
			s.Workers[id] = w
		}
	}
	c.state = s
	close(c.changed)
	c.changed = make(chan struct{})
}

// classifyLocked puts a resource into the state: a topic, one that is torn, or nothing of ours.
func (c *cluster) classifyLocked(s *coordination.State, seen map[string]seenTopic, r helix.Resource) {
	last, torn := c.torn[r.Name]
	switch {
	case torn && last == r.Ideal.Version, r.Ideal.Blank():
		c.tearLocked(s, r.Name)
	case r.Ideal.Usable():
		seen[r.Name] = c.readLocked(r)
		s.Topics[r.Name] = seen[r.Name].topic
		delete(c.odd, r.Name)
	}
}

// tearLocked notes in a state that a topic's ideal state can't be read, and says so once.
func (c *cluster) tearLocked(s *coordination.State, topic string) {
	s.Torn[topic] = true
	if c.newLocked(topic) {
		c.log.Warn("an ideal state can't be read: nothing is done for its topic until it is repaired or the topic is removed", "topic", topic)
	}
}

// newLocked says whether something was not told yet.
func (c *cluster) newLocked(key string) bool {
	told := c.odd[key]
	c.odd[key] = true
	return !told
}

// readLocked gives a resource as a topic, from the last time if its record is the same.
func (c *cluster) readLocked(r helix.Resource) seenTopic {
	if was, ok := c.seen[r.Name]; ok && was.record == r.Ideal.Record && was.version == r.Ideal.Version {
		return was
	}
	return seenTopic{record: r.Ideal.Record, version: r.Ideal.Version, topic: c.topicLocked(r.Name, r.Ideal)}
}

// topicLocked reads an ideal state.
func (c *cluster) topicLocked(resource string, ideal *helix.IdealState) coordination.Topic {
	topic := coordination.Topic{Name: resource, Origin: ideal.Record.Simple[keyOrigin], Version: ideal.Version, Assigned: coordination.Assignment{}}
	if n := ideal.Partitions(); n <= coordination.MaxPartitions {
		topic.Partitions = int32(n)
	} else if c.newLocked(resource + "/") {
		c.log.Warn("no topic has so many partitions: those that are assigned count", "topic", resource, "partitions", n)
	}
	for name, workers := range ideal.Record.Map {
		p, ok := parsePartition(name)
		if !ok {
			if c.newLocked(resource + "/" + name) {
				c.log.Warn("partition name is no number and is skipped", "resource", resource, "partition", name)
			}
			continue
		}
		if len(workers) == 0 {
			continue
		}
		topic.Assigned[p] = workers
		if order := ideal.Record.List[name]; len(order) > 0 && len(workers) > 1 {
			if topic.First == nil {
				topic.First = map[int32]string{}
			}
			topic.First[p] = order[0]
		}
		topic.Partitions = max(topic.Partitions, p+1) // a record that says less of itself than it holds
	}
	return topic
}

func (*cluster) viewLocked(r helix.Resource) coordination.Assignment {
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

// own notes what was written, so that the next change builds on it.
func (c *cluster) own(writes ...ownWrite) {
	c.publish(func() {
		for _, w := range writes {
			w.at = time.Now()
			c.wrote[w.topic.Name] = w
		}
	})
}

// idealState is a topic's new record; what an old one holds beside is kept.
func (c *cluster) idealState(t coordination.Topic) *helix.IdealState {
	ideal := helix.NewIdealState(t.Name, int(t.Partitions), replicas)
	c.mu.Lock()
	if was := c.recordLocked(t); was != nil {
		ideal.Record = was.Clone()
		ideal.SetPartitions(int(t.Partitions))
		for name := range ideal.Record.Map {
			if _, ours := parsePartition(name); ours {
				delete(ideal.Record.Map, name)
			}
		}
	}
	c.mu.Unlock()
	ideal.Version = t.Version
	if t.Origin != "" {
		ideal.Record.Simple[keyOrigin] = t.Origin
	}
	for p, workers := range t.Assigned {
		ideal.Record.Map[partitionName(p)] = workers
	}
	setOrder(ideal.Record, t)
	return ideal
}

// setOrder writes which of two workers is the owner, as a preference list, and that two may be ONLINE. The record of a topic that never had standbys stays
// as it is.
func setOrder(r *helix.Record, t coordination.Topic) {
	if len(r.List) == 0 && len(t.First) == 0 {
		return
	}
	for name := range r.List {
		if p, ours := parsePartition(name); ours && t.First[p] == "" {
			delete(r.List, name)
		}
	}
	most := replicas
	for p, workers := range t.Assigned {
		if owner := t.First[p]; owner != "" {
			order := []string{owner}
			for _, id := range slices.Sorted(maps.Keys(workers)) {
				if id != owner {
					order = append(order, id)
				}
			}
			r.List[partitionName(p)] = order
			most = max(most, len(order))
		}
	}
	r.Simple["REPLICAS"] = strconv.Itoa(most)
}

// recordLocked is the record that a topic was made from, if it is still known.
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
			return &control.ExistsError{Topic: ideal.Resource()}
		}
		return translate(err)
	})
}

// Write implements coordination.Cluster.
func (c *cluster) Write(ctx context.Context, topics []coordination.Topic) error {
	return c.each(ctx, topics, func(ctx context.Context, ideal *helix.IdealState) error {
		err := translate(c.term.Admin().SetIdealState(ctx, ideal))
		if errors.Is(err, control.ErrConflict) {
			c.reread(ctx, ideal)
		}
		return err
	})
}

// reread looks at what another writer left in place of what was refused, so that the next try builds on it even if the watch is late.
func (c *cluster) reread(ctx context.Context, refused *helix.IdealState) {
	topic := refused.Resource()
	ideal, err := c.term.Admin().IdealState(ctx, topic)
	switch {
	case errors.Is(err, helix.ErrMalformed), errors.Is(err, helix.ErrEmpty):
		c.mu.Lock()
		defer c.mu.Unlock()
		c.torn[topic] = refused.Version
		delete(c.wrote, topic)
		next := *c.state
		next.Topics, next.Torn = maps.Clone(next.Topics), maps.Clone(next.Torn)
		delete(next.Topics, topic)
		c.tearLocked(&next, topic)
		c.publishLocked(&next)
	case errors.Is(err, helix.ErrNotFound), err == nil && !ideal.Usable():
		c.own(ownWrite{topic: coordination.Topic{Name: topic}, gone: true})
	case err == nil:
		c.mu.Lock()
		read := c.topicLocked(topic, ideal)
		c.mu.Unlock()
		c.own(ownWrite{topic: read, record: ideal.Record})
	}
}

// each writes many ideal states at once, and notes those that were written, also when others failed.
func (c *cluster) each(ctx context.Context, topics []coordination.Topic, write func(context.Context, *helix.IdealState) error) error {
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
		c.own(written...)
	}
	return err
}

// Drop implements coordination.Cluster.
func (c *cluster) Drop(ctx context.Context, topic string) error {
	if err := c.term.Admin().DropResource(ctx, topic); err != nil {
		return translate(err)
	}
	c.own(ownWrite{topic: coordination.Topic{Name: topic}, gone: true})
	return c.forget(ctx, topic)
}

// Drain implements coordination.Cluster.
func (c *cluster) Drain(ctx context.Context, worker string, on bool) error {
	change := c.term.Admin().RemoveTag
	if on {
		change = c.term.Admin().AddTag
	}
	err := change(ctx, worker, drainTag)
	if errors.Is(err, helix.ErrNotFound) {
		return &control.NotFoundError{What: "worker", Name: worker}
	}
	if err != nil {
		return translate(err)
	}
	c.publish(func() { c.tagged[worker] = ownTag{on, time.Now()} })
	c.wake(helix.Event{}) // from now on there is something to hold
	return nil
}

// SetBalancing implements coordination.Cluster.
func (c *cluster) SetBalancing(ctx context.Context, on bool) error {
	value := balancingOff
	if on {
		value = balancingOn
	}
	if err := c.term.Admin().SetConfig(ctx, helix.ClusterScope(), map[string]string{keyBalancing: value}); err != nil {
		return translate(err)
	}
	c.publish(func() { c.balance = on })
	return nil
}

// Exclude implements coordination.Cluster.
func (c *cluster) Exclude(ctx context.Context, topic string, on bool) error {
	at := c.excludedPath() + "/" + topic
	op, done := zkconn.DeleteOp(at, helix.AnyVersion), helix.ErrNotFound
	if on {
		op, done = zkconn.CreateOp(at, nil), helix.ErrExists
		if err := c.term.Session().CreateAll(ctx, c.excludedPath(), nil); err != nil && !errors.Is(err, helix.ErrExists) {
			return translate(err)
		}
	}
	if err := c.guarded(ctx, op); err != nil && !errors.Is(err, done) {
		return translate(err)
	}
	c.publish(func() { c.excluded = withEntry(c.excluded, topic, true, on) })
	return nil
}

// Pin implements coordination.Cluster.
func (c *cluster) Pin(ctx context.Context, p route.Partition, worker string) error {
	at := partitionKey(pinsFolder, p)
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
	if errors.Is(err, helix.ErrRefused) {
		return fmt.Errorf("%w: %w", coordination.ErrNotFailed, err)
	}
	return translate(err)
}

// guarded makes one change that fails with ErrNotLeader once the term is over. A lost answer is asked for again: what is repeated must say by its
// error that it was done.
func (c *cluster) guarded(ctx context.Context, op helix.Op) error {
	guard := c.term.Guard()
	for {
		err := c.term.Session().Multi(ctx, zkconn.CheckOp(guard.Path, guard.Version), op)
		var failed *helix.MultiError
		switch {
		case errors.As(err, &failed) && failed.Index == 0:
			return fmt.Errorf("%w: %w", control.ErrNotLeader, err)
		case !errors.Is(err, helix.ErrLost):
			return err
		}
	}
}

// translate gives errors of Helix the meaning that they have here.
func translate(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, helix.ErrDeposed), errors.Is(err, helix.ErrExpired), errors.Is(err, helix.ErrClosed):
		return fmt.Errorf("%w: %w", control.ErrNotLeader, err)
	case errors.Is(err, helix.ErrBadVersion), errors.Is(err, helix.ErrNotFound):
		return fmt.Errorf("%w: %w", control.ErrConflict, err)
	}
	return err
}

// withEntry returns a copy of m that has the entry if present is true, and lacks it otherwise.
func withEntry[K comparable, V any](m map[K]V, key K, value V, present bool) map[K]V {
	m = maps.Clone(m)
	if m[key] = value; !present {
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
