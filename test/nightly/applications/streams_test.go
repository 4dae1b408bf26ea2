package applications

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// streamsApp is a Streams application of Applications.java that moves between the clusters of a site.
type streamsApp struct {
	*site
	*application // the latest instance

	kind, protocol string
	input, output  string
}

func newStreamsApp(t *testing.T, kind, protocol string, partitions int) *streamsApp {
	t.Helper()
	s := &streamsApp{site: newSite(t), kind: kind, protocol: protocol}
	s.input, s.output = s.name+"-input", s.name+"-output"
	s.sjc1.CreateTopic(t, s.input, partitions, nil)
	s.sjc1.CreateTopic(t, s.output, partitions, nil)
	return s
}

// start deletes the state directory as the guide says, and starts an instance.
func (s *streamsApp) start(t *testing.T, on cluster) {
	t.Helper()
	s.step("streams-clean")
	require.NoDirExists(t, s.stateDir()+"/"+s.name)
	s.startWith(t, on, s.stateDir())
}

// startWith starts an instance with a state directory, which it keeps.
func (s *streamsApp) startWith(t *testing.T, on cluster, stateDir string) {
	t.Helper()
	s.application = startApplication(t, s.kind, map[string]string{
		"application.id": s.name, "bootstrap.servers": on.address, "state.dir": stateDir,
		"processing.guarantee": "exactly_once_v2", "group.protocol": s.protocol,
		"commit.interval.ms": "200", "repartition.purge.interval.ms": "500",
		"producer.transaction.timeout.ms": "60000", // the default of 10 s is too short for a busy machine
		// With these two settings, each input record has its output at once.
		"statestore.cache.max.bytes": "0", "__emit.interval.ms.kstreams.windowed.aggregation__": "0",
	})
}

const (
	countPartitions = 2
	countWords      = 10
)

// countApp counts words. Each input record has a unique header, which Streams copies to the record's output.
type countApp struct {
	*streamsApp

	repartition, changelog string
	written                atomic.Int64
}

func newCountApp(t *testing.T, protocol string) *countApp {
	t.Helper()
	s := newStreamsApp(t, "count", protocol, countPartitions)
	return &countApp{streamsApp: s, repartition: s.name + "-words-repartition", changelog: s.name + "-counts-changelog"}
}

// batch returns one input record for each word and partition.
func (s *countApp) batch() (records []*kgo.Record) {
	for i := range countWords * countPartitions {
		records = append(records, &kgo.Record{
			Topic: s.input, Partition: int32(i / countWords), Value: fmt.Appendf(nil, "word-%d", i%countWords),
			Headers: []kgo.RecordHeader{{Key: "id", Value: strconv.AppendInt(nil, s.written.Add(1), 10)}},
		})
	}
	return records
}

func ids(records []*kgo.Record) (all []string) {
	for _, r := range records {
		for _, header := range r.Headers {
			if header.Key == "id" {
				all = append(all, string(header.Value))
			}
		}
	}
	return all
}

// process produces a batch and waits for its output. The application has then processed all earlier records too,
// because the records of one word and input partition stay in order.
func (s *countApp) process(t *testing.T, on cluster) {
	t.Helper()
	batch := s.batch()
	on.Send(batch...)
	s.awaitOutput(t, on, batch)
}

func (s *countApp) awaitOutput(t *testing.T, on cluster, batch []*kgo.Record) {
	t.Helper()
	s.await(t, "the output of a batch", func() bool { return len(missing(ids(batch), ids(on.Records(s.output)))) == 0 })
}

// counts returns the number of input records of each word, and the counts that the application has written for it.
func (s *countApp) counts(t *testing.T, on cluster) (input map[string]int, output map[string][]string) {
	t.Helper()
	input, output = map[string]int{}, map[string][]string{}
	for _, word := range on.Values(s.input) {
		input[word]++
	}
	for _, r := range on.Records(s.output) {
		output[string(r.Key)] = append(output[string(r.Key)], string(r.Value))
	}
	require.Len(t, input, countWords)
	return input, output
}

// requireExact requires that the output of each word counts from 1 to the number of its input records.
func (s *countApp) requireExact(t *testing.T, on cluster) {
	t.Helper()
	input, output := s.counts(t, on)
	for word, n := range input {
		require.Equal(t, numbers(1, n+1), output[word], word)
	}
}

// excess returns for each word by how much its last count exceeds the number of its input records.
func (s *countApp) excess(t *testing.T, on cluster) (all []int) {
	t.Helper()
	input, output := s.counts(t, on)
	for word, n := range input {
		last, err := strconv.Atoi(output[word][len(output[word])-1])
		require.NoError(t, err)
		all = append(all, last-n)
	}
	return all
}

// purged returns a function that reports whether the log start offsets of the repartition topic have passed its current
// log end offsets.
func (s *countApp) purged(t *testing.T, on cluster) func() bool {
	t.Helper()
	ends, err := on.Admin.ListEndOffsets(t.Context(), s.repartition)
	require.NoError(t, err)
	require.NoError(t, ends.Error())
	require.Len(t, ends[s.repartition], countPartitions)
	return func() bool {
		starts, err := on.Admin.ListStartOffsets(t.Context(), s.repartition)
		require.NoError(t, err)
		done := true
		ends.Each(func(end kadm.ListedOffset) {
			done = done && starts[s.repartition][end.Partition].Offset > end.Offset
		})
		return done
	}
}

// processUntilPurged keeps the application busy, because Streams purges only after a commit. It returns when the
// repartition topic on the watched cluster has been purged beyond its current end.
func (s *countApp) processUntilPurged(t *testing.T, active, watched cluster) {
	t.Helper()
	done := s.purged(t, watched)
	testkit.AwaitTrue(t, func() bool {
		s.process(t, active)
		return done()
	}, "waiting for the purge of the repartition topic")
}

// load produces input until the returned function is called.
func (s *countApp) load(t *testing.T, on cluster) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		ticker := time.NewTicker(200 * time.Millisecond)
		defer ticker.Stop()
		for ; ctx.Err() == nil; <-ticker.C {
			on.Site.Client.ProduceSync(ctx, s.batch()...) // the judge reads the input topic, so a failed record does not matter
		}
	})
	stop = func() {
		cancel()
		wg.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// Two instances take turns, and keep their state directories. Each instance must restore the other's updates from a changelog
// offset that it has stored on the other cluster. With different offsets, it would skip some of them.
func TestStreamsCountIsExactAfterPromoteAndBack(t *testing.T) {
	t.Parallel()
	s, second := newCountApp(t, "streams"), t.TempDir()
	s.startMirror(streamsRoute + preserveOffsets)
	s.start(t, s.sjc1)
	s.process(t, s.sjc1)
	s.awaitMirrored(t)
	s.pause(t, s.repartition) // Streams purges records before the mirror has read them
	s.processUntilPurged(t, s.sjc1, s.sjc1)
	s.api.CLI("topics", "resume", s.repartition).OK(t)
	s.stop(t)
	// The group moves with a lag. The first words occur only once, so that no later update hides a skipped one.
	lag := slices.Concat(s.batch(), s.batch(), s.batch())
	for i, r := range lag[countWords:] {
		r.Partition, r.Value = 0, lag[countWords-1-i%(countWords/2)].Value
	}
	s.sjc1.Send(lag...)
	require.NotContains(t, s.promote(), "state director")

	s.startWith(t, s.dca1, second)
	s.awaitOutput(t, s.dca1, lag)
	s.stop(t)
	require.DirExists(t, s.stateDir()+"/"+s.name)
	s.startWith(t, s.dca1, s.stateDir())
	s.processUntilPurged(t, s.dca1, s.dca1)
	s.stop(t)
	s.requireExact(t, s.dca1)
	s.dca1.Send(s.batch()...)
	require.NotContains(t, s.moveBack(), "state director")
	kafkatest.RequireSameOffsets(t, s.dca1.Site.Bootstrap, s.sjc1.Site.Bootstrap, s.changelog, s.changelog)

	s.startWith(t, s.sjc1, second)
	s.process(t, s.sjc1)
	s.requireExact(t, s.sjc1)
	require.Len(t, s.sjc1.Records(s.input), int(s.written.Load()))
	s.requireNoErrorEvents(t)
	s.syncGroup()
	var described struct{ Outputs []string }
	require.NoError(t, json.Unmarshal([]byte(s.api.CLI("groups", "describe", s.name, "-o", "json").OK(t)), &described))
	require.ElementsMatch(t, []string{s.changelog, s.repartition, s.output}, described.Outputs, "the mirror's producer ID is not the application's")

	s.processUntilPurged(t, s.sjc1, s.dca1) // the standby's copy
	s.requireNoErrorEvents(t)
	s.finding(t, "promote.json", "stateful_application", s.name)
}

func TestStreamsEmitsEachWindowOnceAfterPromoteAndBack(t *testing.T) {
	t.Parallel()
	const size, recordsPerWindow = 10 * time.Second, 3
	s := newStreamsApp(t, "window", "classic", 1)
	s.startMirror(streamsRoute)
	next := time.Now().Add(-time.Hour).Truncate(size)
	var results []string // of all windows that have records; the last window is still open
	produce := func(on cluster, windows int) {
		for range windows {
			for range recordsPerWindow {
				on.Send(&kgo.Record{Topic: s.input, Key: []byte("key"), Value: []byte("value"), Timestamp: next})
			}
			results, next = append(results, fmt.Sprintf("%d=%d", next.UnixMilli(), recordsPerWindow)), next.Add(size)
		}
	}
	run := func(on cluster) {
		s.start(t, on)
		produce(on, 5)
		closed := results[:len(results)-1]
		emitted := func() (all []string) {
			for _, r := range on.Records(s.output) {
				all = append(all, fmt.Sprintf("%s=%s", r.Key, r.Value))
			}
			return all
		}
		s.await(t, "the last closed window", func() bool { return slices.Contains(emitted(), closed[len(closed)-1]) })
		s.stop(t)
		require.Equal(t, closed, emitted())
		produce(on, 2) // the group moves with a lag
	}

	run(s.sjc1)
	require.Contains(t, s.promote(), "state director")
	s.finding(t, "promote.json", "streams_state_invalid", s.name)
	run(s.dca1)
	s.moveBack()
	run(s.sjc1)
	s.requireNoErrorEvents(t)
}

// failOver lets one topic lag while the application runs, fails over, and lets the application catch up on dca1.
func (s *countApp) failOver(t *testing.T, lagging string) {
	t.Helper()
	s.startMirror(streamsRoute)
	s.start(t, s.sjc1)
	s.process(t, s.sjc1)
	s.awaitMirrored(t)
	testkit.AwaitTrue(t, func() bool {
		s.syncGroup()
		return s.dca1.committed(t, s.name, s.input).At == countWords
	}, "waiting for the first commit to be synced")

	s.pause(t, lagging)
	stopLoad := s.load(t, s.sjc1)
	s.processUntilPurged(t, s.sjc1, s.sjc1)
	s.awaitMirrored(t, slices.DeleteFunc([]string{s.input, s.repartition, s.changelog, s.output}, func(topic string) bool {
		return topic == lagging
	})...)
	s.syncGroup()
	s.step("readiness")
	s.link.Refuse()
	stopLoad()
	s.stop(t)
	s.failover()
	require.Less(t, len(s.dca1.Records(lagging)), len(s.dca1.Records(s.input)), "the topic did not lag")

	s.start(t, s.dca1)
	s.process(t, s.dca1)
	s.stop(t)
	require.GreaterOrEqual(t, slices.Min(s.excess(t, s.dca1)), 0, "a count is too low")
	require.Empty(t, missing(ids(s.dca1.Records(s.input)), ids(s.dca1.Records(s.output))), "input records without output")
	s.finding(t, "readiness.json", "stateful_application", s.name)
	s.finding(t, "failover.json", "streams_state_invalid", s.name)
}

func TestStreamsLosesNothingAfterFailoverWithLaggingChangelog(t *testing.T) {
	t.Parallel()
	s := newCountApp(t, "streams")
	s.failOver(t, s.changelog)
	s.rebuild(t)
}

func TestStreamsLosesNothingAfterFailoverWithLaggingOutput(t *testing.T) {
	testkit.LongOnly(t) // TestCommitIsSyncedAfterItsOutputs checks the rule on which it depends
	t.Parallel()
	s := newCountApp(t, "classic")
	s.failOver(t, s.output)
	s.rebuild(t)
}

// rebuild resets the application as the guide says, so that its state is exact again.
func (s *countApp) rebuild(t *testing.T) {
	t.Helper()
	s.step("streams-reset")
	testkit.AwaitTrue(t, func() bool {
		topics, err := s.dca1.Admin.ListTopics(t.Context())
		return err == nil && !topics.Has(s.repartition) && !topics.Has(s.changelog)
	}, "waiting for the broker to delete the internal topics")
	s.start(t, s.dca1)
	s.process(t, s.dca1)
	require.Equal(t, make([]int, countWords), s.excess(t, s.dca1))
}
