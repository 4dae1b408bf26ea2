package deploy_test

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// topicPartitions lets each of two processes own a partition, and each of two brokers lead one.
const topicPartitions = 2

// incident holds the clusters and the deployments of one row of the table.
type incident struct {
	source, target *kafkatest.Cluster // of the first route of each deployment
	topic          string             // the source topic of those routes
	deployments    []*mirrorDeployment
}

// mirrorDeployment is one or more processes of `causeway run`, with their own Prometheus. The fault concerns the first route.
type mirrorDeployment struct {
	name       string
	routes     []string
	config     []byte
	processes  []*mirrorProcess
	prometheus liveDashboard
}

type mirrorProcess struct {
	*harness.Process

	api harness.API
}

// newIncident starts a deployment with one route in one process, and a deployment with two routes in two processes. Apart
// from the topics, the routes have default settings, so each route keeps its state on its target.
func newIncident(t *testing.T, f *fault) *incident {
	t.Helper()
	// Only the first route connects through the proxies of the shared clusters. The second route needs another target.
	// Otherwise both routes would be in one group, and a process that rejoins later would seem to lack the first route.
	sharedSource, sharedTarget := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	name := kafkatest.Name(t, "")
	in := &incident{source: sharedSource, target: sharedTarget, topic: name + "orders"}
	if f.source != nil {
		in.source = kafkatest.Start(t, *f.source)
	}
	if f.withinSource {
		in.target = in.source
	}
	createTopic(t, in.source, in.topic)
	createTopic(t, sharedSource, name+"clicks")

	source, target := strings.Join(in.source.ProxyBootstrap(), ", "), strings.Join(in.target.ProxyBootstrap(), ", ")
	one := &mirrorDeployment{name: "one route", routes: []string{"default"}, config: fmt.Appendf(nil, `
route:
  source: {bootstrap: [%s]}
  target: {bootstrap: [%s]}
  topics: {include: [%s], rename: "one.{topic}"}
  %s
coordination: {name: %sone}
`, source, target, in.topic, f.settings, name)}
	two := &mirrorDeployment{name: "two routes", routes: []string{"orders", "clicks"}, config: fmt.Appendf(nil, `
clusters: {a: {bootstrap: [%s]}, b: {bootstrap: [%s]}, c: {bootstrap: [%[6]s]}, d: {bootstrap: [%[6]s]}}
routes:
  - {name: orders, source: a, target: b, topics: {include: [%[3]s], rename: "two.{topic}"}, %[4]s}
  - {name: clicks, source: c, target: d, topics: {include: [%[5]sclicks], rename: "two.{topic}"}}
coordination: {name: %[5]stwo}
`, source, target, in.topic, f.settings, name, sharedSource.Bootstrap()[0])}
	one.start(t, 1)
	two.start(t, 2)
	in.deployments = []*mirrorDeployment{one, two}
	return in
}

// targetTopics returns the copies of the source topic.
func (in *incident) targetTopics() []string { return []string{"one." + in.topic, "two." + in.topic} }

// start starts the processes and their Prometheus.
func (d *mirrorDeployment) start(t *testing.T, processes int) {
	t.Helper()
	var apis []harness.API
	for i := range processes {
		id := "mirror-" + strconv.Itoa(i)
		p := harness.NewProcess(t, d.name+", "+id, "causeway", "run", "--listen", "127.0.0.1:0", "--id", id)
		p.Configure(string(d.config))
		p.Start()
		p.StopAtEnd()
		d.processes = append(d.processes, &mirrorProcess{p, p.API()})
		apis = append(apis, p.API())
	}
	d.prometheus = startPrometheus(t, apis...)
}

// reload replaces the configuration file, and sends SIGHUP to all processes.
func (d *mirrorDeployment) reload(config []byte) {
	for _, p := range d.processes {
		p.Configure(string(config))
		p.Signal(syscall.SIGHUP)
	}
}

// createTopic creates a topic with a record in each partition. Each partition has one replica, and the brokers take turns,
// so a partition goes offline with its broker.
func createTopic(t *testing.T, c *kafkatest.Cluster, name string) {
	t.Helper()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = name
	topic.NumPartitions = -1
	topic.ReplicationFactor = -1
	for p := range int32(topicPartitions) {
		replicas := []int32{p % int32(len(c.Brokers()))}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(t.Context(), c.Client(t))
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(response.Topics[0].ErrorCode))
	c.AwaitInSync(t, name)
	produce(t, c, name, []byte("a record"))
}

// produce writes a record to each partition.
func produce(t *testing.T, c *kafkatest.Cluster, topic string, value []byte) {
	t.Helper()
	for p := range int32(topicPartitions) {
		produceTo(t, c, topic, p, value)
	}
}

func produceTo(t *testing.T, c *kafkatest.Cluster, topic string, partition int32, value []byte) {
	t.Helper()
	kafkatest.NewSite(t, c.Bootstrap(), kgo.UnknownTopicRetries(-1)).Send(&kgo.Record{Topic: topic, Partition: partition, Value: value})
}

func incompressible(size int) []byte {
	value := make([]byte, size)
	_, _ = rand.Read(value) // never fails
	return value
}
