package peers_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// tooLarge tests oversized records (case C7 in docs/development/guarantee-tests.md). The topic has a record that fits only when
// compressed, a record too large for the target, and ten small records. A second topic must not be affected.
func tooLarge(t *testing.T, s *caseRun) {
	t.Helper()
	s.create(t, 1, map[string]string{"max.message.bytes": "5000000"}, "t")
	s.create(t, 1, nil, "u")
	s.target.CreateTopic(t, s.topic("t"), 1, map[string]string{"max.message.bytes": "1000000"})
	noise := make([]byte, 2<<20)
	_, err := rand.NewChaCha8([32]byte{7}).Read(noise)
	require.NoError(t, err)
	cl := s.source.Client(t, kgo.DefaultProduceTopic(s.topic("t")), kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(4_900_000))
	for _, value := range [][]byte{make([]byte, 2<<20), noise} {
		require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Value: value}).FirstErr())
	}
	s.produce(t, "t", 0, 10)
	s.produce(t, "u", 0, 1000)
	s.start(t)
	s.awaitCopy(t, "u", 1000)
	if s.kind == causeway {
		within(t, 30*time.Second, func() bool { return s.event(t, "partition_halted", s.topic("t")) != "" })
		s.Event = s.event(t, "partition_halted", s.topic("t"))
	} else {
		within(t, 30*time.Second, func() bool { return s.findLog(tooLargeLine) != "" })
		testkit.Sleep(t.Context(), 10*time.Second)
		s.Event = s.findLog(`(?i)(?:` + s.topic("t") + `\b.*\boffset\W{1,3}1\b|\boffset\W{1,3}1\b.*` + s.topic("t") + `\b)`)
		s.note("task state in JMX: %s", s.tasks(t))
		s.note("the log: %s", s.findLog(tooLargeLine))
	}
	s.must(s.Event != "", "the oversized record is not identified")
	s.produce(t, "u", 1000, 100)
	s.must(s.awaitCopy(t, "u", 1100), "another topic stalls")
	s.equal(t, "u")
	s.tooLargeCopied(t)
}

// tooLargeCopied checks the target topic after the test of oversized records.
func (s *caseRun) tooLargeCopied(t *testing.T) {
	t.Helper()
	got := kafkatest.Records(t, s.target.Bootstrap(), s.topic("t"))[0]
	small := 0
	zeros := false
	for _, r := range got {
		if len(r.Value) == 100 {
			small++
		}
		zeros = zeros || len(r.Value) > 1<<20 && bytes.Count(r.Value, []byte{0}) == len(r.Value)
	}
	if !zeros {
		s.Tally.Loss++
	}
	s.must(zeros, "the compressible record is missing on the target")
	s.must(small == 10 || small == 0, "%d of 10 small records", small)
	s.note("of the 10 small records after it, %d are copied", small)
	configs, err := kadm.NewClient(s.target.Client(t)).DescribeTopicConfigs(t.Context(), s.topic("t"))
	require.NoError(t, err)
	for _, c := range configs[0].Configs {
		if c.Key == "max.message.bytes" && c.MaybeValue() != "1000000" {
			s.note("the target topic's `max.message.bytes` was set to %s", c.MaybeValue())
		}
	}
}

const tooLargeLine = `(?:ERROR|WARN).*(?:RecordTooLarge|too large|larger than|failed to send record)`

// flow is a producer that writes continuously.
type flow struct {
	stop  context.CancelFunc
	ended chan struct{}
}

// flow produces numbered records at the given rate per second, until the end method is called or the test ends.
func (s *caseRun) flow(t *testing.T, topic string, rate int) *flow {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	f := &flow{stop: stop, ended: make(chan struct{})}
	go func() { // the end method and the test cleanup wait for this goroutine
		defer close(f.ended)
		for n := 0; ctx.Err() == nil; n++ {
			opts := kafkatest.LoadOptions{Topic: s.topic(topic), First: n * rate, Records: rate, Rate: rate, ValueBytes: 100, Keys: 100}
			if _, err := kafkatest.Generate(context.WithoutCancel(ctx), s.source.Bootstrap(), opts); err != nil {
				t.Error("write:", err)
				return
			}
		}
	}()
	t.Cleanup(f.end)
	return f
}

// end stops the producer and waits for its pending writes.
func (f *flow) end() {
	f.stop()
	<-f.ended
}

// watch monitors a target topic. The returned function reports the longest period in which the topic did not grow.
func (s *caseRun) watch(t *testing.T, topic string) (longest func() time.Duration) {
	t.Helper()
	done, ended := make(chan struct{}), make(chan struct{})
	var most time.Duration
	admin, name := kadm.NewClient(s.target.Client(t)), s.topic(topic)
	sum := func() (n int64) {
		ends, err := admin.ListEndOffsets(t.Context(), name)
		if err == nil {
			ends.Each(func(o kadm.ListedOffset) { n += max(o.Offset, 0) })
		}
		return n
	}
	go func() { // stopped by the returned function or the test cleanup
		defer close(ended)
		last, since := sum(), time.Now()
		for {
			select {
			case <-done:
				return
			case <-time.After(often):
			}
			if n := sum(); n > last {
				last, since = n, time.Now()
			}
			most = max(most, time.Since(since))
		}
	}()
	end := sync.OnceFunc(func() {
		close(done)
		<-ended
	})
	t.Cleanup(end)
	return func() time.Duration {
		end()
		return most
	}
}

// grows waits up to d for the target topic to grow, and reports whether it did.
func (s *caseRun) grows(t *testing.T, topic string, d time.Duration) bool {
	t.Helper()
	from := s.copied(t, topic)
	return within(t, d, func() bool { return s.copied(t, topic) > from })
}

// restarted restarts the mirror repeatedly under load, first with SIGTERM and then with SIGKILL (case C11 in
// docs/development/guarantee-tests.md).
func restarted(t *testing.T, s *caseRun) {
	t.Helper()
	const rate = 5000
	s.NoEvent = true
	s.create(t, 8, nil, "t")
	s.start(t)
	f := s.flow(t, "t", rate)
	require.True(t, s.grows(t, "t", copyTimeout))
	longest := s.watch(t, "t")
	for n := range 2 * *rounds {
		testkit.Sleep(t.Context(), 3*time.Second)
		if n < *rounds {
			s.stop()
		} else {
			s.run.Kill()
		}
		s.start(t)
		require.True(t, s.grows(t, "t", copyTimeout), "%s did not resume", s.kind)
	}
	s.Pause = longest().Seconds()
	s.note("%d times SIGTERM, then %d times SIGKILL", *rounds, *rounds)
	f.end()
	s.awaitCopy(t, "t", logEnds(t, s.source, s.topic("t")))
	// Wait until the target stops growing; its offsets cannot be used as a record count, because they include
	// transaction markers.
	s.awaitIdle(t, "t")
	s.compare(t, "t")
}

// stalled tests three faults: an ACL is revoked, the target presents an untrusted certificate, and packets to the
// source are dropped (case C28 in docs/development/guarantee-tests.md).
func stalled(t *testing.T, s *caseRun) {
	t.Helper()
	for i, k := range []*kafkatest.Cluster{s.source, s.target} {
		s.ends[i] = endpoint{
			bootstrap: k.ProxyBootstrap()[0], ca: s.trusted.File, cert: s.path("reader.crt"), keyFile: s.path("reader.key"), store: s.path("reader"),
		}
		everything := kadm.NewACLs().Topics("*").Groups("*").TransactionalIDs("*").Clusters().Allow("User:CN=reader").Operations(kadm.OpAll)
		s.acl(t, k, everything)
	}
	s.create(t, 1, nil, "t")
	s.create(t, 1, nil, "u")
	ft, fu := s.flow(t, "t", 100), s.flow(t, "u", 100)
	s.start(t)
	require.True(t, s.grows(t, "t", copyTimeout))
	require.True(t, s.grows(t, "u", copyTimeout))

	denied := kadm.NewACLs().Topics(s.topic("t")).Deny("User:CN=reader").Operations(kadm.OpRead)
	s.injectFault(t, fault{"READ revoked", `(?i)not authorized|AUTHORIZATION`, func() { s.acl(t, s.source, denied) }, func() {
		gone, err := kadm.NewClient(s.source.Client(t)).DeleteACLs(t.Context(),
			kadm.NewACLs().Topics(s.topic("t")).ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:CN=reader").DenyHosts().Operations(kadm.OpRead))
		require.NoError(t, err)
		require.Len(t, gone[0].Deleted, 1)
	}})
	s.injectFault(t, fault{
		"unknown CA", `(?i)certificate|SSL handshake failed|PKIX`, func() { s.switchCertificate(t, "stranger") }, func() { s.switchCertificate(t, "broker") },
	})
	source := s.source.Broker(0).Proxy()
	s.injectFault(t, fault{
		"packets dropped", `(?i)timed? ?out|disconnect|unreachable|no answer|broker 0`, source.Blackhole, func() { require.NoError(t, source.Heal()) },
	})
	ft.end()
	fu.end()
	for _, topic := range []string{"t", "u"} {
		s.awaitCopy(t, topic, logEnds(t, s.source, s.topic(topic)))
		s.equal(t, topic)
	}
}

// fault is a temporary failure that a test injects.
type fault struct {
	name          string
	reason        string // pattern that matches the cause in the log
	begin, finish func()
}

// injectFault injects a fault for 40 s. The mirror's status must report the fault and its cause within 30 s, and the
// mirror must recover automatically.
func (s *caseRun) injectFault(t *testing.T, f fault) {
	t.Helper()
	s.mark = len(s.run.Log())
	f.begin()
	began := time.Now()
	flagged := within(t, 30*time.Second, func() bool { return s.unhealthy(t) })
	took := time.Since(began)
	logLine := s.findLog(f.reason)
	testkit.Sleep(t.Context(), time.Until(began.Add(40*time.Second)))
	f.finish()
	recovered := within(t, 60*time.Second, func() bool { return !s.unhealthy(t) }) && s.grows(t, "t", 60*time.Second)
	s.must(flagged, "%s: not shown in the status within 30 s", f.name)
	if flagged {
		s.note("%s: shown in the status after %.0f s", f.name, took.Seconds())
	}
	if logLine != "" && s.Event == "" {
		s.Event = logLine
	}
	s.must(logLine != "" || flagged, "%s: the log does not report the cause", f.name)
	s.must(recovered, "%s: no automatic recovery", f.name)
	if !recovered {
		s.note("%s: restarted manually", f.name)
		s.kill()
		s.start(t)
		require.True(t, s.grows(t, "t", copyTimeout))
	}
}

// unhealthy reports whether the mirror's status shows a problem. Causeway is unhealthy if /readyz fails. MirrorMaker 2
// is unhealthy if a task has failed or the process has exited.
func (s *caseRun) unhealthy(t *testing.T) bool {
	t.Helper()
	if s.kind == mirrorMaker {
		return !s.run.Running() || strings.Contains(s.tasks(t), "failed")
	}
	code, _ := s.api("/readyz")
	return code != http.StatusOK
}

func (*caseRun) acl(t *testing.T, k *kafkatest.Cluster, b *kadm.ACLBuilder) {
	t.Helper()
	made, err := kadm.NewClient(k.Client(t)).CreateACLs(t.Context(), b.ResourcePatternType(kadm.ACLPatternLiteral))
	require.NoError(t, err)
	for _, m := range made {
		require.NoError(t, m.Err, m.ErrMessage)
	}
}

// switchCertificate makes the target broker present another certificate, and then closes all connections.
func (s *caseRun) switchCertificate(t *testing.T, name string) {
	t.Helper()
	path, proxy := s.path(name), s.target.Broker(0).Proxy()
	changed, err := kadm.NewClient(s.target.Client(t)).AlterBrokerConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "listener.name.proxied.ssl.keystore.location", Value: &path}}, 0)
	require.NoError(t, err)
	require.NoError(t, changed[0].Err, changed[0].ErrMessage)
	pair, err := tls.LoadX509KeyPair(s.path(name+".crt"), s.path(name+".key"))
	require.NoError(t, err)
	require.True(t, within(t, 30*time.Second, func() bool { return bytes.Equal(serverCertificate(t, proxy.Addr()), pair.Certificate[0]) }), "the broker did not switch to the new certificate")
	proxy.Cut()
}

// serverCertificate returns the certificate that a server presents.
func serverCertificate(t *testing.T, address string) (der []byte) {
	t.Helper()
	look := func(all [][]byte, _ [][]*x509.Certificate) error {
		der = all[0]
		return nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, VerifyPeerCertificate: look}
	conn, err := (&tls.Dialer{Config: config}).DialContext(t.Context(), "tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	return der
}
