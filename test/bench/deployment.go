package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

const (
	kindController = "controller"
	kindWorker     = "worker"
	kindRun        = "causeway" // a process of `causeway run`, which is both a controller and a worker
	// deploymentTimeout is how long to wait for every worker of a new deployment to be assigned partitions.
	deploymentTimeout = 3 * time.Minute
)

// deployment is a Causeway cluster: controller and worker processes, and their ZooKeeper.
type deployment struct {
	l         *testEnv
	zookeeper *kafkatest.ZooKeeper // nil selects the Kafka backend
	name      string               // Helix cluster name and group name
	session   time.Duration
	client    *http.Client
	starts    int // counter for directory names

	mu      sync.Mutex
	members map[string]*member // guarded by mu; by id
}

// member is one controller or worker process.
type member struct {
	id, kind string
	memory   string // memory limit, for workers
	program  *kafkad.Process
	base     string // base URL of the API; empty until known
}

// newDeployment returns a Causeway cluster that has no processes yet. The cluster mirrors every topic that is named
// after the cluster, with a numeric suffix.
func (l *testEnv) newDeployment(zookeeper *kafkatest.ZooKeeper, name string, session time.Duration) *deployment {
	client := &http.Client{
		Timeout:       10 * time.Second,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // do not follow redirects to a former leader
		Transport:     &http.Transport{},
	}
	return &deployment{l: l, zookeeper: zookeeper, name: name, session: session, client: client, members: map[string]*member{}}
}

// topic returns a topic name that matches the deployment's topic pattern.
func (c *deployment) topic(number string) string { return c.name + "-" + number }

// file returns the configuration file of a controller or worker. Settings that it omits have their defaults.
func (c *deployment) file(m *member) string {
	backend := fmt.Sprintf("coordination: {backend: kafka, name: %s, session_timeout: %s}", c.name, c.session)
	if c.zookeeper != nil {
		backend = fmt.Sprintf("coordination: {zookeeper: %q, cluster: %s, session_timeout: %s}\noffsets: {group: %[2]s}", c.zookeeper.Addr(), c.name, c.session)
	}
	return fmt.Sprintf(`route:
  source: {name: src, bootstrap: [%s]}
  target: {name: dst, bootstrap: [%s]}
  topics: {include: [%q], rename: "{topic}%s"}
worker: {id: %[5]s, memory: %[6]s}
controller: {id: %[5]s}
%[7]s
server: {listen: "127.0.0.1:0"}
`, strings.Join(c.l.source.Bootstrap(), ", "), strings.Join(c.l.target.Bootstrap(), ", "), c.topic("[0-9]+"), copySuffix,
		m.id, m.memory, backend)
}

// start starts or restarts a process. It does not wait for the process to be ready.
func (c *deployment) start(kind, id, memory string) error {
	c.starts++
	m := &member{id: id, kind: kind, memory: memory}
	dir := filepath.Join(c.l.dir, c.name, strconv.Itoa(c.starts)+"-"+id)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("create directory of %s: %w", id, err)
	}
	config := filepath.Join(dir, "causeway.yaml")
	if err := os.WriteFile(config, []byte(c.file(m)), 0o600); err != nil {
		return fmt.Errorf("write configuration of %s: %w", id, err)
	}
	args := []string{c.l.program(kind), "--config", config}
	if kind == kindRun {
		args = slices.Insert(args, 1, "run")
	}
	var err error
	if m.program, err = launch(id, dir, args...); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members[id] = m
	return nil
}

// defaultMemory is a worker's default memory limit.
const defaultMemory = "256MiB"

// startAll starts controllers and workers at the same time.
func (c *deployment) startAll(controllers, workers []string) error {
	var errs []error
	if c.zookeeper == nil { // each process has both roles
		for _, id := range workers {
			errs = append(errs, c.start(kindRun, id, defaultMemory))
		}
		return errors.Join(errs...)
	}
	for _, id := range controllers {
		errs = append(errs, c.start(kindController, id, defaultMemory))
	}
	for _, id := range workers {
		errs = append(errs, c.start(kindWorker, id, defaultMemory))
	}
	return errors.Join(errs...)
}

// running returns the running processes of one kind, ordered by ID.
func (c *deployment) running(kind string) []*member {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []*member
	for _, id := range slices.Sorted(maps.Keys(c.members)) {
		if m := c.members[id]; (m.kind == kind || m.kind == kindRun) && m.program.Running() {
			all = append(all, m)
		}
	}
	return all
}

func (c *deployment) member(id string) *member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members[id]
}

// cpuSummary formats the CPU seconds that each process has used. CPU time depends less on other load on the machine
// than elapsed time does.
func (c *deployment) cpuSummary() string {
	var all []string
	for _, m := range append(c.running(kindController), c.running(kindWorker)...) {
		if u, err := usageOf(m.program.Pid()); err == nil { // fails if the process has just exited
			all = append(all, fmt.Sprintf("%s %.1f", m.id, u.cpu))
		}
	}
	if u, err := usageOf(c.zookeeper.Pid()); err == nil {
		all = append(all, fmt.Sprintf("zookeeper %.1f in total", u.cpu))
	}
	return strings.Join(all, ", ")
}

// stopAll sends SIGTERM to all processes. Controllers stop first, so that they do not reassign partitions while the
// workers stop.
func (c *deployment) stopAll() error {
	for _, kind := range []string{kindController, kindWorker} {
		var wg sync.WaitGroup
		members := c.running(kind)
		errs := make([]error, len(members))
		for i, m := range members {
			wg.Go(func() { errs[i] = m.program.Stop() })
		}
		wg.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}

// close kills all running processes.
func (c *deployment) close() error {
	var errs []error
	for _, kind := range []string{kindController, kindWorker} {
		for _, m := range c.running(kind) {
			errs = append(errs, m.program.Kill())
		}
	}
	c.client.CloseIdleConnections()
	return errors.Join(errs...)
}

var apiAddress = regexp.MustCompile(`api=(http://[^ ]+:[0-9]+)`)

// api returns the API address of a controller or worker, which it reads from that process's log.
func (c *deployment) api(m *member) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.base != "" {
		return m.base, nil
	}
	if found := apiAddress.FindStringSubmatch(m.program.Log()); found != nil {
		m.base = found[1]
		return m.base, nil
	}
	if !m.program.Running() {
		return "", fmt.Errorf("%s exited unexpectedly: %s", m.id, lastLine(m.program.Log()))
	}
	return "", fmt.Errorf("%s is not serving yet", m.id)
}

// request is an API request.
type request struct{ method, path, body string }

func get(path string) request { return request{method: http.MethodGet, path: path} }

// call sends a request to a controller or worker. It decodes the response into the argument "into", if that is not nil.
// The returned status is 0 if there was no response.
func (c *deployment) call(ctx context.Context, m *member, r request, into any) (status int, err error) {
	base, err := c.api(m)
	if err != nil {
		return 0, err
	}
	req, err := http.NewRequestWithContext(ctx, r.method, base+r.path, strings.NewReader(r.body))
	if err != nil {
		return 0, err
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return resp.StatusCode, err
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		return resp.StatusCode, fmt.Errorf("%s %s %s: %d %s", m.id, r.method, r.path, resp.StatusCode, text)
	}
	if into == nil {
		return resp.StatusCode, nil
	}
	return resp.StatusCode, json.Unmarshal(text, into)
}

// query tries each controller until one has the leader's response. Standby controllers forward the request to the leader,
// and respond with a partial view if that fails.
func (c *deployment) query(ctx context.Context, path string, into any) error {
	errs := []error{errors.New("no controller responded")}
	for _, m := range c.running(kindController) {
		var body json.RawMessage
		_, err := c.call(ctx, m, get(path), &body)
		if err == nil && bytes.Contains(body, []byte(`"partial":true`)) {
			err = fmt.Errorf("%s has only a partial view", m.id)
		}
		if err == nil {
			return json.Unmarshal(body, into)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// leader returns the leader controller and a standby controller.
func (c *deployment) leader(ctx context.Context) (leads, standby *member, err error) {
	var status struct {
		Leader string `json:"leader"`
	}
	if err := c.query(ctx, "/api/v1/status", &status); err != nil {
		return nil, nil, err
	}
	for _, m := range c.running(kindController) {
		if m.id == status.Leader {
			leads = m
		} else {
			standby = m
		}
	}
	if leads == nil || standby == nil {
		return nil, nil, fmt.Errorf("expected one leader and one standby controller, but the leader is %q", status.Leader)
	}
	return leads, standby, nil
}

// owners returns the worker on which each partition of a topic is ONLINE. It omits partitions that are being moved.
func (c *deployment) owners(ctx context.Context, topic string) (map[int]string, error) {
	if c.zookeeper == nil { // `causeway run` does not serve uReplicator's API
		return c.assigned(ctx, topic)
	}
	type assignment map[string]map[string]string // partition → worker → state
	var response struct {
		Ideal assignment `json:"idealState"`
		View  assignment `json:"externalView"`
	}
	if err := c.query(ctx, "/topics/"+topic, &response); err != nil {
		return nil, err
	}
	owners := map[int]string{}
	for name, wanted := range response.Ideal {
		partition, err := strconv.Atoi(name)
		if err != nil {
			return nil, fmt.Errorf("partition of %s: %w", topic, err)
		}
		for worker, state := range wanted {
			if state == "ONLINE" && maps.Equal(wanted, response.View[name]) {
				owners[partition] = worker
			}
		}
	}
	return owners, nil
}

// assigned returns the worker that each partition of a topic is assigned to, even if the partition is still moving.
func (c *deployment) assigned(ctx context.Context, topic string) (map[int]string, error) {
	var response struct {
		Items []struct {
			Partition int    `json:"partition"`
			Worker    string `json:"worker"`
		} `json:"items"`
	}
	err := c.query(ctx, "/api/v1/partitions?limit=1000&topic="+topic, &response)
	owners := map[int]string{}
	for _, p := range response.Items {
		if p.Worker != "" {
			owners[p.Partition] = p.Worker
		}
	}
	return owners, err
}

// online returns the number of ONLINE partitions according to the leader controller.
func (c *deployment) online(ctx context.Context) (int, error) {
	var response struct {
		Online int `json:"numOnlineTopicPartitions"`
	}
	err := c.query(ctx, "/validation", &response)
	return response.Online, err
}

// awaitCount waits until count returns the wanted value.
func awaitCount(ctx context.Context, within time.Duration, wanted int, count func(context.Context) (int, error)) error {
	last := 0
	err := until(ctx, within, func() (bool, error) {
		var err error
		last, err = count(ctx)
		return last == wanted, err
	})
	if err != nil {
		return fmt.Errorf("%d of %d partitions: %w", last, wanted, err)
	}
	return nil
}

// mirroring returns the number of partitions that the workers report as mirroring.
func (c *deployment) mirroring(ctx context.Context) (int, error) {
	sum := 0
	for _, m := range c.running(kindWorker) {
		var status struct {
			Route struct {
				Partitions map[string]int `json:"partitions"`
			} `json:"route"`
		}
		if _, err := c.call(ctx, m, get("/api/v1/status"), &status); err != nil {
			return 0, err
		}
		sum += status.Route.Partitions["mirroring"]
	}
	return sum, nil
}
