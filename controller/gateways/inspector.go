package gateways

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/inventory"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Inspector reads what the checks need to know about the clients of a direction's gateways. It is safe
// for concurrent use.
type Inspector struct {
	Registry       *Registry
	Source, Target *boundary.Cluster
	ReadTimeout    time.Duration
	// SyncsGroup reports whether group sync selects a group.
	SyncsGroup func(group string) bool
	// MayHaveOldCopy reports whether the route may have copied any records of a topic. It does no I/O.
	MayHaveOldCopy func(topic string) bool
	// Access may be nil. The users and ACLs are then unknown.
	Access *inventory.AccessReader
}

// Clients waits for the requested surveys, and reads what the clusters know about their clients.
func (in *Inspector) Clients(ctx context.Context, observed *observe.Observation, cutover Cutover) *Clients {
	cutover.mayHaveOldCopy = in.MayHaveOldCopy
	clients := surveyedClients(cutover.TimeoutPolicy(cutover.Policy.Accepted).AwaitSurvey(ctx, in.Registry), observed, cutover)
	clients.Groups = GroupsInUse(clients.list, observed.Groups, cutover.Moves)
	clients.unsynced = slices.DeleteFunc(slices.Clone(clients.Groups), in.SyncsGroup)

	ctx, cancel := context.WithTimeout(ctx, in.ReadTimeout)
	defer cancel()
	var reading sync.WaitGroup
	defer reading.Wait()
	reading.Go(func() { in.readAccess(ctx, clients) })
	if cutover.Forced {
		return clients
	}

	clients.members, clients.Rebalancing, clients.membersErr = in.Source.Members(ctx, clients.Groups)
	var others []string
	for i := range clients.list {
		others = append(others, slices.DeleteFunc(topicsInUse(&clients.list[i]), cutover.Moves)...)
	}
	clients.deleted = deletedTopics(ctx, in.Source.Client, others)
	return clients
}

// forcedAccessTimeout limits how long a failover reads the users and ACLs of the target. They cause only warnings.
const forcedAccessTimeout = 2 * time.Second

// readAccess sets the users and ACLs of both clusters. A running plan uses those that it has read at its start, so that the
// clients do not wait for them.
func (in *Inspector) readAccess(ctx context.Context, clients *Clients) {
	if in.Access == nil {
		return
	}
	if clients.cutover.Forced {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, forcedAccessTimeout)
		defer cancel()
	}
	source, target := in.Access.Latest()
	if !clients.cutover.Started || !target.Known() && !clients.cutover.Forced {
		in.Access.Read(ctx, !clients.cutover.Forced)
		source, target = in.Access.Latest()
	}
	clients.activeAccess = source
	clients.standbyAccess = target
}

// deletedTopics returns those of some topic names or IDs that are known not to exist. A survey lists a deleted topic
// until the connection is closed.
func deletedTopics(ctx context.Context, client *wire.Client, topics []string) map[string]bool {
	if len(topics) == 0 {
		return nil
	}
	metadata, err := client.Metadata(ctx)
	if err != nil {
		return nil
	}
	hidden, err := client.HiddenTopics(ctx, topics...)
	if err != nil {
		return nil
	}

	deleted := map[string]bool{}
	for _, name := range topics {
		deleted[name] = hidden[name] == nil
	}
	for name, topic := range metadata.Topics {
		delete(deleted, name)
		delete(deleted, topic.ID.String())
	}
	return deleted
}

const (
	bypassWindow  = time.Minute // how long a write counts as recent
	bypassOffsets = 100         // the number of offsets that RecentWrites reads at the end of a partition
)

// writer is a producer ID in a topic. All producers without idempotence have the ID -1.
type writer struct {
	topic string
	id    int64
}

// write is the latest write of a writer. Its time is that of the records.
type write struct {
	partition route.Partition
	at        time.Time
	ended     bool // no record was found, and the time is that of a transaction marker
}

// Writes holds the latest write of each producer to each topic.
type Writes map[writer]write

// RecentWrites returns the producers that have recently written to the source. The producer state lacks the producers
// without idempotence, and its timestamps also change with transaction markers, so those producers are read from the
// logs. The second result is that producer state.
func (in *Inspector) RecentWrites(
	ctx context.Context, observed *observe.Observation,
) (Writes, map[route.Partition][]wire.ActiveProducer, error) {
	ctx, cancel := context.WithTimeout(ctx, in.ReadTimeout)
	defer cancel()
	source := in.Source
	names := observed.Names()
	since := time.Now().Add(-bypassWindow)
	writes := Writes{}
	last := cmp.Or(in.Registry.View().Switch, &Switch{})
	var mu sync.Mutex
	add := func(partition route.Partition, id, timestamp int64) {
		mu.Lock()
		defer mu.Unlock()
		at := time.UnixMilli(timestamp)
		latest := at.After(cmp.Or(writes[writer{partition.Topic, id}].at, since))
		if latest && !at.After(time.Now()) && !slices.Contains(last.MirrorIDs, id) {
			writes[writer{partition.Topic, id}] = write{partition: partition, at: at}
		}
	}

	producers, err := source.Producers(ctx, names)
	if err == nil && len(producers) == 0 && len(observed.Partitions) > 0 {
		err = errors.New("the brokers lack DescribeProducers (Kafka 2.8), so a retried batch can also be stored twice")
	}
	recent, _ := source.Client.ListOffsets(ctx, observed.Source.Leaders(), since.UnixMilli(), false) // each entry has its own error
	logs := logscan.OpenAll(ctx, source.Client, observed.Partitions)
	defer logs.Close()
	boundary.Concurrently(observed.Partitions, func(partition route.Partition) {
		for _, one := range producers[partition] {
			if one.LastSequence >= 0 && (one.CoordinatorEpoch < 0 || one.InTransaction) {
				add(partition, one.ID, one.LastTimestamp)
			}
		}
		log, failed := logs.Log(partition, false)
		from := max(recent[partition].Offset, log.End-bypassOffsets)
		if mirrored := last.Topics[partition.Topic].Offsets; int(partition.Partition) < len(mirrored) {
			from = max(from, mirrored[partition.Partition])
		}
		if failed == nil && recent[partition].Offset >= 0 {
			failed = log.Each(ctx, from, log.End, func(b batch.Batch) (bool, error) {
				add(partition, b.ProducerID(), b.MaxTimestamp())
				return true, nil
			})
		}
		mu.Lock()
		defer mu.Unlock()
		err = cmp.Or(err, failed, recent[partition].Err) // the other partitions are read despite an error
	})
	writes.addEndedTransactions(producers, since, last.MirrorIDs)
	return writes, producers, err
}

// addEndedTransactions adds the producers of which only a recent transaction marker is known. In a busy partition, their
// records precede the offsets that RecentWrites reads. The marker can also be the coordinator's abort of a transaction
// whose producer has stopped long ago.
func (w Writes) addEndedTransactions(producers map[route.Partition][]wire.ActiveProducer, since time.Time, mirrorIDs []int64) {
	for partition, all := range producers {
		for _, one := range all {
			if one.CoordinatorEpoch < 0 || one.InTransaction || slices.Contains(mirrorIDs, one.ID) {
				continue
			}
			by := writer{partition.Topic, one.ID}
			at := time.UnixMilli(one.LastTimestamp)
			known, found := w[by]
			if (!found || known.ended) && at.After(cmp.Or(known.at, since)) {
				w[by] = write{partition: partition, at: at, ended: true}
			}
		}
	}
}

// CheckFailover runs CheckSwitch for a failover, with the latest surveys. It does no I/O. The facts that Clients would
// read in addition cause only warnings in a failover.
func (in *Inspector) CheckFailover(observed *observe.Observation, delayed map[string]bool, policy finding.Policy) finding.Set {
	view := in.Registry.View()
	if !view.OnSource() {
		return nil
	}
	view.anySurvey = true // as in TimeoutPolicy.AwaitSurvey
	failover := Cutover{
		Forced:         true,
		Target:         in.Target.Name,
		Policy:         policy,
		Moves:          observed.Selects,
		mayHaveOldCopy: in.MayHaveOldCopy,
	}
	clients := surveyedClients(view, observed.Without(delayed), failover)
	found, _ := checkSwitch(clients)
	return found
}

// Conditions returns what the gateways contribute to the status. It does no I/O.
func (in *Inspector) Conditions() (all []status.Condition) {
	view := in.Registry.View()
	if view.Owned() {
		all = problemConditions(view, view.listed())
	}
	if view.Owned() && len(view.Instances) > 0 {
		all = append(all, checkListComplete(view).Conditions(finding.Context{})...)
	}
	if view.Hold != nil {
		all = append(all, status.ClientsHeld.OfRoute(fmt.Sprintf("cutover %s, phase %s", view.Hold.Plan, view.Hold.Phase)))
	}
	if view.DirectiveAge() >= ResponseTimeout {
		for _, id := range view.MayStillHold() {
			all = append(all, status.GatewayHolding.Of(status.ScopeResource, id, ""))
		}
	}
	return all
}
