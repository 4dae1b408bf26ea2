package switchtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Series identifies the records of one producer in one partition. A producer writes to only one topic.
type Series struct {
	Producer  string
	Partition int32
}

// Record identifies a record. The numbers rise within a series.
type Record struct {
	Series
	Number int
}

// ParseRecord parses the value of a record.
func ParseRecord(partition int32, value string) (Record, error) {
	producer, text, _ := strings.Cut(value, ":")
	n, err := strconv.Atoi(text)
	return Record{Series{producer, partition}, n}, err
}

// Observation is a record that was acknowledged to a producer, or delivered to a consumer.
type Observation struct {
	Record
	At time.Time
}

// Message is an error that an application saw, or its recovery from the error.
type Message struct {
	Text string
	At   time.Time
}

// History holds the events of a client, in order.
type History struct {
	Records  []Observation
	Messages []Message
}

// History returns the events of a client so far. The caller must not change them.
func (a *Applications) History(c *Client) History {
	a.mu.Lock()
	defer a.mu.Unlock()
	return c.history
}

// Since returns the records from a time on.
func (h History) Since(from time.Time) []Observation {
	i, _ := slices.BinarySearchFunc(h.Records, from, func(o Observation, at time.Time) int { return o.At.Compare(at) })
	return h.Records[i:]
}

// Latest returns the highest number in each series that has had a record since a time.
func (h History) Latest(from time.Time) map[Series]int {
	latest := map[Series]int{}
	for _, o := range h.Since(from) {
		latest[o.Series] = max(latest[o.Series], o.Number)
	}
	return latest
}

// LongestPause returns the longest time within a period for which a partition number had no record.
func (h History) LongestPause(from, to time.Time, partitions int) (longest time.Duration) {
	last := slices.Repeat([]time.Time{from}, partitions)
	for _, o := range h.Since(from) {
		if o.At.After(to) {
			break
		}
		longest, last[o.Partition] = max(longest, o.At.Sub(last[o.Partition])), o.At
	}
	return max(longest, to.Sub(slices.MinFunc(last, time.Time.Compare)))
}

// Await polls until check has succeeded once for each of the clients. It returns early if any client has failed.
func (a *Applications) Await(ctx context.Context, clients []*Client, check func(*Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, testkit.Timeout)
	defer cancel()
	for pending := slices.Clone(clients); ; <-time.After(250 * time.Millisecond) {
		var errs error
		pending = slices.DeleteFunc(pending, func(c *Client) bool {
			err := check(c)
			if err != nil {
				errs = errors.Join(errs, fmt.Errorf("%s: %w", c.Name, err))
			}
			return err == nil
		})
		a.mu.Lock()
		failure := a.failure
		a.mu.Unlock()
		if failure != nil {
			return failure
		}
		if errs == nil || ctx.Err() != nil {
			return errs
		}
	}
}

// AwaitProgress waits until each of the producers has written a new record to every partition, and each of the consumers
// has reached those records.
func (a *Applications) AwaitProgress(ctx context.Context, clients []*Client) error {
	start, written := time.Now(), map[*Client]map[Series]int{}
	producers := slices.DeleteFunc(slices.Clone(clients), func(c *Client) bool { return !c.Produces() })
	for range 2 { // the first acknowledgments can be those of older records
		from := time.Now()
		err := a.Await(ctx, producers, func(c *Client) error {
			if written[c] = a.History(c).Latest(from); len(written[c]) < c.Partitions {
				return fmt.Errorf("only %d partitions have acknowledged a record", len(written[c]))
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return a.Await(ctx, slices.DeleteFunc(slices.Clone(clients), (*Client).Produces), func(c *Client) error {
		read := a.History(c).Latest(start)
		for producer, latest := range written {
			for series, n := range latest {
				if slices.Contains(c.Topics, producer.Topics[0]) && read[series] < n {
					return fmt.Errorf("the consumer has not reached record %d of %v", n, series)
				}
			}
		}
		return nil
	})
}
