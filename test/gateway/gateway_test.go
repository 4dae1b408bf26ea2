package gateway_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// clientTimeout limits the total run time of one client. One consumer runs while four producers run and a broker restarts.
const clientTimeout = 4 * time.Minute

// produceRetries makes the producers retry for about a minute. By default, each of them gives up after three or four
// attempts, which can be before a busy broker has created a new partition or has become its leader.
const produceRetries = 600

// gatewayProcess is a running gateway.
type gatewayProcess struct {
	at, metrics string // host:port
	run         *kafkatest.Program
}

// startGateway starts `causeway gateway` in front of a cluster, with only the first broker as its upstream address.
func startGateway(t *testing.T, c *kafkatest.Cluster) *gatewayProcess {
	t.Helper()
	g := &gatewayProcess{run: kafkatest.NewProgram("gateway", t.TempDir(), program, "gateway", "--upstream", c.Bootstrap()[0], "--listen", "127.0.0.1:0",
		"--advertise", "127.0.0.1", "--metrics", "127.0.0.1:0")}
	require.NoError(t, g.run.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(g.run.Log())
		}
		require.NoError(t, g.run.Kill())
	})
	startupLog := regexp.MustCompile(`(?s)proxying \S+ on (\S+), advertised as .*metrics at http://(\S+)/metrics`)
	require.Eventually(t, func() bool {
		m := startupLog.FindStringSubmatch(g.run.Log())
		if m != nil {
			g.at, g.metrics = m[1], m[2]
		}
		return m != nil
	}, clientTimeout, 10*time.Millisecond)
	return g
}

// metric returns the value of a gateway metric, or 0 if it is absent. name includes the labels.
func (g *gatewayProcess) metric(t *testing.T, name string) float64 {
	t.Helper()
	resp, err := http.Get("http://" + g.metrics + "/metrics")
	require.NoError(t, err)
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		if value, ok := strings.CutPrefix(lines.Text(), name+" "); ok {
			v, err := strconv.ParseFloat(value, 64)
			require.NoError(t, err)
			return v
		}
	}
	require.NoError(t, lines.Err())
	return 0
}

// java runs a Kafka command-line tool to completion and returns its standard output.
func java(t *testing.T, version string, stdin io.Reader, class string, args ...string) (string, error) {
	t.Helper()
	program, err := kafkatest.JDK("java")
	if err != nil {
		return "", err
	}
	libs, err := kafkatest.Libs(version)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(t.Context(), clientTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, append([]string{"-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(libs, "*"), class}, args...)...)
	var stderr strings.Builder
	cmd.Stdin, cmd.Stderr = stdin, &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s\n%.2000s", class, err, &stderr, out)
	}
	return string(out), err
}

const (
	topicTool    = "org.apache.kafka.tools.TopicCommand"
	groupTool    = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"
	consumerTool = "org.apache.kafka.tools.consumer.ConsoleConsumer"
	shareTool    = "org.apache.kafka.tools.consumer.ConsoleShareConsumer"
)

func producerTool(version string) string {
	if version == kafkatest.Kafka3 {
		return "kafka.tools.ConsoleProducer"
	}
	return "org.apache.kafka.tools.ConsoleProducer"
}

// numbers returns one line for each number in [from, to).
func numbers(from, to int) (lines []string) {
	for i := from; i < to; i++ {
		lines = append(lines, fmt.Sprintf("record %06d", i))
	}
	return lines
}

func viaKgo(t *testing.T, at, topic string, lines []string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(at), kgo.UnknownTopicRetries(produceRetries))
	require.NoError(t, err)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), clientTimeout)
	defer cancel()
	var records []*kgo.Record
	for _, line := range lines {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(line)})
	}
	require.NoError(t, cl.ProduceSync(ctx, records...).FirstErr())
}

// viaSarama produces the lines with sarama and consumes the first one.
func viaSarama(t *testing.T, at, topic string, lines []string) {
	t.Helper()
	cfg := sarama.NewConfig()
	cfg.Version, cfg.Producer.Return.Successes = sarama.V2_8_0_0, true
	cfg.Producer.Retry.Max, cfg.Metadata.Retry.Max = produceRetries, produceRetries
	cfg.Producer.RequiredAcks = sarama.WaitForAll // the consumer below rejects an offset above the high watermark
	producer, err := sarama.NewSyncProducer([]string{at}, cfg)
	require.NoError(t, err)
	defer producer.Close()
	var messages []*sarama.ProducerMessage
	for _, line := range lines {
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(line)})
	}
	require.NoError(t, producer.SendMessages(messages))
	consumer, err := sarama.NewConsumer([]string{at}, cfg)
	require.NoError(t, err)
	defer consumer.Close()
	reader, err := consumer.ConsumePartition(topic, messages[0].Partition, messages[0].Offset)
	require.NoError(t, err)
	defer reader.Close()
	select {
	case m := <-reader.Messages():
		require.Equal(t, lines[0], string(m.Value))
	case <-time.After(clientTimeout):
		require.Fail(t, "timed out waiting for a record")
	}
}

// TestClientsWorkThroughTheGateway runs clients through a gateway to Kafka 3 and to Kafka 4, and restarts a broker in
// each cluster during the test.
func TestClientsWorkThroughTheGateway(t *testing.T) {
	clusters, gateways := map[string]*kafkatest.Cluster{}, map[string]*gatewayProcess{}
	for version, brokers := range map[string]int{kafkatest.Kafka3: 1, kafkatest.Kafka4: 3} {
		clusters[version] = kafkatest.Start(t, kafkatest.Options{Version: version, Brokers: brokers, Config: map[string]string{
			// Kafka's defaults. No broker is killed, and a busy one must not lose its session.
			"zookeeper.session.timeout.ms": "18000", "broker.session.timeout.ms": "9000",
		}})
		gateways[version] = startGateway(t, clusters[version])
		t.Run("clients of "+version, func(t *testing.T) { clients(t, clusters[version], gateways[version]) })
	}
	t.Run("the mirror", func(t *testing.T) {
		src, dst := kafkatest.Kafka3, kafkatest.Kafka4
		mirrors(t, clusters[src], clusters[dst], gateways[src], gateways[dst])
	})
	for _, g := range gateways {
		require.NoError(t, g.run.Stop())
		require.Equal(t, 0, g.run.ExitCode())
	}
}

// clients runs Kafka's tools, a Java consumer group, franz-go and sarama through the gateway.
func clients(t *testing.T, c *kafkatest.Cluster, g *gatewayProcess) {
	t.Helper()
	const each = 500
	version, brokers := c.Version(), len(c.Brokers())
	_, err := java(t, version, nil, topicTool, "--bootstrap-server", g.at, "--create", "--topic", "words", "--partitions", "6",
		"--replication-factor", strconv.Itoa(brokers))
	require.NoError(t, err)
	type output struct {
		text string
		err  error
	}
	read := make(chan output, 1)
	go func() {
		text, err := java(t, version, nil, consumerTool, "--bootstrap-server", g.at, "--topic", "words", "--group", "readers", "--from-beginning",
			"--max-messages", strconv.Itoa(4*each), "--timeout-ms", strconv.Itoa(int(clientTimeout/time.Millisecond)))
		read <- output{text, err}
	}()
	typed := strings.NewReader(strings.Join(numbers(0, each), "\n") + "\n")
	_, err = java(t, version, typed, producerTool(version), "--bootstrap-server", g.at, "--topic", "words",
		"--message-send-max-retries", strconv.Itoa(produceRetries), "--request-timeout-ms", "30000")
	require.NoError(t, err)
	viaKgo(t, g.at, "words", numbers(each, 2*each))
	require.NoError(t, c.Broker(brokers-1).Stop())
	require.NoError(t, c.Broker(brokers-1).Start(t.Context()))
	// sarama's producer is not idempotent here, and the consumers would count its duplicates.
	c.AwaitInSync(t, "words")
	c.AwaitInSync(t, "__consumer_offsets")
	viaKgo(t, g.at, "words", numbers(2*each, 3*each))
	viaSarama(t, g.at, "words", numbers(3*each, 4*each))
	got := <-read
	require.NoError(t, got.err)
	lines := strings.Split(strings.TrimSpace(got.text), "\n")
	slices.Sort(lines)
	require.Equal(t, numbers(0, 4*each), slices.Compact(lines))

	topics, err := java(t, version, nil, topicTool, "--bootstrap-server", g.at, "--list")
	require.NoError(t, err)
	require.Contains(t, strings.Split(topics, "\n"), "words")
	groups, err := java(t, version, nil, groupTool, "--bootstrap-server", g.at, "--list")
	require.NoError(t, err)
	require.Contains(t, strings.Split(groups, "\n"), "readers")

	if version == kafkatest.Kafka4 {
		newGroups(t, g, numbers(0, 4*each))
	}
	require.InDelta(t, brokers, g.metric(t, `causeway_gateway_brokers{route="gateway"}`), 0)
	require.Zero(t, g.metric(t, `causeway_gateway_requests_refused_total{route="gateway"}`))
	for _, kind := range []string{"Produce", "Fetch", "JoinGroup", "OffsetCommit", "FindCoordinator", "ListGroups", "CreateTopics"} {
		require.Positive(t, g.metric(t, fmt.Sprintf(`causeway_gateway_requests_total{request=%q,route="gateway"}`, kind)), kind)
	}
}

// newGroups consumes the topic with the group types that are new in Kafka 4: a consumer group with broker-side
// assignment (KIP-848) and a share group (KIP-932). Share group responses carry broker addresses in their own fields.
func newGroups(t *testing.T, g *gatewayProcess, want []string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(g.at))
	require.NoError(t, err)
	defer cl.Close()
	earliest := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	earliest.Name, earliest.Value = "share.auto.offset.reset", new("earliest")
	group := kmsg.NewIncrementalAlterConfigsRequestResource()
	group.ResourceType, group.ResourceName, group.Configs = kmsg.ConfigResourceTypeGroupConfig, "sharers",
		[]kmsg.IncrementalAlterConfigsRequestResourceConfig{earliest}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, group)
	resp, err := req.RequestWith(t.Context(), cl)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	for class, args := range map[string][]string{
		consumerTool: {"--group", "assigned", "--from-beginning", "--command-property", "group.protocol=consumer"},
		shareTool:    {"--group", "sharers"},
	} {
		args = append(args, "--bootstrap-server", g.at, "--topic", "words", "--max-messages", strconv.Itoa(len(want)),
			"--timeout-ms", strconv.Itoa(int(clientTimeout/time.Millisecond)))
		text, err := java(t, kafkatest.Kafka4, nil, class, args...)
		require.NoError(t, err)
		lines := strings.Split(strings.TrimSpace(text), "\n")
		slices.Sort(lines)
		require.Equal(t, want, slices.Compact(lines), class)
	}
	for _, kind := range []string{"ConsumerGroupHeartbeat", "ShareGroupHeartbeat", "ShareFetch"} {
		require.Positive(t, g.metric(t, fmt.Sprintf(`causeway_gateway_requests_total{request=%q,route="gateway"}`, kind)), kind)
	}
}

// mirrors runs a mirror that reaches both its source and its target through gateways.
func mirrors(t *testing.T, src, dst *kafkatest.Cluster, from, to *gatewayProcess) {
	t.Helper()
	const records, size = 20000, 500
	src.CreateTopic(t, "mirrored", 4, nil)
	kafkatest.Load(t, src.Bootstrap(), kafkatest.LoadOptions{Topic: "mirrored", Records: records, ValueBytes: size, Codec: "none"})
	bytes := func(g *gatewayProcess, direction string) float64 {
		return g.metric(t, fmt.Sprintf(`causeway_gateway_bytes_total{direction=%q,route="gateway"}`, direction))
	}
	read, written := bytes(from, "out"), bytes(to, "in")
	mirror := kafkatest.NewProgram("mirror", t.TempDir(), program, "run", "--source", from.at, "--target", to.at, "--topics", "mirrored",
		"--state", t.TempDir(), "--listen", "127.0.0.1:0", "--memory", "128MiB")
	require.NoError(t, mirror.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(mirror.Log())
		}
		require.NoError(t, mirror.Kill())
	})
	require.Eventually(t, func() bool { return bytes(to, "in")-written > records*size && copied(t, src, dst) }, clientTimeout, 500*time.Millisecond)
	require.Greater(t, bytes(from, "out")-read, float64(records*size))
	require.NoError(t, mirror.Stop())
	require.Equal(t, 0, mirror.ExitCode())
}

// copied reports whether the target has all records. Extra or out-of-order records fail the test.
func copied(t *testing.T, src, dst *kafkatest.Cluster) bool {
	t.Helper()
	d, err := kafkatest.CompareTopics(t.Context(), kafkatest.Comparison{Source: src.Bootstrap(), Target: dst.Bootstrap(), Topic: "mirrored"})
	if err != nil {
		return false // the topic does not exist yet
	}
	require.Zero(t, d.Extra, d.String())
	require.Zero(t, d.Disordered, d.String())
	return d.Equal()
}
