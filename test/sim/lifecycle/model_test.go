package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// model is what the applications and the operator know.
type model struct {
	topics         []*topic
	records        map[string]*record
	secondRecords  []string         // the IDs of the records in the secondSource
	cutovers       map[string]bool  // the IDs of the finished cutovers that the model includes
	accepted       []string         // the blockers of the latest cutover that the operator has accepted
	givenUp        []uniqueRange    // the records that a dry run has listed under the codes that the latest command accepts
	abandoned      []uniqueRange    // the exact stranded gaps that the operator has seen listed, and has accepted for good
	unlistedGaps   []func(knownGap) // see eachGapToAccept
	settled        bool             // nothing has changed and nothing has failed for settleTime
	aclsSynced     bool             // the mirror has settled since the last change of an ACL or a topic, and since the last cutover
	pending        pendingCutover
	repeatable     *repeatable // nil unless the latest cutover command would now be a repetition
	lastRefusal    string      // the output of the latest command that has failed
	racing         bool        // a step is running within a cutover
	withoutExport  bool        // the operator repeats a failback without --export-stranded
	crashed        bool        // a process was killed
	commitsBlocked bool        // a worker may have been unable to store its checkpoints when the leader requested that
	cutOff         bool        // a process may have lost its partitions while it could not store its checkpoints

	pendingSkips     []pendingSkip
	members          []*member
	offsets          *pendingOffsets // nil unless a transaction has offsets
	hasNeighbor      bool            // another deployment has promoted its topic
	steady           bool            // nothing has changed for a while, although faults may last
	verdictsCompared int             // how often the status, a dry run and a failover were compared
}

// record is a record that an application has produced.
type record struct {
	id, key    string
	topic      string
	partition  int
	origin     *site
	generation int // of its topic, when the record was produced
	at         time.Time
	aborted    bool // its transaction has not committed
	stray      bool // it was produced to the standby
	purged     bool // an application or retention has deleted it on a cluster
	inGap      bool // the mirror has reported that it does not copy the record, or the operator has skipped it
	beforeTail bool // it was in a gap before the latest promotion, and precedes the cutover offset
	saved      bool // the operator has accepted its gap, and has exported it or does not need it
	copied     bool // both clusters have had it
	copyLost   bool // the standby has lost a copy of it
	needsReset bool // the standby has not stored it again since a loss, and no reset or rebuild has followed

	topicID     [16]byte      // of the topic to which it was produced
	firstOffset int64         // on its origin
	sent        time.Time     // unlike at, it is also set for an aborted record
	timestamp   time.Time     // on its origin, once the oracle has read it there
	age         time.Duration // of the timestamp that the producer has set
	deleted     time.Time     // when the first tombstone for it was written
	compactedOn []*site       // the clusters whose log cleaners have removed their last copy of it
	tombstone   bool
	private     bool // it has the header that the filter drops
	large       bool // it exceeds the size limit of the cluster b
	skipped     bool // the operator has moved the mirror past it
	beforeStart bool // it precedes route.start

	highestOffset map[*site]int64 // at which each cluster has stored it

	results     [][]*record // what the processor has written for it, each time that it has read it
	unprotected bool        // its results may be lost, because the mirror did not know of them or of the group
}

type phase int

const (
	mirroring phase = iota
	promoted
	retired
)

// topic is a topic with its copy.
type topic struct {
	possessions

	name       string // on the cluster a
	route      string // the direction that mirrors the topic, or has promoted it
	active     *site  // the cluster that applications must use
	phase      phase
	generation int      // the number of cutovers
	moving     bool     // a cutover command has ended without a result, so the active cluster is not known
	beforeMove replicas // the topic when the latest command started that found it not moving
	on         replicas
	offline    map[*site]bool
	groups     map[string]*group

	ready           bool // the route was ready when it last settled, and only routine actions have followed
	removed, paused bool // by the operator
	stopped         bool // a rebuild has failed, and has said that the topic may not be mirrored until the next one
	inexact         bool // the mirror has reported that a gap may include mirrored records
	shifted         bool // a cutover has reported different offsets, or the topic was created with a non-empty target
	undrained       bool // a cutover may have left an aborted transaction on the old source
	planned         bool // the latest promotion was not a failover
	known           bool // the mirror has copied the topic, or a command has named it
	afterMove       bool // applications have created the topic on b after a move that is still in effect
	foreign         bool // another team has created the topic on b, and the mirror has never written to it
	unselected      bool // the file does not select the topic yet; it also counts as removed
	raced           bool // an application may have written during a cutover command
	undone          bool // an undo may have left a fence or an aborted transaction on the standby
	copiedBack      bool // a rebuild has replaced the topic on the cluster a with a copy from b
	awaitsFirstCopy bool // it is a later wave, and the mirror has not started to copy it
	awaitsNewCopy   bool // the standby was replaced, and the mirror has not started to copy the topic again
	transactional   bool
	unsynced        map[*site]bool  // the clusters with an ACL that the mirror does not sync
	stoppedBy       string          // the kind of the command that has stopped the topic
	stranded        []entry         // the records that the latest promotion has left behind
	lostFences      []fence         // removed by a deletion of the topic or by a truncation
	revoked         map[string]bool // access that was revoked on the active cluster
	ownACLs         map[string]bool // access that was changed on the standby
	history         []string        // the unusual events, which the class of a violation names

	acceptedGaps bool // the operator has accepted gaps, possibly without an export

	recopied    time.Time // when the operator last asked for records to be copied again
	standbyLoss time.Time // when the topic was last deleted or truncated on its standby
}

// group is a consumer group in one topic.
type group struct {
	started bool // it has committed an offset
	known   bool // the mirror had the time to see that
	rewound bool // it was reset, and the mirror has not had the time to see that
	unread  map[*record]bool
	// joinedStandby and readOnStandby hold when a consumer first did so since the latest cutover.
	joinedStandby time.Time
	readOnStandby map[*record]time.Time
	// movedWithoutOffsets is true if a cutover has left its offsets on the standby. They are ahead until it commits again.
	movedWithoutOffsets bool
	// readBeforeMove holds the records before those offsets. They are also unread when the group starts again.
	readBeforeMove []*record
}

func newGroups() map[string]*group {
	all := map[string]*group{}
	for _, name := range groups {
		all[name] = &group{unread: map[*record]bool{}, readOnStandby: map[*record]time.Time{}}
	}
	return all
}

func newModel(active *site) model {
	m := model{records: map[string]*record{}, cutovers: map[string]bool{}}
	for _, name := range []string{"t1", "t2", "t3"} {
		m.topics = append(m.topics, &topic{
			known: name != "t3",
			name:  name, route: forward, active: active, groups: newGroups(), on: map[*site]*replica{active: {}, active.other: {}},
			offline: map[*site]bool{}, revoked: map[string]bool{}, ownACLs: map[string]bool{},
			possessions: newPossessions(), unsynced: map[*site]bool{},
		})
	}
	return m
}

func (m *model) topicNamed(name string) *topic {
	return m.topics[slices.IndexFunc(m.topics, func(t *topic) bool { return t.name == name })]
}

// note adds an event to the history, with the role that the cluster had then.
func (t *topic) note(event string, s *site) {
	switch {
	case s == t.active:
		event += "-active"
	case t.phase == mirroring:
		event += "-standby"
	default:
		event += "-old-source"
	}
	t.history = append(t.history, event)
}

// had reports whether the history has an event with one of the prefixes.
func (t *topic) had(prefixes ...string) bool {
	return slices.ContainsFunc(t.history, func(event string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(event, prefix) })
	})
}

// source returns the cluster from which the route of the topic copies, or has copied before the cutover.
func (t *topic) source() *site {
	if t.phase == mirroring {
		return t.active
	}
	return t.active.other
}

// isStandby reports whether the topic is mirrored to a cluster.
func (t *topic) isStandby(s *site) bool { return t.phase == mirroring && s != t.active }

// replicated reports whether the operator expects the topic to be mirrored.
func (t *topic) replicated() bool {
	return t.phase == mirroring && !t.removed && !t.moving && t.on[t.active].exists()
}

type replicas map[*site]*replica

// replica is a topic as a client has read it from one cluster.
type replica struct {
	id             [16]byte
	partitions     []*partition
	partitionCount int // less than the number of partitions if they are shared; see separate
	replicas       int
	configs        map[string]string // including the broker's defaults
	topicConfigs   map[string]string // those that are set on the topic
	access         map[string]bool   // by "PRINCIPAL OPERATION"
}

func (r *replica) exists() bool { return len(r.partitions) > 0 }

// partition returns an empty partition if the topic does not have that many.
func (r *replica) partition(i int) *partition {
	if i < len(r.partitions) {
		return r.partitions[i]
	}
	return &partition{}
}

type partition struct {
	start, stable, end int64
	entries            []entry             // the committed records
	hidden             []entry             // the entries after the last stable offset; see readHiddenCopies
	messages           []storedMessage     // the committed records of the running clients
	hiddenMessages     []storedMessage     // their records after the last stable offset, committed or not
	secondRecords      []string            // the IDs of the records of the second deployment
	timestamps         map[int64]time.Time // of the entries, by offset
	producerIDs        map[int64]int64     // of the entries, by offset
	fenced             []int64             // the producer IDs that have a fence marker
	commits            map[string]int64
}

// restamped reports whether an entry has another timestamp than the record has on its origin.
func (p *partition) restamped(e entry) bool {
	return !e.timestamp.IsZero() && !p.timestamps[e.offset].Equal(e.timestamp)
}

type entry struct {
	*record

	offset int64
}

func (e entry) String() string { return fmt.Sprintf("%s@%d", e.id, e.offset) }

func (p *partition) add(known *record, r *kgo.Record) {
	p.entries = append(p.entries, entry{known, r.Offset})
	p.timestamps[r.Offset] = r.Timestamp
	p.producerIDs[r.Offset] = r.ProducerID
}

func (p *partition) find(r *record) (entry, bool) {
	if i := slices.IndexFunc(p.entries, func(e entry) bool { return e.record == r }); i >= 0 {
		return p.entries[i], true
	}
	return entry{}, false
}

func (p *partition) has(r *record) bool {
	_, found := p.find(r)
	return found
}

// count returns how often the record is stored.
func (p *partition) count(r *record) (n int) {
	for _, e := range p.entries {
		if e.record == r {
			n++
		}
	}
	return n
}

// hasFrom reports whether a consumer that starts at an offset reads the record, which may be stored twice.
func (p *partition) hasFrom(r *record, offset int64) bool {
	return slices.ContainsFunc(p.entries, func(e entry) bool { return e.record == r && e.offset >= offset })
}

// settings are the committed offsets and the ACLs of a cluster.
type settings struct {
	commits map[string]kadm.OffsetResponses
	acls    []kadm.DescribedACL
}

func (w *world) readSettings(s *site) settings {
	all := settings{commits: map[string]kadm.OffsetResponses{}}
	for _, name := range groups {
		w.retry(func(ctx context.Context) (err error) {
			if all.commits[name], err = s.admin.FetchOffsets(ctx, name); errors.Is(err, kerr.GroupIDNotFound) {
				return nil
			}
			return err
		})
	}
	if w.has("acls") {
		filter := kadm.NewACLs().AnyResource().Allow().AllowHosts().Operations().ResourcePatternType(kadm.ACLPatternAny)
		w.retry(func(ctx context.Context) error {
			results, err := s.admin.DescribeACLs(ctx, filter)
			for _, r := range results {
				all.acls, err = r.Described, cmp.Or(err, r.Err)
			}
			return err
		})
	}
	return all
}

// covers reports whether an ACL applies to a topic, or to the first group.
func covers(acl kadm.DescribedACL, name string) bool {
	if acl.Type == kmsg.ACLResourceTypeGroup {
		name = groups[0]
	}
	return acl.Name == name || acl.Name == "*" || acl.Pattern == kadm.ACLPatternPrefixed && strings.HasPrefix(name, acl.Name)
}

func (w *world) readReplica(t *topic, s *site, all settings) *replica {
	name, r := w.nameOn(s, t), &replica{access: map[string]bool{}}
	for _, acl := range all.acls {
		for operation, code := range operations {
			if covers(acl, name) && (acl.Operation == code || acl.Operation == kadm.OpAll) {
				r.access[strings.TrimPrefix(acl.Principal, "User:")+" "+operation] = true
			}
		}
	}
	w.retry(func(ctx context.Context) error {
		r.partitions = nil
		r.id = [16]byte{}
		metadata, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}).RequestWith(ctx, s.client)
		if err != nil || metadata.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code {
			return err
		}
		r.id = metadata.Topics[0].TopicID
		for i, described := range metadata.Topics[0].Partitions {
			r.replicas = len(described.Replicas)
			log := logAddress{site: s, topic: name, topicID: r.id, partition: int32(i)}
			p, err := w.readPartition(ctx, log)
			if err == nil {
				err = w.readHiddenCopies(ctx, t, log, p)
			}
			if err != nil && !t.offline[s] {
				return err
			} else if err != nil {
				p = new(*t.on[s].partition(i)) // it cannot change while it is offline
			}
			p.commits, r.partitions = map[string]int64{}, append(r.partitions, p)
			for group, offsets := range all.commits {
				if o, ok := offsets.Lookup(name, int32(i)); ok && o.At >= 0 {
					p.commits[group] = o.At
				}
			}
		}
		return r.readConfigs(ctx, s, name)
	})

	r.partitionCount = len(r.partitions)
	if s == w.sites[1] {
		w.separate(t, r)
	}
	return r
}

func (r *replica) readConfigs(ctx context.Context, s *site, name string) error {
	resources, err := s.admin.DescribeTopicConfigs(ctx, name)
	if err != nil {
		return err
	}

	r.configs = map[string]string{}
	r.topicConfigs = map[string]string{}
	for _, c := range resources[0].Configs {
		r.configs[c.Key] = c.MaybeValue()
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			r.topicConfigs[c.Key] = c.MaybeValue()
		}
	}
	return resources[0].Err
}

// logAddress identifies a partition on one cluster.
type logAddress struct {
	site      *site
	topic     string
	topicID   [16]byte
	partition int32
}

// The isolation levels of a Fetch request.
const (
	readUncommitted int8 = iota
	readCommitted
)

func (a logAddress) fetch(ctx context.Context, offset int64, isolation int8) (*kmsg.FetchResponseTopicPartition, error) {
	from := kmsg.NewFetchRequestTopicPartition()
	from.Partition = a.partition
	from.FetchOffset = offset
	from.PartitionMaxBytes = 1 << 20
	request := kmsg.NewPtrFetchRequest()
	request.IsolationLevel = isolation
	request.Topics = []kmsg.FetchRequestTopic{{Topic: a.topic, TopicID: a.topicID, Partitions: []kmsg.FetchRequestTopicPartition{from}}}

	response, err := request.RequestWith(ctx, a.site.client.SeedBrokers()[0])
	if err != nil || len(response.Topics) == 0 {
		return nil, cmp.Or(err, errors.New("the fetch response has no topic"))
	}
	return &response.Topics[0].Partitions[0], nil
}

// readPartition reads a whole partition with the isolation level read_committed.
func (w *world) readPartition(ctx context.Context, log logAddress) (*partition, error) {
	broker := log.site.client.SeedBrokers()[0]
	p := &partition{timestamps: map[int64]time.Time{}, producerIDs: map[int64]int64{}}
	earliest, err := (&kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic:      log.topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: log.partition, CurrentLeaderEpoch: -1, Timestamp: -2}},
	}}}).RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	p.start = earliest.Topics[0].Partitions[0].Offset
	for next := p.start; ; {
		response, err := log.fetch(ctx, next, readCommitted)
		if err != nil {
			return nil, err
		}
		options := kgo.ProcessFetchPartitionOpts{Offset: next, IsolationLevel: kgo.ReadCommitted()}
		fetched, after := kgo.ProcessFetchPartition(options, response, decompressor{}, nil)
		p.fenced = append(p.fenced, fencedProducers(response.RecordBatches)...)
		for _, r := range fetched.Records {
			if known := w.records[recordID(r.Value, r.Headers)]; known != nil { // other records are fillers
				p.add(known, r)
				if known.timestamp.IsZero() && known.origin == log.site {
					known.timestamp = r.Timestamp
				}
			} else if m := w.clients.find(r.Value); m != nil {
				p.messages = append(p.messages, storedMessage{m, r.Offset})
			} else if slices.Contains(w.secondRecords, string(r.Value)) {
				p.secondRecords = append(p.secondRecords, string(r.Value))
			}
		}
		if p.stable, p.end = fetched.LastStableOffset, fetched.HighWatermark; fetched.Err != nil || after >= p.stable || after == next {
			return p, fetched.Err
		}
		next = after
	}
}

// readHiddenCopies adds the mirrored records after the last stable offset. The cluster has stored them, so they are
// neither lag nor lost. Property 11 requires a finding for them. It also sets hiddenMessages.
func (w *world) readHiddenCopies(ctx context.Context, t *topic, log logAddress, p *partition) error {
	for next := max(p.start, p.stable); next < p.end; {
		response, err := log.fetch(ctx, next, readUncommitted)
		if err != nil {
			return err
		}
		fetched, after := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: next}, response, decompressor{}, nil)
		for _, r := range fetched.Records {
			if m := w.clients.find(r.Value); m != nil {
				p.hiddenMessages = append(p.hiddenMessages, storedMessage{m, r.Offset})
			}
			known := w.records[recordID(r.Value, r.Headers)]
			if known == nil || r.Attrs.IsTransactional() || r.Offset >= p.end {
				continue
			}
			if known.origin != log.site || known.copied && t.isStandby(log.site) { // a reset copies a record to its origin
				p.add(known, r)
				p.hidden = append(p.hidden, entry{known, r.Offset})
			}
		}
		if fetched.Err != nil || after == next {
			return fetched.Err
		}
		next = after
	}
	return nil
}
