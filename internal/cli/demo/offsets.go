package demo

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// sampleInterval is the time between two samples, and limits the time to take one.
const sampleInterval = 2 * time.Second

// Sample is one record of partition 0 of a topic, with the offset at which a consumer has found it on each cluster.
type Sample struct {
	Topic   string           `json:"topic"`
	Number  int              `json:"number"`
	Offsets map[string]int64 `json:"offsets"` // by cluster name; lacks a cluster on which the record was not found
}

// sample finds a recent record of the application on the first cluster, and looks for it on the second. It returns nil if
// the first cluster has none.
func (a *application) sample(ctx context.Context, first, second *cluster) *Sample {
	ctx, cancel := context.WithTimeout(ctx, sampleInterval)
	defer cancel()
	// A record of a second ago has been mirrored.
	number := max(a.ledger.writtenEnd()-int(a.rate)-partitions, 0) / partitions * partitions
	found := &Sample{Topic: a.topic, Number: number, Offsets: map[string]int64{}}
	for _, c := range []*cluster{first, second} {
		offset, ok := a.find(ctx, c, number)
		if !ok {
			break
		}
		found.Offsets[c.name] = offset
	}
	if len(found.Offsets) == 0 {
		return nil
	}
	return found
}

// find returns the offset of a record of the last seconds in partition 0. It looks until ctx ends.
func (a *application) find(ctx context.Context, in *cluster, number int) (offset int64, found bool) {
	if !in.isRunning() {
		return 0, false
	}
	recent := kgo.NewOffset().AtEnd().Relative(-500 - 5*int64(a.rate))
	client, err := in.endpoint().connect(ctx, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{a.topic: {0: recent}}))
	if err != nil {
		return 0, false
	}
	defer client.Close()
	for ctx.Err() == nil {
		for record := range client.PollFetches(ctx).RecordsAll() {
			if n, own := a.numberOf(record); own && n == number {
				return record.Offset, true
			}
		}
	}
	return 0, false
}
