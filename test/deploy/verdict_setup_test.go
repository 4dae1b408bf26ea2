package deploy_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// topicPartitions lets each of two processes own a partition, and each of two brokers lead one.
const topicPartitions = 2

// incident holds the clusters and the deployments of one row of the table.
type incident struct {
	source, target *kafkatest.Cluster // of the first route of each deployment
	topic          string             // the source topic of those routes
	deployments    []*mirrorDeployment
	began          time.Time
}

// mirrorDeployment is one or more processes of `causeway run`, with their own Prometheus. The fault concerns the first route.
type mirrorDeployment struct {
	name       string
	routes     []string
	dir        string
	config     []byte
	processes  []*mirrorProcess
	prometheus liveDashboard
}

type mirrorProcess struct {
	*kafkatest.Program

	api string
}

// startBrokers starts a cluster that enforces the ACLs of the resources that have any.
func startBrokers(t *testing.T, brokers int) *kafkatest.Cluster {
	t.Helper()
	config := map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
	}
	if brokers == 1 { // A busy machine must not fence the only broker. A restart waits for this timeout.
		config["broker.session.timeout.ms"] = "15000"
	}
	return kafkatest.Start(t, kafkatest.Options{Brokers: brokers, Config: config})
}

// newIncident starts a deployment with one route in one process, and a deployment with two routes in two processes. Apart
// from the topics, the routes have default settings, so each route keeps its state on its target.
func newIncident(t *testing.T, f *fault, stable *kafkatest.Cluster) *incident {
	t.Helper()
	name := strings.ToLower(strings.ReplaceAll(f.name, " ", "-"))
	in := &incident{source: stable, target: stable, topic: name + "-orders"}
	if f.sourceBrokers > 0 {
		in.source = startBrokers(t, f.sourceBrokers)
	}
	if f.targetBrokers > 0 {
		in.target = startBrokers(t, f.targetBrokers)
	}
	createTopic(t, in.source, in.topic)
	createTopic(t, stable, name+"-clicks")
	source, target := strings.Join(in.source.Bootstrap(), ", "), strings.Join(in.target.Bootstrap(), ", ")
	one := &mirrorDeployment{name: "one route", routes: []string{"default"}, config: fmt.Appendf(nil, `
route:
  source: {bootstrap: [%s]}
  target: {bootstrap: [%s]}
  topics: {include: [%s], rename: "one.{topic}"}
  %s
coordination: {name: %s-one}
`, source, target, in.topic, f.settings, name)}
	two := &mirrorDeployment{name: "two routes", routes: []string{"orders", "clicks"}, config: fmt.Appendf(nil, `
clusters: {a: {bootstrap: [%s]}, b: {bootstrap: [%s]}, c: {bootstrap: [%[6]s]}, d: {bootstrap: [%[6]s]}}
routes:
  - {name: orders, source: a, target: b, topics: {include: [%[3]s], rename: "two.{topic}"}, %[4]s}
  - {name: clicks, source: c, target: d, topics: {include: [%[5]s-clicks], rename: "two.{topic}"}}
coordination: {name: %[5]s-two}
`, source, target, in.topic, f.settings, name, stable.Bootstrap()[0])}
	one.start(t, 1)
	two.start(t, 2)
	in.deployments = []*mirrorDeployment{one, two}
	return in
}

// targetTopics returns the copies of the source topic.
func (in *incident) targetTopics() []string { return []string{"one." + in.topic, "two." + in.topic} }

// each runs a step for both deployments at the same time. It ends the row if the step fails.
func (in *incident) each(t *testing.T, name string, step func(*testing.T, *mirrorDeployment)) {
	t.Helper()
	var steps sync.WaitGroup
	for _, d := range in.deployments {
		steps.Go(func() { t.Run(name+" with "+d.name, func(t *testing.T) { step(t, d) }) })
	}
	steps.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// start starts the processes, and a Prometheus that loads the alert rules as they are shipped.
func (d *mirrorDeployment) start(t *testing.T, processes int) {
	t.Helper()
	d.dir = t.TempDir()
	ports, err := kafkad.FreePorts(processes + 1)
	require.NoError(t, err)
	config := write(t, d.dir, "causeway.yaml", string(d.config))
	var addresses []string
	for i, port := range ports[1:] {
		address, id := kafkad.Loopback(port), "mirror-"+strconv.Itoa(i)
		run := start(t, d.name+", "+id, binary(t, "causeway"), "run", "--config", config, "--listen", address, "--id", id)
		d.processes, addresses = append(d.processes, &mirrorProcess{run, "http://" + address}), append(addresses, address)
	}
	alertRules, err := filepath.Abs(inRoot("deploy/prometheus/alerts.yaml"))
	require.NoError(t, err)
	d.prometheus.prometheus = "http://" + kafkad.Loopback(ports[0])
	start(t, d.name+", prometheus", "prometheus", "--log.level=warn", "--storage.tsdb.path="+filepath.Join(d.dir, "data"),
		"--web.listen-address="+kafkad.Loopback(ports[0]), "--config.file="+write(t, d.dir, "prometheus.yml", `
global: {scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}
rule_files: ["`+alertRules+`"]
scrape_configs: [{job_name: causeway, static_configs: [{targets: [`+strings.Join(addresses, ", ")+`]}]}]
`))
}

// reload replaces the configuration file, and sends SIGHUP to all processes.
func (d *mirrorDeployment) reload(t *testing.T, config []byte) {
	t.Helper()
	write(t, d.dir, "causeway.yaml", string(config))
	for _, p := range d.processes {
		require.NoError(t, syscall.Kill(p.Pid(), syscall.SIGHUP))
	}
}

// command runs a causeway command against the process.
func (p *mirrorProcess) command(t *testing.T, args ...string) (exit int, stdout, stderr string) {
	t.Helper()
	var out, errs strings.Builder
	run := exec.CommandContext(t.Context(), binary(t, "causeway"), append(args, "--api", p.api)...)
	run.Stdout, run.Stderr = &out, &errs
	require.NoError(t, run.Start())
	_ = run.Wait() // the caller checks the exit code
	return run.ProcessState.ExitCode(), out.String(), errs.String()
}

// succeed runs a causeway command that must exit with 0.
func (p *mirrorProcess) succeed(t *testing.T, args ...string) {
	t.Helper()
	exit, stdout, stderr := p.command(t, args...)
	require.Zero(t, exit, "causeway %s: %s%s", args, stdout, stderr)
}

// createTopic creates a topic with a record in each partition. Each partition has one replica, and the brokers take turns,
// so a partition goes offline with its broker.
func createTopic(t *testing.T, c *kafkatest.Cluster, name string) {
	t.Helper()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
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
	client := c.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	require.NoError(t, client.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: value}).FirstErr())
}

func incompressible(size int) []byte {
	value := make([]byte, size)
	_, _ = rand.Read(value) // never fails
	return value
}
