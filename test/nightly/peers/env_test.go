package peers_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	// copyTimeout is how long a mirror may take to start and copy all records. On a busy machine, MirrorMaker 2 needs
	// more than a minute to start.
	copyTimeout = 3 * time.Minute
	often       = 100 * time.Millisecond
)

// testEnv holds two single-broker clusters. Their proxied listeners require client certificates and enforce ACLs. Their
// plaintext listeners allow all operations.
type testEnv struct {
	certs            string
	source, target   *kafkatest.Cluster
	trusted, unknown *testkit.Authority
	began            time.Time // reference time for all record timestamps
}

func newTestEnv(t *testing.T) *testEnv {
	t.Helper()
	l := &testEnv{certs: t.TempDir(), trusted: testkit.NewAuthority(t), unknown: testkit.NewAuthority(t), began: time.Now().Add(-time.Hour).Truncate(time.Second)}
	for name, ca := range map[string]*testkit.Authority{"broker": l.trusted, "stranger": l.unknown, "reader": l.trusted} {
		subject := strings.Replace(name, "stranger", "broker", 1) // a broker rejects a new certificate with another subject
		ca.Issue(t, subject, l.path(name+".crt"), l.path(name+".key"))
		var both []byte
		for _, part := range []string{".key", ".crt"} {
			text, err := os.ReadFile(l.path(name + part))
			require.NoError(t, err)
			both = append(both, text...)
		}
		require.NoError(t, os.WriteFile(l.path(name), both, 0o600))
	}
	open := func() *kafkatest.Cluster {
		return kafkatest.Start(t, kafkatest.Options{Version: version, Proxy: true, Config: map[string]string{
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,PROXIED:SSL,CONTROLLER:PLAINTEXT", "ssl.client.auth": "required",
			"ssl.keystore.type": "PEM", "ssl.keystore.location": l.path("broker"), "ssl.truststore.type": "PEM", "ssl.truststore.location": l.trusted.File,
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		}})
	}
	l.source, l.target = open(), open()
	return l
}

func (l *testEnv) path(name string) string { return filepath.Join(l.certs, name) }

// caseRun is one execution of a test case by either Causeway or MirrorMaker 2.
type caseRun struct {
	*testEnv
	*mirror

	result
}

// topic returns a topic name that is unique to this run.
func (s *caseRun) topic(name string) string { return s.alias + "-" + name }

// create creates topics on the source.
func (s *caseRun) create(t *testing.T, partitions int, configs map[string]string, names ...string) {
	t.Helper()
	for _, name := range names {
		s.source.CreateTopic(t, s.topic(name), partitions, configs)
	}
}

// produce writes records first to first+n-1. Each has the key k<i%100>, a header h and a 100-byte value. Records are
// partitioned by key, and their timestamps are 1 ms apart.
func (s *caseRun) produce(t *testing.T, topic string, first, n int, opts ...kgo.Opt) {
	t.Helper()
	cl := s.source.Client(t, append([]kgo.Opt{kgo.DefaultProduceTopic(s.topic(topic)), kgo.MaxProduceRequestsInflightPerBroker(1)}, opts...)...)
	require.NoError(t, cl.ProduceSync(t.Context(), s.records(first, n)...).FirstErr())
}

func (s *caseRun) records(first, n int) (records []*kgo.Record) {
	for i := first; i < first+n; i++ {
		records = append(records, &kgo.Record{
			Key: fmt.Appendf(nil, "k%d", i%100), Value: fmt.Appendf(nil, "%08d%s", i, strings.Repeat("v", 92)),
			Headers: []kgo.RecordHeader{{Key: "h", Value: fmt.Append(nil, i)}}, Timestamp: s.began.Add(time.Duration(i) * time.Millisecond),
		})
	}
	return records
}

// copied returns the sum of the log end offsets of a target topic, or 0 if the topic does not exist yet.
func (s *caseRun) copied(t *testing.T, topic string) (sum int64) {
	t.Helper()
	return logEnds(t, s.target, s.topic(topic))
}

func logEnds(t *testing.T, k *kafkatest.Cluster, topic string) (sum int64) {
	t.Helper()
	cl := k.Client(t)
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListEndOffsets(t.Context(), topic)
	require.NoError(t, err)
	ends.Each(func(o kadm.ListedOffset) { sum += max(o.Offset, 0) })
	return sum
}

// awaitCopy waits up to copyTimeout until the end offsets of the target topic add up to the given number. It then waits
// briefly, in case extra records arrive. It reports whether the number was reached.
func (s *caseRun) awaitCopy(t *testing.T, topic string, least int64) bool {
	t.Helper()
	err := kafkad.Poll(t.Context(), copyTimeout, func(context.Context) error {
		if n := s.copied(t, topic); n < least {
			return fmt.Errorf("%d of %d", n, least)
		}
		return nil
	})
	t.Logf("%s: %d of %d offsets", topic, s.copied(t, topic), least)
	testkit.Sleep(t.Context(), 3*time.Second) // allow time for unexpected records to arrive
	return err == nil
}

// awaitIdle waits until the target topic has not grown for 10 s.
func (s *caseRun) awaitIdle(t *testing.T, topic string) {
	t.Helper()
	for s.grows(t, topic, 10*time.Second) {
	}
}

// within waits up to d for a condition and reports whether it became true.
func within(t *testing.T, d time.Duration, condition func() bool) bool {
	t.Helper()
	for end := time.Now().Add(d); !condition(); testkit.Sleep(t.Context(), often) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// compare adds the differences between the target and source topics to the test result. It uses little memory, but it
// counts every extra record on the target as a duplicate.
func (s *caseRun) compare(t *testing.T, topic string) {
	t.Helper()
	d := kafkatest.Compare(t, s.source.Bootstrap(), s.target.Bootstrap(), s.topic(topic), s.topic(topic))
	t.Log(topic, d)
	got := tally{Loss: d.Lost, Dup: d.Extra, Disorder: d.Disordered}
	s.Tally = s.Tally.plus(got)
	s.must(d.Equal(), "the copy differs from the source")
}

// equal adds the differences between the target and source topics to the result.
func (s *caseRun) equal(t *testing.T, topic string) {
	t.Helper()
	s.compareWith(t, topic, texts(kafkatest.Records(t, s.source.Bootstrap(), s.topic(topic)), true), true)
}

// compareWith adds the differences between the target topic and the expected records to the result.
func (s *caseRun) compareWith(t *testing.T, topic string, want [][]string, timestamps bool) {
	t.Helper()
	got := texts(kafkatest.Records(t, s.target.Bootstrap(), s.topic(topic)), timestamps)
	c := countAll(want, got)
	t.Logf("%s: %+v", topic, c)
	s.Tally = s.Tally.plus(c)
	s.must(c == tally{}, "the copy differs from the source")
}

// must records a failed requirement in the test result if the condition is false.
func (s *caseRun) must(ok bool, flaw string, args ...any) {
	flaw = fmt.Sprintf(flaw, args...)
	for _, f := range s.Flaws {
		ok = ok || f == flaw
	}
	if !ok {
		s.Flaws = append(s.Flaws, flaw)
	}
}

func (s *caseRun) note(text string, args ...any) {
	s.Notes = append(s.Notes, fmt.Sprintf(text, args...))
}
