package gateways

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// SwitchInput is what NextSwitch needs apart from the observation.
type SwitchInput struct {
	Back, Drained bool // see Move
	// CutoverOffsets holds the source offsets at which the clients continue if they move back. A consumer that has passed
	// the marker of a fence must not skip a stranded record.
	CutoverOffsets map[route.Partition]route.Offset
	// Producers is the producer state of the drained source, or nil.
	Producers map[route.Partition][]wire.ActiveProducer
	Now       time.Time
}

// NextSwitch describes the observed topics for the next generation.
//
// A client keeps what it has learned from the old cluster. It knows the topic IDs (KIP-516), so the gateways continue to
// show them. An idempotent producer retries a batch whose response was lost. The new cluster has that batch under the
// mirror's producer ID, and would store it again, so the gateways need the last sequence numbers of the old cluster.
func NextSwitch(view *View, observed *observe.Observation, input SwitchInput) *Switch {
	next := &Switch{Topics: map[string]clientswitch.MovedTopic{}, Drained: input.Drained}
	previous := cmp.Or(view.Switch, &Switch{})
	listed := producerIDs(view.Clients())
	complete := input.Now.Sub(view.ObservedSince()) > clientswitch.ClientMemory
	isEarlier := earlierIDs(view.Generation, listed, previous)
	running := func(one wire.ActiveProducer) bool { // a broker remembers every short-lived producer for a day
		recent := !complete || input.Now.Sub(time.UnixMilli(one.LastTimestamp)) < clientswitch.RetryWindow
		return listed[one.ID] || recent && !isEarlier(one.ID)
	}

	for _, partition := range observed.Partitions {
		name := partition.Topic
		if observed.Topics[name].Target != name {
			continue
		}
		checkpoint := observed.CheckpointOf(partition)
		from := cmp.Or(observed.Source.Topics[name].ID, checkpoint.SourceTopicID)
		to := observed.Target.Topics[name].ID
		if input.Back {
			from, to = to, from
		}
		before := previous.Topics[name]
		if before.ID.Differs(from) { // the topic was recreated, and the clients know its real ID
			before = clientswitch.MovedTopic{}
		}
		if input.Now.Sub(view.SwitchedAt) >= clientswitch.RetryWindow {
			before.Sequences = nil
		}

		topic := next.Topics[name]
		topic.PublicID = cmp.Or(topic.PublicID, before.PublicID, from)
		topic.ID = cmp.Or(topic.ID, to)
		topic.Offsets = append(topic.Offsets, input.firstOffset(observed, partition))
		if active, known := input.Producers[partition]; known || input.Back {
			sequences := lastSequences(partition.Partition, view.Generation, active, before.Sequences, running)
			topic.Sequences = append(topic.Sequences, sequences...)
		}
		next.Topics[name] = topic
		if id := checkpoint.ProducerID; id >= 0 && !input.Back && !slices.Contains(next.MirrorIDs, id) {
			next.MirrorIDs = append(next.MirrorIDs, id)
		}
	}
	return next
}

// earlierIDs returns a function that recognizes the IDs with which the known producers have written to the active cluster in
// earlier generations. The brokers still list those IDs, but no client retries a batch with them. With their entries, each
// switch would have more sequence numbers than the previous one, until LimitSequences removed those of running producers.
func earlierIDs(generation int32, listed map[int64]bool, previous *Switch) func(id int64) bool {
	known := map[int64]bool{} // the IDs that the clients use
	for id := range listed {
		known[clientswitch.MapProducerID(id, generation)] = true
	}
	for _, topic := range previous.Topics {
		for _, sequence := range topic.Sequences {
			known[sequence.ID] = true
		}
	}

	var masks []int64
	for earlier := generation - 2; earlier >= 0; earlier -= 2 { // the generations alternate between the clusters
		masks = append(masks, clientswitch.MapProducerID(0, earlier))
	}
	return func(id int64) bool {
		return slices.ContainsFunc(masks, func(mask int64) bool { return known[id^mask] })
	}
}

// maxSequences limits the size of a Switch, which is stored and sent to each gateway while the clients wait.
const maxSequences = 50_000

// LimitSequences removes sequence numbers from the topics that have the most, and warns of those topics. A client can
// write with any number of producer IDs, but that must not affect the topics of other applications.
func LimitSequences(next *Switch) (found finding.Set) {
	names := slices.SortedFunc(maps.Keys(next.Topics), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(next.Topics[a].Sequences), len(next.Topics[b].Sequences)), cmp.Compare(a, b))
	})
	left := maxSequences
	for i, name := range names {
		topic := next.Topics[name]
		if share := left / (len(names) - i); len(topic.Sequences) > share {
			topic.Sequences = topic.Sequences[:share]
			next.Topics[name] = topic
			found.AddTopic(finding.Of(status.TooManyProducers), name, "")
		}
		left -= len(topic.Sequences)
	}
	return found
}

// firstOffset returns the offset at which the next generation begins on the new cluster, or -1.
func (in SwitchInput) firstOffset(observed *observe.Observation, p route.Partition) route.Offset {
	if offset, known := in.CutoverOffsets[p]; in.Back && known {
		return offset
	}
	if log := observed.Target.Of(p); !in.Back && log.Err == nil {
		return log.End
	}
	return route.NoOffset
}

// lastSequences returns the sequence numbers of a partition's running producers. A producer that has not written in this
// generation keeps its entry, because it may still retry a batch from before the previous switch.
func lastSequences(partition, generation int32, active []wire.ActiveProducer, previous []clientswitch.Sequence,
	running func(wire.ActiveProducer) bool,
) (all []clientswitch.Sequence) {
	written := map[int64]bool{}
	for _, one := range active {
		known := clientswitch.Producer{ID: clientswitch.MapProducerID(one.ID, generation), Epoch: one.Epoch}
		written[known.ID] = true
		if running(one) && one.LastSequence >= 0 {
			all = append(all, clientswitch.Sequence{Producer: known, Partition: partition, Last: one.LastSequence})
		}
	}
	for _, s := range previous {
		if s.Partition == partition && !written[s.ID] {
			all = append(all, s)
		}
	}
	return all
}
