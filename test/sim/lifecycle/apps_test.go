package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// With the option of that name, the group processor writes a result to t2 for each record that it reads from t1.
const processor = "g2"

var (
	groups = []string{"g1", "g2"}
	// Each principal gets its access from one kind of ACL. The ACLs of "group" are on the consumer groups.
	principals = []string{"literal", "prefixed", "wildcard", "group"}
	operations = map[string]kmsg.ACLOperation{"read": kmsg.ACLOperationRead, "write": kmsg.ACLOperationWrite}
)

func (w *world) newClient(s *site, more ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(more, kgo.SeedBrokers(s.address), kgo.Dialer(w.net.Host(apps).Dial), kgo.ClientID(apps),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.RecordDeliveryTimeout(time.Minute), kgo.DisableClientMetrics())...)
	require.NoError(w.t, err)
	return client
}

// retry repeats a request of an application until it succeeds. A real broker applies a change with a delay.
func (w *world) retry(request func(ctx context.Context) error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	for err := request(ctx); err != nil; err = request(ctx) {
		require.NoError(w.t, ctx.Err(), "%v\n%s", err, strings.Join(w.trace, "\n"))
		time.Sleep(100 * time.Millisecond)
	}
}

// await waits until the oracle sees the effect of a request.
func (w *world) await(t *topic, s *site, done func(*replica) bool) {
	for deadline := time.Now().Add(2 * time.Second); !done(w.readReplica(t, s, w.readSettings(s))) && time.Now().Before(deadline); {
		time.Sleep(50 * time.Millisecond) // the mirror may also have undone the change, so a timeout is not an error
	}
}

// usable reports whether applications can use a topic on a cluster. They do not know where to go during a cutover, unless
// they have missed it.
func usable(t *topic, s *site) bool {
	return !s.down && !t.offline[s] && t.on[s].exists() && !t.moving
}

// The filters drop the records with this key, and those without this header.
const (
	droppedKey     = "k3"
	audienceHeader = "audience"
)

// idHeader has the ID of a tombstone. The ID of another record is its value.
const idHeader = "id"

func recordID(value []byte, headers []kgo.RecordHeader) string {
	for _, h := range headers {
		if h.Key == idHeader {
			return string(h.Value)
		}
	}
	return string(value)
}

func (w *world) encode(r *record, topic string) *kgo.Record {
	encoded := &kgo.Record{Topic: topic, Partition: int32(r.partition), Key: []byte(r.key), Value: []byte(r.id)}
	encoded.Timestamp = time.Now().Add(-r.age)
	addHeader := func(key, value string) {
		encoded.Headers = append(encoded.Headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}

	if r.tombstone {
		encoded.Value = nil
		addHeader(idHeader, r.id)
	}
	if w.has("header-filter") && !r.private {
		addHeader(audienceHeader, "public")
	}
	if r.large {
		addHeader("attachment", strings.Repeat("x", standbySizeLimit))
	}
	return encoded
}

// write produces a batch to each partition. adjust may be nil.
func (w *world) write(client *kgo.Client, t *topic, s *site, count int, adjust func(*record)) (written []*record) {
	var batch []*kgo.Record
	for p := range t.on[s].partitionCount {
		for range count {
			r := &record{id: w.unique("r"), origin: s, stray: s != t.active, aborted: true, partition: p, generation: t.generation}
			r.key = w.nextKey()
			r.topic = t.name
			r.sent = time.Now()
			r.tombstone = w.hasAny("drop-tombstones", "tombstones") && w.serial%3 == 0
			r.private = w.has("header-filter") && w.serial%5 < 2
			if adjust != nil {
				adjust(r)
			}
			w.records[r.id], written = r, append(written, r)
			if r.tombstone {
				w.noteTombstone(r)
			}
			batch = append(batch, w.encode(r, w.nameOn(s, t)))
		}
	}
	require.NoError(w.t, client.ProduceSync(w.t.Context(), batch...).FirstErr())
	for i, r := range written {
		r.firstOffset = batch[i].Offset
		r.highestOffset = map[*site]int64{s: r.firstOffset}
		r.topicID = t.on[s].id
	}
	w.lastBypass = time.Now()
	return written
}

func acknowledge(t *topic, written []*record) {
	for _, r := range written {
		r.aborted, r.at = false, time.Now()
		for _, g := range t.groups {
			g.unread[r] = g.started && !r.stray
		}
	}
}

func (w *world) produce(t *topic, s *site, count int) []*record { return w.produceAs(t, s, count, nil) }

func (w *world) produceAs(t *topic, s *site, count int, adjust func(*record)) (written []*record) {
	if usable(t, s) {
		client := w.newClient(s)
		defer client.Close()
		written = w.write(client, t, s, count, adjust)
		t.noteWritten(s, written)
		acknowledge(t, written)
		if s != t.active {
			t.note("written", s)
		}
		if tx := w.transaction; tx != nil && tx.topic == t && tx.site == s {
			tx.hidden = append(tx.hidden, written...)
		}
	}
	return written
}

// transaction is an open transaction.
type transaction struct {
	client  *kgo.Client
	topic   *topic
	site    *site
	written []*record
	hidden  []*record // the later records of other producers, which the oracle cannot read until the transaction ends
}

// transact writes a transaction. If end is "open", the next transaction or heal commits it.
func (w *world) transact(t *topic, end string) {
	w.endTransaction("commit")
	if w.transaction != nil || !usable(t, t.active) {
		return
	}
	client := w.newClient(t.active, kgo.TransactionalID(w.unique("tx")), kgo.TransactionTimeout(15*time.Minute))
	require.NoError(w.t, client.BeginTransaction())
	w.transaction = &transaction{client, t, t.active, w.write(client, t, t.active, 2, nil), nil}
	t.transactional = true
	if end != "open" {
		w.endTransaction(end)
	}
}

func (w *world) endTransaction(end string) {
	tx := w.transaction
	if tx == nil {
		return
	}
	w.transaction = nil
	defer tx.client.Close()
	commit := end == "commit" && tx.site == tx.topic.active && !tx.topic.moving // the producer does not survive a cutover
	require.NoError(w.t, tx.client.EndTransaction(w.t.Context(), kgo.TransactionEndTry(commit)))
	w.lastBypass = time.Now()
	if commit {
		acknowledge(tx.topic, tx.written)
	}
	w.await(tx.topic, tx.site, func(r *replica) bool {
		return !slices.ContainsFunc(r.partitions, func(p *partition) bool { return p.stable < p.end })
	})
}

// consume lets a group read some records of one partition or of all. Like a Kafka consumer, the group commits only in
// the partitions from which it has read.
func (w *world) consume(t *topic, s *site, name, partitions string, count int) {
	output, processes := w.topics[1], w.has("processor") && name == processor && t == w.topics[0] && s == t.active
	if !usable(t, s) || processes && (!usable(output, s) || output.active != s) {
		return
	}
	if w.sharesTarget() && s == w.sites[1] { // one committed offset would stand for several partitions of the model
		return
	}
	g := t.groups[name]
	right := s == t.active
	started := t.groups[name].started
	if !started && (len(t.history) > 0 || w.hasHistory()) { // a new group may need records that the standby lacks
		t.ready = false
	}
	for i, p := range t.on[s].partitions {
		for _, e := range p.entries {
			if right && !started { // the consumer has been running since the topic was empty
				g.unread[e.record] = !e.stray && !e.inGap
			}
		}
		from, committed := p.commits[name]
		first := slices.IndexFunc(p.entries, func(e entry) bool { return g.unread[e.record] })
		if right && !committed {
			if from = p.end; first >= 0 { // the running consumer has its position in memory
				from = p.entries[first].offset
			}
		}
		batch := slices.DeleteFunc(slices.Clone(p.entries), func(e entry) bool { return e.offset < from })
		if len(batch) == 0 || partitions != "all" && partitions != fmt.Sprint("p", i) {
			continue
		}
		batch = batch[:min(count, len(batch))]
		for _, e := range batch {
			g.unread[e.record] = g.unread[e.record] && !right && !t.active.down // the consumer has moved early
			if !right {
				g.readOnStandby[e.record] = cmp.Or(g.readOnStandby[e.record], time.Now())
			}
		}
		if processes {
			w.process(batch, output)
		}
		w.commit(t, s, name, i, batch[len(batch)-1].offset+1)
		if !right {
			t.note("consumed", s)
		}
		g.started = g.started || right
	}
	if !g.started { // the mirror cannot know a group that has neither members nor commits
		clear(g.unread)
	}
}

// process writes the results of some records. The mirror can protect them only while it copies the output.
func (w *world) process(inputs []entry, output *topic) {
	results := w.produce(output, output.active, 1)
	for _, e := range inputs {
		e.results, e.unprotected = append(e.results, results), e.unprotected || !output.replicated()
	}
}

// rewind resets a group to the start of each partition, to process the records again.
func (w *world) rewind(t *topic, name string) {
	if g := t.groups[name]; g.started && usable(t, t.active) {
		for i, p := range t.on[t.active].partitions {
			w.commit(t, t.active, name, i, p.start)
			for _, e := range p.entries {
				g.unread[e.record] = !e.stray
			}
		}
		g.rewound = true
		t.note("rewound", t.active)
	}
}

func (w *world) commit(t *topic, s *site, group string, partition int, offset int64) {
	if m := w.committer(t, s, group); m != nil {
		w.commitAsMember(m, t, partition, offset)
		return
	}
	var offsets kadm.Offsets
	offsets.AddOffset(w.nameOn(s, t), int32(partition), offset, -1)
	w.retry(func(ctx context.Context) error { return s.admin.CommitAllOffsets(ctx, group, offsets) })
}

// compacted reports whether at least one cluster compacts a topic.
func (w *world) compacted(t *topic) bool {
	return w.has("compacted") && t == w.topics[0] || w.hasAny("standby-compacts", "existing-compacts")
}

func (w *world) create(t *topic, s *site) {
	if s.down || t.moving || t.on[s].exists() || t == w.topics[2] && !w.has("pattern") {
		return
	}
	if t == w.topics[2] && !w.placeNewTopic(s) {
		return
	}

	// Identical offsets need an empty target. A failback keeps the stranded records of a topic that the active cluster
	// lacks, so the mirror appends the records of the new topic after them.
	hasUsedOffsets := func(p *partition) bool { return p.end > 0 }
	hasUsedTarget := s == t.active && t.phase == mirroring && slices.ContainsFunc(t.on[s.other].partitions, hasUsedOffsets)
	blocked := hasUsedTarget && t.foreign
	if blocked && !usable(t, s.other) { // the operator could not follow the remedy
		return
	}
	t.foreign = t.foreign && s != t.active
	t.shifted = t.shifted || hasUsedTarget && !blocked

	w.createAs(t, s, w.newDefinition(t, s))
	if t == w.topics[2] {
		w.followNewTopic()
		t.note("created", s)
		w.produce(t, s, 1)
	}
	if blocked {
		w.checkForeignTopic(t)
	}
}

func (w *world) createAs(t *topic, s *site, d *definition) {
	configs := map[string]*string{}
	for key, value := range d.configs {
		configs[key] = &value
	}
	_, err := s.admin.CreateTopic(w.t.Context(), int32(d.partitions), int16(d.replicas), configs, w.nameOn(s, t))
	w.await(t, s, (*replica).exists)

	if err == nil { // otherwise the mirror has been faster
		t.definitions[s] = d
		for key, value := range w.readReplica(t, s, settings{}).configs {
			t.chosen[setting{key, value}] = true
		}
	}
	w.read(true)
}

func (w *world) grow(t *topic, s *site) {
	if count := len(t.on[s].partitions) + 1; usable(t, s) && count <= 3 {
		_, _ = s.admin.UpdatePartitions(w.t.Context(), count, w.nameOn(s, t)) // the mirror may have been faster
		w.await(t, s, func(r *replica) bool { return len(r.partitions) >= count })
		t.definitions[s].partitions = count
		t.note("grown", s)
	}
}

// purge deletes the oldest records of each partition, as retention does.
func (w *world) purge(t *topic, s *site, count int) {
	if !usable(t, s) || w.compacted(t) {
		return
	}
	var starts []int64
	for _, p := range t.on[s].partitions {
		starts = append(starts, min(p.start+int64(count), p.stable))
	}
	w.deleteRecords(t, s, starts, early)
	t.removedOn = s
}

// deleteRecords moves the log start offset of each partition.
func (w *world) deleteRecords(t *topic, s *site, starts []int64, reason deletion) {
	var offsets kadm.Offsets
	for i, p := range t.on[s].partitions {
		offsets.AddOffset(w.nameOn(s, t), int32(i), starts[i], -1)
		for _, e := range p.entries {
			if e.offset < starts[i] {
				e.purged = true
				t.deletions[copyID{e.record, t.on[s].id}] = reason
			}
		}
	}
	_, err := s.admin.DeleteRecords(w.t.Context(), offsets)
	require.NoError(w.t, err)
	t.note("purged", s)
}

func (w *world) deleteTopic(t *topic, s *site) bool {
	if !usable(t, s) {
		return false
	}
	w.endTransaction("abort")
	_, err := s.admin.DeleteTopic(w.t.Context(), w.nameOn(s, t))
	require.NoError(w.t, err)
	w.await(t, s, func(r *replica) bool { return !r.exists() })
	t.noteDeleted(s)
	t.note("deleted", s)
	if s == t.active {
		t.groups = newGroups()
	}
	w.readAfterLoss(t, s)
	return true
}

func (w *world) setRetention(t *topic, s *site, value string) {
	w.setTopicConfig(t, s, retentionMs, value)
}

func (w *world) setTopicConfig(t *topic, s *site, key, value string) {
	if usable(t, s) {
		_, err := s.admin.AlterTopicConfigs(w.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, w.nameOn(s, t))
		require.NoError(w.t, err)
		w.await(t, s, func(r *replica) bool { return r.configs[key] == value })
		t.chosen[setting{key, value}] = true
		if own := t.definitions[s].configs; own != nil {
			own[key] = value
		}
		t.note("configured", s)
	}
}

func (w *world) grant(t *topic, s *site, principal, operation string) {
	if !w.has("acls") || !usable(t, s) || principal == "group" && operation != "read" {
		return
	}
	acl := kmsg.CreateACLsRequestCreation{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: w.nameOn(s, t), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + principal, Host: "*", Operation: operations[operation], PermissionType: kmsg.ACLPermissionTypeAllow,
	}
	var more []kmsg.CreateACLsRequestCreation
	switch principal {
	case "prefixed":
		acl.ResourceName, acl.ResourcePatternType = strings.TrimRight(acl.ResourceName, "123"), kmsg.ACLResourcePatternTypePrefixed
	case "wildcard":
		acl.ResourceName = "*"
	case "group": // the mirror finds the clients of a topic by their ACLs on that topic
		more = append(more, acl)
		more[0].ResourceName, more[0].Operation = "*", kmsg.ACLOperationDescribe
		acl.ResourceType, acl.ResourceName = kmsg.ACLResourceTypeGroup, groups[0]
	}
	_, err := (&kmsg.CreateACLsRequest{Creations: append(more, acl)}).RequestWith(w.t.Context(), s.client)
	require.NoError(w.t, err)
	access := principal + " " + operation
	w.await(t, s, func(r *replica) bool { return r.access[access] })
	for _, each := range w.topics {
		delete(each.revoked, access)
		each.ownACLs[access] = each.ownACLs[access] || each.active != s
	}
}

// revoke deletes every ACL that gives a principal the access to a topic.
func (w *world) revoke(t *topic, s *site, principal, operation string) {
	access := principal + " " + operation
	if !usable(t, s) || !t.on[s].access[access] {
		return
	}
	request := kmsg.NewPtrDeleteACLsRequest()
	for _, acl := range w.readSettings(s).acls {
		if acl.Principal == "User:"+principal && acl.Operation == operations[operation] && covers(acl, w.nameOn(s, t)) {
			request.Filters = append(request.Filters, kmsg.DeleteACLsRequestFilter{
				ResourceType: acl.Type, ResourceName: &acl.Name, ResourcePatternType: acl.Pattern, Principal: &acl.Principal,
				Operation: acl.Operation, PermissionType: acl.Permission,
			})
		}
	}
	_, err := request.RequestWith(w.t.Context(), s.client)
	require.NoError(w.t, err)
	w.await(t, s, func(r *replica) bool { return !r.access[access] })
	if s == t.active {
		t.revoked[access] = true
	}
	for _, each := range w.topics {
		each.ownACLs[access] = each.ownACLs[access] || each.active != s
	}
}
