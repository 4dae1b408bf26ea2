package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Most samples are read from remote storage, which is slow and may cost money.
const (
	maxSamplesPerTopic = 64
	maxSamples         = 1024 // but at least one for each topic
)

var errNotSampled = errors.New("no batch was read within " + requestTimeout.String() + "; check fewer topics at a time")

// sizeEstimate is the size of one replica of a topic, including the part in remote storage.
type sizeEstimate struct {
	bytes   float64
	offsets int64
	samples int
	err     error // why the size is unknown
}

func (e sizeEstimate) String() string {
	if e.offsets == 0 {
		return "the source topic is still empty"
	}
	return fmt.Sprintf("the source topic now has about %s including its remote part (an estimate from %s of its %s)",
		human.Bytes(e.bytes), human.Plural(e.samples, "sample"), human.Plural(e.offsets, "offset"))
}

// sample is one offset of a topic. topic is an index of the estimates.
type sample struct {
	topic  int
	log    *logscan.Log
	offset route.Offset

	bytes float64 // the offset's share of its batch
	err   error
}

// estimateSizes returns the sizes of the source topics of the pairs, in their order.
//
// No request reports the size of the remote part, and the local part is a poor basis for it: an idle topic has no local
// records, and old records can have another size or compression. So it reads batches from the whole range of offsets.
func (s *clusterInfo) estimateSizes(ctx context.Context, pairs []*topicPair, committed bool) []sizeEstimate {
	if len(pairs) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var partitions []route.Partition
	for _, pair := range pairs {
		partitions = slices.AppendSeq(partitions, maps.Keys(pair.source.leaders))
	}
	set := logscan.OpenAll(ctx, s.Control, partitions)
	defer set.Close()

	estimates := make([]sizeEstimate, len(pairs))
	logs := make([][]logscan.Log, len(pairs))
	for i, pair := range pairs {
		logs[i], estimates[i] = openTopic(set, pair, committed)
	}

	// Each topic gets its first sample before any gets a second one, because the time may not suffice for all.
	var samples []sample
	for round := range min(maxSamplesPerTopic, max(1, maxSamples/len(pairs))) {
		for i, estimate := range estimates {
			if estimate.err == nil && estimate.offsets > 0 {
				log, offset := locate(logs[i], int64(spread(round)*float64(estimate.offsets)))
				samples = append(samples, sample{topic: i, log: log, offset: offset})
			}
		}
	}
	samples = concurrently(samples, func(at sample) sample { return at.read(ctx) })
	extrapolate(estimates, samples)
	return estimates
}

// openTopic returns the partitions of a source topic, and an estimate that has only the number of offsets or an error.
func openTopic(set *logscan.Set, pair *topicPair, committed bool) (logs []logscan.Log, estimate sizeEstimate) {
	for number := range pair.source.partitions {
		log, err := set.Log(route.Partition{Topic: pair.Source, Partition: number}, committed)
		if err != nil {
			return nil, sizeEstimate{err: err}
		}
		logs = append(logs, log)
		estimate.offsets += int64(max(log.End-log.Start, 0))
	}
	return logs, estimate
}

// spread returns a number in [0, 1). The results for 0 to n are spread evenly for every n. Equal steps could hit the same
// place in each partition.
func spread(n int) float64 {
	_, fraction := math.Modf(0.5 + float64(n)*math.Phi)
	return fraction
}

// locate returns the offset at a position, which counts the offsets of all logs in their order.
func locate(logs []logscan.Log, position int64) (*logscan.Log, route.Offset) {
	i := 0
	for ; i < len(logs)-1 && position >= int64(logs[i].End-logs[i].Start); i++ {
		position -= int64(max(logs[i].End-logs[i].Start, 0))
	}
	return &logs[i], logs[i].Start + route.Offset(position)
}

// read returns the sample with its result. An offset that the mirror does not copy, such as a marker, has no bytes.
func (s sample) read(ctx context.Context) sample {
	s.err = s.log.Each(ctx, s.offset, s.offset+1, func(b batch.Batch) (bool, error) {
		s.bytes = float64(b.Len()) / float64(b.NextOffset()-b.BaseOffset())
		return false, nil
	})
	if s.err != nil && ctx.Err() != nil {
		s.err = errNotSampled
	}
	return s
}

// extrapolate sets the size of each topic from its samples, or an error if all of them have failed.
func extrapolate(estimates []sizeEstimate, samples []sample) {
	sums := make([]float64, len(estimates))
	errs := make([]error, len(estimates))
	for _, s := range samples {
		errs[s.topic] = cmp.Or(errs[s.topic], s.err)
		if s.err == nil {
			sums[s.topic] += s.bytes
			estimates[s.topic].samples++
		}
	}

	for i := range estimates {
		estimate := &estimates[i]
		if estimate.samples == 0 {
			estimate.err = cmp.Or(estimate.err, errs[i])
			continue
		}
		estimate.bytes = sums[i] / float64(estimate.samples) * float64(estimate.offsets)
	}
}
