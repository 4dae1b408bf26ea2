package gateway_test

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// produceRetries makes the producers retry for about a minute. By default, each of them gives up after three or four
// attempts, which can be before a busy broker has created a new partition or has become its leader.
const produceRetries = 600

// gatewayProcess is a running gateway.
type gatewayProcess struct {
	at      string // host:port
	metrics harness.API
}

// startGateway starts `causeway gateway` in front of a cluster, with only the first broker as its upstream address.
func startGateway(t *testing.T, c *kafkatest.Cluster) *gatewayProcess {
	t.Helper()
	at, metrics := harness.FreeAddress(t), harness.FreeAddress(t)
	first, err := kafkad.FreeRange(len(c.Brokers())) // other tests may use the ports of the default range
	require.NoError(t, err)
	ports := fmt.Sprintf("%d-%d", first, first+len(c.Brokers())-1)
	harness.Start(t, "gateway", "causeway", "gateway", "--upstream", c.Bootstrap()[0], "--listen", at,
		"--port-range", ports, "--advertise", "127.0.0.1", "--metrics", metrics).StopAtEnd()
	g := &gatewayProcess{at: at, metrics: harness.NewAPI(t, metrics)}
	g.metrics.AwaitReady()
	return g
}

// requireRequests requires that the gateway has forwarded requests of these kinds.
func (g *gatewayProcess) requireRequests(t *testing.T, kinds ...string) {
	t.Helper()
	for _, kind := range kinds {
		require.Positive(t, g.metrics.Metric(fmt.Sprintf("causeway_gateway_requests_total{request=%q", kind)), kind)
	}
}

// tool returns the command line of a Kafka command-line tool that connects to the gateway.
func (g *gatewayProcess) tool(t *testing.T, version, class string, args ...string) []string {
	t.Helper()
	java, err := kafkatest.JDK("java")
	require.NoError(t, err)
	libs, err := kafkatest.Libs(version)
	require.NoError(t, err)
	jvm := []string{java, "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", filepath.Join(libs, "*")}
	return slices.Concat(jvm, []string{class, "--bootstrap-server", g.at}, args)
}

// requireRecords requires that a console consumer has printed the wanted records, and exits.
func requireRecords(t *testing.T, consumer *harness.Process, want []string) {
	t.Helper()
	require.Zero(t, consumer.AwaitExit())
	got := regexp.MustCompile(`(?m)^record \d+$`).FindAllString(consumer.Log(), -1)
	slices.Sort(got)
	require.Equal(t, want, slices.Compact(got), consumer.Name)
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
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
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
	require.Equal(t, lines[0], string(testkit.Receive(t, reader.Messages()).Value))
}

func TestClientsWorkThroughTheGateway(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	clients(t, kafkatest.Shared(t, kafkatest.Kafka4), func(string) {})
}

func TestClientsContinueAfterABrokerRestart(t *testing.T) {
	testkit.LongOnly(t)
	for version, brokers := range map[string]int{kafkatest.Kafka3: 1, kafkatest.Kafka4: 3} {
		t.Run(version, func(t *testing.T) {
			c := kafkatest.Start(t, kafkatest.Options{Version: version, Brokers: brokers, Config: map[string]string{
				// Kafka's defaults. No broker is killed, and a busy one must not lose its session.
				"zookeeper.session.timeout.ms": "18000", "broker.session.timeout.ms": "9000",
			}})
			clients(t, c, func(topic string) {
				require.NoError(t, c.Broker(brokers-1).Stop())
				require.NoError(t, c.Broker(brokers-1).Start(t.Context()))
				// sarama's producer is not idempotent here, and the consumers would count its duplicates.
				c.AwaitInSync(t, topic)
				c.AwaitInSync(t, "__consumer_offsets")
			})
		})
	}
}

// clients runs Kafka's tools, a Java consumer group, franz-go and sarama through a gateway. It calls disturb after half of
// the records.
func clients(t *testing.T, c *kafkatest.Cluster, disturb func(topic string)) {
	t.Helper()
	const each = 500
	g := startGateway(t, c)
	version := c.Version()
	brokers := len(c.Brokers())
	topic, group := kafkatest.Name(t, "words"), kafkatest.Name(t, "readers")
	run := func(stdin, class string, args ...string) []string {
		return strings.Fields(harness.Command{Line: g.tool(t, version, class, args...), Stdin: stdin}.Run(t).OK(t))
	}

	run("", topicTool, "--create", "--topic", topic, "--partitions", "6", "--replication-factor", strconv.Itoa(brokers))
	consumer := harness.Start(t, "consumer", g.tool(t, version, consumerTool,
		"--topic", topic, "--group", group, "--from-beginning", "--max-messages", strconv.Itoa(4*each))...)
	run(strings.Join(numbers(0, each), "\n")+"\n", producerTool(version),
		"--topic", topic, "--message-send-max-retries", strconv.Itoa(produceRetries), "--request-timeout-ms", "30000")
	viaKgo(t, g.at, topic, numbers(each, 2*each))
	disturb(topic)
	viaKgo(t, g.at, topic, numbers(2*each, 3*each))
	viaSarama(t, g.at, topic, numbers(3*each, 4*each))
	requireRecords(t, consumer, numbers(0, 4*each))

	require.Contains(t, run("", topicTool, "--list"), topic)
	require.Contains(t, run("", groupTool, "--list"), group)
	if version == kafkatest.Kafka4 {
		newGroups(t, g, topic, numbers(0, 4*each))
	}
	require.InDelta(t, brokers, g.metrics.Metric("causeway_gateway_brokers{"), 0)
	require.Zero(t, g.metrics.Metric("causeway_gateway_requests_refused_total"))
	g.requireRequests(t, "Produce", "Fetch", "JoinGroup", "OffsetCommit", "FindCoordinator", "ListGroups", "CreateTopics")
}

// newGroups consumes the topic with the group types that are new in Kafka 4: a consumer group with broker-side
// assignment (KIP-848) and a share group (KIP-932). Share group responses carry broker addresses in their own fields.
func newGroups(t *testing.T, g *gatewayProcess, topic string, want []string) {
	t.Helper()
	sharers := kafkatest.Name(t, "sharers")
	cl, err := kgo.NewClient(kgo.SeedBrokers(g.at))
	require.NoError(t, err)
	defer cl.Close()
	earliest := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	earliest.Name, earliest.Value = "share.auto.offset.reset", new("earliest")
	group := kmsg.NewIncrementalAlterConfigsRequestResource()
	group.ResourceType = kmsg.ConfigResourceTypeGroupConfig
	group.ResourceName = sharers
	group.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{earliest}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, group)
	resp, err := req.RequestWith(t.Context(), cl)
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))

	consume := func(name, class string, args ...string) *harness.Process {
		args = append(args, "--topic", topic, "--max-messages", strconv.Itoa(len(want)))
		return harness.Start(t, name, g.tool(t, kafkatest.Kafka4, class, args...)...)
	}
	assigned := consume("KIP-848 consumer", consumerTool,
		"--group", kafkatest.Name(t, "assigned"), "--from-beginning", "--command-property", "group.protocol=consumer")
	shared := consume("share consumer", shareTool, "--group", sharers)
	requireRecords(t, assigned, want)
	requireRecords(t, shared, want)
	g.requireRequests(t, "ConsumerGroupHeartbeat", "ShareGroupHeartbeat", "ShareFetch")
}

func TestMirrorReachesBothClustersThroughGateways(t *testing.T) {
	t.Parallel()
	const records, size = 20000, 500
	source, target := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	from := startGateway(t, source)
	to := startGateway(t, target)
	topic := kafkatest.Name(t, "orders")
	source.CreateTopic(t, topic, 4, nil)
	kafkatest.Load(t, source.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: records, ValueBytes: size, Codec: "none"})

	mirror := harness.Start(t, "mirror", "causeway", "run", "--source", from.at, "--target", to.at, "--topics", topic,
		"--state", "state", "--listen", "127.0.0.1:0", "--memory", "128MiB")
	mirror.API().AwaitCaughtUp(topic)
	mirror.Stop()
	source.RequireCopy(t, target, topic, topic, records)
	require.Greater(t, from.metrics.Metric(`causeway_gateway_bytes_total{direction="out"`), float64(records*size))
	require.Greater(t, to.metrics.Metric(`causeway_gateway_bytes_total{direction="in"`), float64(records*size))
}
