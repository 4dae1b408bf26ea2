package lineage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Store stores lineage records on a cluster as committed offset metadata. *groups.Client implements it.
type Store interface {
	// Groups lists the consumer groups whose names start with prefix. If a partition of __consumer_offsets is offline, it
	// returns the groups of the other partitions, and kerr.LeaderNotAvailable.
	Groups(ctx context.Context, prefix string) ([]string, error)
	// GroupMetadata reads the lineage records of a consumer group, by topic.
	GroupMetadata(ctx context.Context, group string) (map[string]string, error)
	// SaveGroupMetadata stores lineage records by topic, and returns when the broker has acknowledged them. An empty text
	// deletes the lineage record of its topic.
	SaveGroupMetadata(ctx context.Context, group string, records map[string]string) error
}

// Target is the target cluster of a route. *groups.Client implements it.
type Target interface {
	Store
	// Identify returns the identity of the cluster, with the named topics. It has its own timeout.
	Identify(ctx context.Context, topics []string) (route.ClusterIdentity, error)
}

// timeoutStore applies requestTimeout to each call. The client would otherwise retry for minutes while a group
// coordinator is unavailable, and starting partitions would wait that long.
type timeoutStore struct{ records Store }

// Groups implements [Store].
func (b timeoutStore) Groups(ctx context.Context, prefix string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return b.records.Groups(ctx, prefix)
}

// GroupMetadata implements [Store].
func (b timeoutStore) GroupMetadata(ctx context.Context, group string) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return b.records.GroupMetadata(ctx, group)
}

// SaveGroupMetadata implements [Store].
func (b timeoutStore) SaveGroupMetadata(ctx context.Context, group string, records map[string]string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return b.records.SaveGroupMetadata(ctx, group, records)
}

// Intervals and timeouts. By default, brokers expire the offsets of an empty group a week after the commit.
const (
	renewAfter     = 12 * time.Hour
	staleAfter     = 3 * 24 * time.Hour // a lineage record that is not renewed for this long belongs to a route that is assumed to be gone
	requestTimeout = 10 * time.Second   // also how long the first topics wait for an unreachable cluster
	minWait        = 3 * time.Second    // how long topics that start later wait for an unreachable cluster
	retryInterval  = 200 * time.Millisecond
	reportAfter    = 30 * time.Second // how long a retriable error lasts before it is reported
)

// Config describes the route of a Watch.
type Config struct {
	Route     string     // as in route.Route.String
	Selection *Selection // nil if the route may select any topic
	// Drop is set if the route drops the records that came from its target. An opposite route that does the same then
	// forms no loop with it.
	Drop bool
}

// Identity holds the cluster IDs and the producer ID of a route.
type Identity struct {
	Source, Target string // cluster IDs; loop detection is off if either is empty
	Producer       int64  // the route's producer ID on the target; -1 if not known yet
}

func (i Identity) sameClusters(o Identity) bool { return i.Source == o.Source && i.Target == o.Target }

// Watch maintains the lineage records of one route, and rejects topics that would be copied in a loop. It is safe for
// concurrent use. Methods that take a context do I/O and run one at a time.
type Watch struct {
	cfg              Config
	source, target   Store
	identifyTarget   func(ctx context.Context, topics []string) (route.ClusterIdentity, error)
	events           *events.Log
	log              hclog.Logger
	currentSelection atomic.Pointer[Selection] // the current topic patterns; used instead of cfg.Selection

	ioMu          sync.Mutex // serializes I/O and guards the fields below; taken before mu
	ends          Identity
	topics        map[string]*watchedTopic // by source topic
	upstream      map[string][]Hop         // the lineage record entries last read from the source, including expired ones, by topic
	targetCluster route.ClusterIdentity    // describes the topics that upstream may have copied from the target
	stored        map[string]Record        // this route's lineage records as last read or written, by target topic
	ownRead       bool                     // a read of this route's lineage records has succeeded or was denied
	texts         map[string]string        // the encoded form of the stored lineage records
	failures      map[string]*failure      // the operations that are failing, by event message
	truncated     map[string]bool          // target topics whose lineage record exceeded the size limit
	waitUntil     time.Time                // when the initial wait for the clusters ends; zero before the first topic

	mu         sync.Mutex
	rejected   map[string]*LoopError     // by source topic; guarded by mu
	producers  map[string]ids            // by source topic: the result of Producers; guarded by mu
	disabled   bool                      // a cluster has no ID, so there are no lineage records; guarded by mu
	added      map[string]ids            // new producer IDs not yet merged into w.topics, by source topic; guarded by mu
	identities map[string]SourceIdentity // by source topic; guarded by mu
}

// watchedTopic is a source topic that the route mirrors or is about to mirror.
type watchedTopic struct {
	target   string
	since    int64 // in Unix milliseconds
	declared bool  // the target topic exists, so its lineage record may be written
	ids      ids   // the producer IDs with which the route writes or has written the topic
}

// ids is a sorted set of producer IDs.
type ids []int64

// with returns the union of i and more. It does not modify i.
func (i ids) with(more ...int64) ids {
	if len(i)+len(more) == 0 {
		return nil
	}
	all := slices.Concat(i, more)
	slices.Sort(all)
	return slices.Compact(all)
}

// failure tracks an operation that keeps failing.
type failure struct {
	since    time.Time
	reported bool
}

// NewWatch returns a Watch. It does no I/O.
func NewWatch(cfg Config, source Store, target Target, log hclog.Logger, eventLog *events.Log) *Watch {
	watch := &Watch{
		cfg:       cfg,
		source:    timeoutStore{source},
		target:    timeoutStore{target},
		events:    eventLog,
		log:       log,
		topics:    map[string]*watchedTopic{},
		upstream:  map[string][]Hop{},
		stored:    map[string]Record{},
		texts:     map[string]string{},
		failures:  map[string]*failure{},
		truncated: map[string]bool{},
		rejected:  map[string]*LoopError{},
		added:     map[string]ids{},

		identifyTarget: target.Identify,
		identities:     map[string]SourceIdentity{},
	}
	watch.SetSelection(cfg.Selection)
	return watch
}

// SetSelection replaces the route's include, exclude and rename patterns. The next Review updates the lineage records.
func (w *Watch) SetSelection(s *Selection) { w.currentSelection.Store(s) }

// SetSource records the source identities of the source topics that the identity describes. Call it before a topic is checked,
// and again whenever its partitions start, because the topic may have been recreated. It does not block.
func (w *Watch) SetSource(source route.ClusterIdentity) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for topic := range source.Topics {
		// A topic with an error has no ID in the response, and keeps the one that is known.
		if found := sourceIdentityOf(&source, topic); !found.TopicID.IsZero() || w.identities[topic].TopicID.IsZero() {
			w.identities[topic] = found
		}
	}
}

// sourceOf returns an entry with only the fields that identify a source topic of this route.
func (w *Watch) sourceOf(topic string) *Hop {
	w.mu.Lock()
	defer w.mu.Unlock()
	return &Hop{Cluster: w.ends.Source, Topic: topic, SourceIdentity: w.identities[topic]}
}

// Admit checks topics for loops before their target topics are created, and returns the rejected topics. The argument
// topics maps source topics to target topics. The lineage records are read only if a topic is new; otherwise the previous
// result applies.
//
// Admit waits a limited time for an unreachable cluster. If the lineage records cannot be read, the topics are accepted
// and a loops_unseen event is emitted.
func (w *Watch) Admit(ctx context.Context, ends Identity, topics map[string]string) map[string]*LoopError {
	w.ioMu.Lock()
	defer w.ioMu.Unlock()
	disabled := ends.Source == "" || ends.Target == ""
	w.mu.Lock()
	w.disabled = disabled
	w.mu.Unlock()
	if disabled {
		return nil
	}
	if !w.ends.sameClusters(ends) { // producer IDs are valid only on the cluster that has allocated them
		clear(w.topics)
		w.ownRead = false
	}

	w.ends = ends
	fresh := false
	for topic, target := range topics {
		if known := w.topics[topic]; known == nil || known.target != target {
			w.topics[topic] = &watchedTopic{target: target, since: time.Now().UnixMilli()}
			fresh = true
		}
	}

	if fresh {
		w.retry(ctx, w.readRecords)
		w.evaluate()
	}
	return w.rejectedAmong(topics)
}

// Declare writes the first lineage records of the topics that Admit has accepted, and returns the rejected topics. Call
// it after the target topics exist. After writing, it reads the lineage records and checks for loops again. If two
// routes start at the same time, at least one route therefore sees the other.
func (w *Watch) Declare(ctx context.Context, topics map[string]string) map[string]*LoopError {
	w.ioMu.Lock()
	defer w.ioMu.Unlock()
	fresh := false
	for topic := range topics {
		if c := w.topics[topic]; c != nil && !c.declared {
			c.declared = true
			fresh = true
		}
	}

	if fresh && !w.ownRead {
		w.retry(ctx, w.readOwnRecords)
		w.evaluate()
	}
	if !fresh || len(w.changedRecords(topics)) == 0 {
		return w.rejectedAmong(topics)
	}
	w.retry(ctx, func(ctx context.Context) error { return w.write(ctx, w.changedRecords(topics)) })
	w.retry(ctx, w.readRecords)
	w.evaluate()
	// Remove the topics that are now rejected from the lineage records.
	if gone := w.changedRecords(topics); len(gone) > 0 {
		_ = w.write(ctx, gone) // write reports the error, and Review retries
	}
	return w.rejectedAmong(topics)
}

// Review checks the mirrored topics for loops again, renews their lineage records, and returns the rejected topics. It
// stops tracking the topics that are no longer mirrored on this worker. Their lineage records stay until they expire,
// because another worker may have taken those topics over.
func (w *Watch) Review(ctx context.Context, producer int64, mirrored func() map[string]bool) (rejected []string) {
	w.ioMu.Lock()
	defer w.ioMu.Unlock()
	here := mirrored()
	maps.DeleteFunc(w.topics, func(topic string, _ *watchedTopic) bool { return !here[topic] })
	if len(w.topics) == 0 {
		return nil
	}

	w.ends.Producer = producer
	_ = w.readSourceRecords(ctx) // readSourceRecords reports the error and keeps the previous result
	// Partitions cannot start while the I/O lock (ioMu) is held. Both requests to the target therefore share one
	// timeout, so that an unavailable group coordinator delays the partitions only once.
	round, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	_ = w.readOwnRecords(round) // readOwnRecords reports the error
	if ctx.Err() != nil {
		return nil
	}
	w.evaluate()
	all := make(map[string]string, len(w.topics))
	for topic, c := range w.topics {
		all[topic] = c.target
	}
	if wanted := w.changedRecords(all); len(wanted) > 0 {
		_ = w.write(round, wanted) // write reports the error, and the next Review retries
	}
	return slices.Sorted(maps.Keys(w.Rejected()))
}

// Rejected returns the rejected source topics with their errors. It does no I/O.
func (w *Watch) Rejected() map[string]*LoopError {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.rejected)
}

// AddProducers registers the producer IDs with which the route copies a source topic. The next Review stores them in the
// topic's lineage record. AddProducers does no I/O.
func (w *Watch) AddProducers(topic string, producers ...int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.added[topic] = w.added[topic].with(producers...)
}

// Producers returns the producer IDs that this route has used to copy a source topic. The IDs come from the cached
// lineage record of the topic. The list is empty if the lineage record has expired, or if the target denies access.
// known is false while the first read is pending or being retried. Producers does no I/O.
func (w *Watch) Producers(topic string) (producers []int64, known bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	producers, known = w.producers[topic]
	return slices.Clone(producers), known || w.disabled
}

func (w *Watch) rejectedAmong(topics map[string]string) map[string]*LoopError {
	found := w.Rejected()
	maps.DeleteFunc(found, func(topic string, _ *LoopError) bool {
		_, requested := topics[topic]
		return !requested
	})
	return found
}

// retry calls try until it succeeds, returns a non-retriable error, or the time limit expires.
func (w *Watch) retry(ctx context.Context, try func(context.Context) error) {
	if w.waitUntil.IsZero() {
		w.waitUntil = time.Now().Add(requestTimeout)
	}
	ctx, cancel := context.WithTimeout(ctx, max(time.Until(w.waitUntil), minWait))
	defer cancel()
	for {
		err := try(ctx)
		if class := errclass.Of(err); err == nil || class != errclass.Unreachable && class != errclass.NotFound {
			return
		}
		if !backoff.Sleep(ctx, retryInterval) {
			return
		}
	}
}

// readRecords reads the lineage records on the source and this route's own lineage records on the target. A failed read
// keeps the previous result.
func (w *Watch) readRecords(ctx context.Context) error {
	// Both reads must run: the own lineage records are needed even if the source is unreachable or denies access.
	sourceErr := w.readSourceRecords(ctx)
	ownErr := w.readOwnRecords(ctx)
	if sourceErr != nil {
		return sourceErr
	}
	return ownErr
}

func (w *Watch) readOwnRecords(ctx context.Context) error {
	texts, err := w.target.GroupMetadata(ctx, Group(w.cfg.Route))
	if w.recordResult(msgOwnRead, err) {
		w.setStored(texts)
	}
	if errclass.Of(err) == errclass.Authorization || errors.Is(err, errclass.ErrUnsupported) { // a restricted target
		w.ownRead = true
	}
	return err
}

// readSourceRecords reads the lineage records on the source, and reports a failure.
func (w *Watch) readSourceRecords(ctx context.Context) error {
	err := w.readUpstream(ctx)
	w.recordResult(msgSourceRead, err)
	return err
}

// readUpstream sets w.upstream and w.targetCluster, or neither of them. It sends a request to the target only if a watched
// topic has come from a cluster with the target's ID.
func (w *Watch) readUpstream(ctx context.Context) error {
	upstream, err := w.fetchUpstream(ctx)
	if err != nil {
		return err
	}

	var names []string
	for topic := range w.topics {
		names = append(names, topicsFrom(w.ends.Target, upstream[topic])...)
	}
	var target route.ClusterIdentity
	if len(names) > 0 {
		target, err = w.identifyTarget(ctx, slices.Compact(slices.Sorted(slices.Values(names))))
		if err != nil {
			return fmt.Errorf("look up their source topics on the target: %w", err)
		}
	}
	w.upstream = upstream
	w.targetCluster = target
	return nil
}

// setStored replaces the cached lineage records of this route. texts is keyed by target topic.
func (w *Watch) setStored(texts map[string]string) {
	w.ownRead = true
	w.texts = map[string]string{}
	w.stored = map[string]Record{}
	for topic, text := range texts {
		w.texts[topic] = text
		if m, err := Parse(text); err == nil { // an invalid lineage record is overwritten later
			w.stored[topic] = m
		}
	}
}

// Start is the reason for which a route would start topics.
type Start int8

// These are the arguments of Watch.Preview.
const (
	Discovered Start = iota // the route starts all topics that it has not promoted
	Resumed                 // an undo ends the promotions
	Returned                // a failback also deletes the entries of the opposite direction, under any name
)

// Preview returns the topics that Admit would reject. topics maps source topics to target topics. Preview writes
// nothing, emits no events and does not retry; a failed read is returned as an error. The Watch must not be used for
// anything else afterwards.
func (w *Watch) Preview(
	ctx context.Context, ends Identity, topics map[string]string, start Start,
) (map[string]*LoopError, error) {
	w.ioMu.Lock()
	defer w.ioMu.Unlock()
	w.ends = ends
	for topic, to := range topics {
		w.topics[topic] = &watchedTopic{target: to, since: time.Now().UnixMilli()}
	}

	if err := w.readUpstream(ctx); err != nil {
		return nil, fmt.Errorf("read the offset metadata of the groups __causeway.* on the source: %w", err)
	}
	if err := w.readOwnRecordsIfAny(ctx); err != nil {
		return nil, fmt.Errorf("read this route's offset metadata (group __causeway.*) on the target: %w", err)
	}

	switch start {
	case Discovered:
		// The route does not copy a promoted topic, so the reverse route of a failback forms no loop with it. The cluster
		// ID is not compared, because the source may have been replaced since the promotion.
		maps.DeleteFunc(w.topics, func(topic string, c *watchedTopic) bool { return w.isPromoted(topic, c.target) })
	case Returned:
		for topic, to := range topics {
			original := ClusterTopic{Cluster: ends.Target, Topic: to}
			w.upstream[topic] = slices.DeleteFunc(w.upstream[topic], func(h Hop) bool { return h.From() == original })
		}
	case Resumed:
	}
	w.evaluate()
	return w.Rejected(), nil
}

// isPromoted reports whether the route's lineage record lists a source topic as promoted.
func (w *Watch) isPromoted(topic, target string) bool {
	return slices.ContainsFunc(w.stored[target].Promoted, func(p Promotion) bool { return p.Topic == topic && !p.Ended })
}

// readOwnRecordsIfAny reads the route's own lineage records, if the route's consumer group exists. It checks that with
// ListGroups first, because a FindCoordinator request can make the brokers create __consumer_offsets.
func (w *Watch) readOwnRecordsIfAny(ctx context.Context) error {
	own := Group(w.cfg.Route)
	groups, err := w.target.Groups(ctx, own)
	mayExist := err == nil && slices.Contains(groups, own) || errors.Is(err, kerr.LeaderNotAvailable)
	if !mayExist {
		return err
	}
	texts, err := w.target.GroupMetadata(ctx, own)
	w.setStored(texts)
	return err
}

// fetchUpstream reads all lineage records on the source.
func (w *Watch) fetchUpstream(ctx context.Context) (map[string][]Hop, error) {
	groups, err := w.source.Groups(ctx, GroupPrefix)
	// An offline partition of __consumer_offsets must not keep every topic from starting, and a later round finds a loop
	// that it has hidden. The lineage records of a known group must not appear to be deleted, so that group is still read.
	if err != nil && !errors.Is(err, kerr.LeaderNotAvailable) {
		return nil, err
	}
	for _, hops := range w.upstream {
		for _, h := range hops {
			groups = append(groups, Group(h.Route))
		}
	}

	slices.Sort(groups)
	before := map[string][]Hop{}
	for _, group := range slices.Compact(groups) {
		if !HoldsRecords(group) {
			continue
		}
		records, err := w.source.GroupMetadata(ctx, group)
		if err != nil {
			return nil, err
		}
		for topic, text := range records {
			m, err := Parse(text)
			if err != nil {
				w.log.Debug("ignoring invalid offset metadata", "group", group, "topic", topic, "error", err)
				continue
			}
			before[topic] = append(before[topic], m.Hops...)
		}
	}
	return before, nil
}

// Fresh returns the lineage record entries that were renewed within staleAfter. That includes entries with a timestamp in
// the future.
func Fresh(hops []Hop) []Hop {
	return slices.DeleteFunc(slices.Clone(hops), func(h Hop) bool { return h.Stale() })
}

// ownHop returns the lineage record entry that describes how this route copies a topic.
func (w *Watch) ownHop(topic string, c *watchedTopic) Hop {
	own := Hop{
		Route:            w.cfg.Route,
		Cluster:          w.ends.Source,
		Topic:            topic,
		SourceIdentity:   w.sourceOf(topic).SourceIdentity,
		Since:            c.since,
		Selection:        w.currentSelection.Load(),
		Renewed:          time.Now().UnixMilli(),
		CannotReadSource: w.failures[msgSourceRead] != nil,
		Drop:             w.cfg.Drop,
		Producers:        c.ids.with(),
	}
	if w.ends.Producer >= 0 {
		own.Producers = c.ids.with(w.ends.Producer)
	}

	upstream := mapHops(Fresh(w.upstream[topic]), func(h Hop, _ int) (Hop, bool) {
		// Only the next route downstream needs these fields.
		h.Renewed = 0
		h.Producers = nil
		return h, true
	}, 0)
	own.Upstream = withoutCycles(upstream, []Hop{own}, 1)
	return own
}

// isOwnHop reports whether a stored lineage record entry describes how this route copies the topic.
func (w *Watch) isOwnHop(h Hop, topic string) bool {
	return h.Route == w.cfg.Route && h.SameSource(w.sourceOf(topic))
}

// candidate returns the input of Detect for an entry of this route and its target topic.
func (w *Watch) candidate(hop Hop, target string) Candidate {
	c := Candidate{Hop: hop, Target: w.targetCluster, TargetTopic: target}
	c.Target.ID = w.ends.Target // also before the target has been identified
	return c
}

// evaluate runs loop detection for every topic and publishes the results.
func (w *Watch) evaluate() {
	rejected := map[string]*LoopError{}
	producers := map[string]ids{}
	for topic, c := range w.topics {
		w.mu.Lock()
		c.ids = c.ids.with(w.added[topic]...)
		delete(w.added, topic)
		w.mu.Unlock()
		w.restoreFromRecord(topic, c)
		if w.ownRead {
			producers[topic] = c.ids
		}
		hop := w.ownHop(topic, c)
		hop.Upstream = Fresh(w.upstream[topic])
		if why := Detect(w.candidate(hop, c.target)); why != nil {
			rejected[topic] = why
		}
	}
	w.mu.Lock()
	w.rejected = rejected
	w.producers = producers
	w.mu.Unlock()
}

// restoreFromRecord restores a topic's producer IDs and start time from its stored lineage record, which an earlier
// process may have written. The start time is not restored if `loops: drop` has been turned on or off since then.
func (w *Watch) restoreFromRecord(topic string, c *watchedTopic) {
	for _, h := range w.stored[c.target].Hops {
		if !w.isOwnHop(h, topic) {
			continue
		}
		if h.Drop == w.cfg.Drop {
			c.since = min(c.since, h.Since)
		}
		c.ids = c.ids.with(h.Producers...)
	}
}

// changedRecords returns the lineage records that need to be rewritten for the given topics. The result is keyed by
// target topic.
func (w *Watch) changedRecords(topics map[string]string) map[string]string {
	if !w.ownRead { // a write would erase the stored producer IDs, which are the evidence of lost checkpoints
		return nil
	}
	rejected := w.Rejected()
	hops := map[string][]Hop{}
	for topic, target := range topics {
		// A worker that has missed a failback would otherwise halt the opposite direction.
		if !w.isPromoted(topic, target) {
			hops[target] = nil
		}
	}

	for target := range hops {
		for _, h := range Fresh(w.stored[target].Hops) {
			if c := w.topics[h.Topic]; w.isOwnHop(h, h.Topic) && c != nil && c.target == target {
				continue // this entry is rebuilt below, or removed
			}
			hops[target] = append(hops[target], h)
		}
	}

	for _, topic := range slices.Sorted(maps.Keys(w.topics)) {
		c := w.topics[topic]
		// The target topic is known to exist only after Declare.
		if _, requested := hops[c.target]; requested && c.declared && rejected[topic] == nil {
			hops[c.target] = append(hops[c.target], w.renewed(topic, c))
		}
	}

	out := map[string]string{}
	for target, hops := range hops {
		if text := w.record(target, hops); text != w.texts[target] {
			out[target] = text
		}
	}
	return out
}

// record encodes the lineage record of a target topic. It logs one warning if the lineage record has to be truncated.
func (w *Watch) record(target string, hops []Hop) string {
	slices.SortFunc(hops, func(a, b Hop) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Broker, b.Broker))
	})
	text, truncated := Format(hops, MaxBytes)
	if truncated && !w.truncated[target] {
		w.log.Warn("offset metadata truncated; loops through many clusters may not be detected", "topic", target)
	}
	w.truncated[target] = truncated
	if promoted := w.stored[target].Promoted; len(promoted) > 0 {
		return WithPromoted(text, promoted)
	}
	return text
}

// renewed returns this route's lineage record entry for a topic. It keeps the stored timestamp until a renewal is due, so
// that an unchanged lineage record is not rewritten.
func (w *Watch) renewed(topic string, c *watchedTopic) Hop {
	now := w.ownHop(topic, c)
	for _, h := range w.stored[c.target].Hops {
		if w.isOwnHop(h, topic) && now.Renewed-h.Renewed < renewAfter.Milliseconds() {
			now.Renewed = h.Renewed
		}
	}
	return now
}

func (w *Watch) write(ctx context.Context, records map[string]string) error {
	err := w.target.SaveGroupMetadata(ctx, Group(w.cfg.Route), records)
	if !w.recordResult(msgWrite, err) {
		return err
	}
	for topic, text := range records {
		w.texts[topic] = text
		w.stored[topic], _ = Parse(text) // an empty text gives an empty lineage record
	}
	return nil
}

// These are the messages of loops_unseen events. Each message is also the key of the failing operation in
// Watch.failures.
const (
	msgSourceRead = "cannot read the groups __causeway.* on the source; this route cannot detect replication loops"
	msgOwnRead    = "cannot read this route's offset metadata (group __causeway.*) on the target; " +
		"if a replication loop is found after a restart, this route is treated as the newest route in the loop"
	msgWrite = "cannot write this route's offset metadata (group __causeway.*) on the target; " +
		"other routes cannot detect loops through this route"
)

// recordResult tracks the result of an operation and reports whether it succeeded. It emits one event when the
// operation starts to fail, and logs its recovery. A retriable error is reported only after reportAfter.
func (w *Watch) recordResult(operation string, err error) bool {
	was := w.failures[operation]
	if err == nil {
		delete(w.failures, operation)
		if was != nil && was.reported {
			w.log.Info("the groups __causeway.* are accessible again", "previous_problem", operation)
		}
		return true
	}
	if errors.Is(err, context.Canceled) {
		return false
	}
	if was == nil {
		was = &failure{since: time.Now()}
		w.failures[operation] = was
	}

	class := errclass.Of(err)
	retriable := class == errclass.Unreachable || class == errclass.NotFound
	if !was.reported && (!retriable || time.Since(was.since) > reportAfter) {
		was.reported = true
		w.events.Emit(events.Event{
			Type:     events.LoopsUnseen,
			Severity: events.Warning,
			Message:  operation,
			Reason:   err.Error(),
		})
	}
	return false
}
