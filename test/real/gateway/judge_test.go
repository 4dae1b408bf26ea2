package gateway_test

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	st "github.com/causeway-mirror/causeway/test/kit/switchtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// storedRecords holds the committed records of both topics.
type storedRecords map[st.Record]*kgo.Record

// read reads a cluster directly, including the transactions that are open at the call. A duplicate, a reordered record or
// an aborted record fails the test.
func (s *site) read(c *cluster) storedRecords {
	s.t.Helper()
	s.awaitOpenTransactions(c)
	stored, next := storedRecords{}, map[st.Series]int{}
	var wrong []string
	for _, topic := range []string{eventsTopic, paymentsTopic} {
		for _, r := range slices.Concat(kafkatest.Records(s.t, c.Bootstrap(), topic)...) {
			record := s.parse(r)
			switch {
			case stored[record] != nil:
				wrong = append(wrong, fmt.Sprintf("%v is at the offsets %d and %d", record, stored[record].Offset, r.Offset))
			case record.Number < next[record.Series]:
				wrong = append(wrong, fmt.Sprintf("%v at offset %d is out of order", record, r.Offset))
			case topic == paymentsTopic && record.Number%st.AbortEvery == 0:
				wrong = append(wrong, fmt.Sprintf("%v at offset %d was aborted", record, r.Offset))
			}
			stored[record], next[record.Series] = r, record.Number+1
		}
	}
	s.none(wrong, "wrong records in the log")
	return stored
}

// awaitOpenTransactions waits for the end of the transactions that are open at the call.
func (s *site) awaitOpenTransactions(c *cluster) {
	s.t.Helper()
	ends, err := c.admin.ListEndOffsets(s.t.Context(), paymentsTopic)
	require.NoError(s.t, errors.Join(err, ends.Error()))
	testkit.Await(s.t, func() error {
		stable, err := c.admin.ListCommittedOffsets(s.t.Context(), paymentsTopic)
		for p, end := range ends[paymentsTopic] {
			if at := stable[paymentsTopic][p].Offset; at < end.Offset {
				err = errors.Join(err, fmt.Errorf("partition %d has the last stable offset %d", p, at))
			}
		}
		return err
	})
}

func (s *site) parse(stored *kgo.Record) st.Record {
	record, err := st.ParseRecord(stored.Partition, string(stored.Value))
	require.NoError(s.t, err)
	return record
}

// none fails the test if there is a finding. The test continues, so that one run shows the findings of all clients.
func (s *site) none(findings []string, what string) {
	s.t.Helper()
	if len(findings) > 0 {
		s.t.Errorf("%s: %d, such as %s", what, len(findings), strings.Join(findings[:min(6, len(findings))], "; "))
	}
}

func describe(o st.Observation) string { return fmt.Sprint(o.Record, o.At.Format(" at 15:04:05.000")) }

// judge compares the events of all clients with the active cluster, while the clients keep running.
func (s *site) judge() {
	s.t.Helper()
	start := time.Now()
	stored := s.read(s.active)
	s.awaitProgress() // the consumers pass all stored records
	for _, c := range s.running {
		var unknown []string
		for _, o := range s.apps.History(c).Since(s.failedAt) {
			if o.At.Before(start) && stored[o.Record] == nil {
				unknown = append(unknown, describe(o))
			}
		}
		s.none(unknown, c.Name+": acknowledged or consumed records that are not in the log")
		switch c.Kind {
		case st.Idempotent: // the Go clients can fail a record when a process is killed
			if c.Library != st.Franz && c.Library != st.Sarama {
				require.Empty(s.t, s.apps.History(c).Messages, c.Name)
			}
		case st.Transactional:
			s.judgeTransactions(c, stored, start)
		case st.Streams:
			s.judgeCounts(c, stored)
		default:
			s.judgeConsumer(c, stored)
		}
	}
	s.awaitCommits(stored)
}

// judgeTransactions requires that a transaction is stored in all partitions or in none, also if it has failed.
func (s *site) judgeTransactions(c *st.Client, stored storedRecords, readAt time.Time) {
	s.t.Helper()
	var first, last int
	for _, o := range s.apps.History(c).Records {
		if o.At.Before(s.failedAt) { // the mirror copies each partition by itself, so a failover can lose a part
			first = o.Number + 1
		} else if o.At.Before(readAt) {
			last = o.Number
		}
	}
	parts := map[int]int{}
	for record := range stored {
		if record.Producer == c.Name && record.Number >= first && record.Number <= last {
			parts[record.Number]++
		}
	}
	require.NotEmpty(s.t, parts, c.Name)
	maps.DeleteFunc(parts, func(_, n int) bool { return n == partitions })
	require.Empty(s.t, parts, "%s has incomplete transactions", c.Name)
}

func (s *site) judgeConsumer(c *st.Client, stored storedRecords) {
	s.t.Helper()
	var missed, repeated []string
	seen := map[st.Record]bool{}
	for _, o := range s.apps.History(c).Records {
		if seen[o.Record] && (c.Kind == st.Manual || o.At.After(s.recoveredAt)) {
			repeated = append(repeated, describe(o))
		}
		seen[o.Record] = true
	}
	for record, r := range stored {
		if !seen[record] {
			missed = append(missed, fmt.Sprintf("%s-%d@%d", r.Topic, r.Partition, r.Offset))
		}
	}
	slices.Sort(missed)
	s.none(missed, c.Name+": missed records")
	s.none(repeated, c.Name+": repeated records")
}

// judgeCounts requires an output for each input record. Without a failover, the counts must also be exact.
func (s *site) judgeCounts(c *st.Client, stored storedRecords) {
	s.t.Helper()
	var wrong []string
	require.NoError(s.t, s.apps.Await(s.t.Context(), []*st.Client{c}, func(*st.Client) error {
		counts, seen := map[string]int{}, map[string]bool{}
		wrong = nil
		for _, r := range kafkatest.Records(s.t, s.active.Bootstrap(), c.Name+"-output")[0] {
			count, input, _ := strings.Cut(string(r.Value), " ")
			counts[string(r.Key)]++
			if seen[input] || count != strconv.Itoa(counts[string(r.Key)]) {
				wrong = append(wrong, fmt.Sprintf("%q at offset %d", r.Value, r.Offset))
			}
			seen[input] = true
		}
		for record, r := range stored {
			if r.Topic == eventsTopic && !seen[string(r.Value)] {
				return fmt.Errorf("%v at offset %d has no output", record, r.Offset)
			}
		}
		return nil
	}))
	if s.failedAt.IsZero() {
		s.none(wrong, c.Name+": wrong counts")
	}
}

// awaitCommits waits until each group has committed the stored records, with leader epochs that the cluster knows.
func (s *site) awaitCommits(stored storedRecords) {
	s.t.Helper()
	topics, err := s.active.admin.ListTopics(s.t.Context(), eventsTopic, paymentsTopic)
	require.NoError(s.t, err)
	groups := named(s.running, "eager|cooperative|static|kip848|streams|(java.|librdkafka)-manual")
	require.NoError(s.t, s.apps.Await(s.t.Context(), groups, func(c *st.Client) error {
		offsets, err := s.active.admin.FetchOffsets(s.t.Context(), c.Name)
		for _, r := range stored {
			o := offsets[r.Topic][r.Partition]
			if slices.Contains(c.Topics, r.Topic) && (o.At <= r.Offset || o.LeaderEpoch > topics[r.Topic].Partitions[r.Partition].LeaderEpoch) {
				return errors.Join(err, fmt.Errorf("%s-%d has a record at offset %d, and the commit is %+v", r.Topic, r.Partition, r.Offset, o.Offset))
			}
		}
		return err
	}))
}

// act is a part of the scenario. It lasts until the next act begins.
type act struct {
	name  string
	start time.Time
}

func (s *site) begin(name string) {
	s.t.Helper()
	s.t.Log(time.Now().Format("15:04:05.000"), "generation", s.generation, name)
	s.acts = append(s.acts, act{name, time.Now()})
}

// summary lists the longest pause of each client in an undisturbed switch and in the failover, and the errors of each act.
func (s *site) summary() string {
	s.begin("end")
	var b strings.Builder
	fmt.Fprintf(&b, "\n%-30s %8s %8s %8s\n", "client", "records", actSwitch, actFailover)
	digits := regexp.MustCompile(`\d{2,}|\b\d\b`)
	for _, c := range s.apps.Clients {
		history := s.apps.History(c)
		pauses := map[string]time.Duration{}
		messages := map[string]int{}
		for i, a := range s.acts[:len(s.acts)-1] {
			end := s.acts[i+1].start
			if len(history.Records) > 0 && history.Records[0].At.Before(a.start) {
				pauses[a.name] = max(pauses[a.name], history.LongestPause(a.start, end, partitions))
			}
			for _, m := range history.Messages {
				if m.At.After(a.start) && !m.At.After(end) {
					messages[fmt.Sprintf("%s: %.200s", a.name, digits.ReplaceAllString(m.Text, "N"))]++
				}
			}
		}
		fmt.Fprintf(&b, "%-30s %8d %7.1fs %7.1fs\n", c.Name, len(history.Records), pauses[actSwitch].Seconds(), pauses[actFailover].Seconds())
		for _, text := range slices.Sorted(maps.Keys(messages)) {
			fmt.Fprintf(&b, "  %4d x %s\n", messages[text], text)
		}
	}
	return b.String()
}
