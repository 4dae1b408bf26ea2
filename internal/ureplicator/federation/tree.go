package federation

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
)

const idealStates = "IDEALSTATES"

// tree reads the znodes of a federated deployment of uReplicator.
type tree struct {
	session    *helix.Session
	deployment Deployment
}

// topicSet holds topics by pipeline and name.
type topicSet map[rest.Pipeline]map[string]state.Topic

// routes returns the Helix clusters of each pipeline's routes. The cluster of a deleted pipeline stays in ZooKeeper, so
// only the manager's records show which clusters are in use.
func (t tree) routes(ctx context.Context) (map[rest.Pipeline][]helix.Cluster, error) {
	root := t.deployment.controllers().Root()
	resources, err := t.session.ChildrenIfExists(ctx, path.Join(root, idealStates))
	if err != nil {
		return nil, err
	}
	routes := map[rest.Pipeline][]helix.Cluster{}
	for _, name := range resources {
		p, ok := rest.ParsePipeline(name)
		if !ok {
			continue
		}
		r, err := record(ctx, t.session, root, idealStates, name)
		if err != nil {
			return nil, err
		}
		for id := range r.Map {
			routes[p] = append(routes[p], routeCluster(p, id))
		}
	}
	return routes, nil
}

// requireStopped returns a *LiveError if any Helix cluster of the deployment has a leader or a live instance.
func (t tree) requireStopped(ctx context.Context) error {
	routes, err := t.routes(ctx)
	if err != nil {
		return err
	}
	clusters := []helix.Cluster{t.deployment.controllers(), t.deployment.workers()}
	for _, of := range routes {
		clusters = append(clusters, of...)
	}

	var nodes []string
	for _, cluster := range clusters {
		instances, err := t.session.ChildrenIfExists(ctx, path.Join(cluster.Root(), "LIVEINSTANCES"))
		if err != nil {
			return err
		}
		for _, name := range instances {
			nodes = append(nodes, path.Join(cluster.Root(), "LIVEINSTANCES", name))
		}
		leader := path.Join(cluster.Root(), "CONTROLLER", "LEADER")
		exists, _, err := t.session.Exists(ctx, leader, nil)
		if err != nil {
			return err
		}
		if exists {
			nodes = append(nodes, leader)
		}
	}
	if len(nodes) > 0 {
		return &LiveError{Deployment: t.deployment, Nodes: nodes}
	}
	return nil
}

// topics returns the topics of all pipelines. It reads the records of both the manager and the controllers. Only a
// controller has the partition counts, the blacklisted partitions, and the topics that were added through its own API.
// Only the manager has a topic that no controller has accepted yet. Such a topic has no partitions in the result, and
// topic discovery adds them later.
func (t tree) topics(ctx context.Context) (topicSet, error) {
	set := topicSet{}
	err := t.eachIdealState(ctx, t.deployment.controllers(), func(name string, r *helix.Record) {
		for route := range r.Map {
			if p, _, ok := rest.ParseRoute(route); ok {
				set.merge(p, name, helix.NewRecord(name))
			}
		}
	})
	if err != nil {
		return nil, err
	}

	routes, err := t.routes(ctx)
	if err != nil {
		return nil, err
	}
	for p, clusters := range routes {
		for _, cluster := range clusters {
			if err := t.eachIdealState(ctx, cluster, func(name string, r *helix.Record) { set.merge(p, name, r) }); err != nil {
				return nil, err
			}
		}
	}
	return set, nil
}

// eachIdealState calls visit for each resource of a cluster. An unreadable record is an error, because skipping it would
// silently stop the mirroring of a topic.
func (t tree) eachIdealState(ctx context.Context, cluster helix.Cluster, visit func(string, *helix.Record)) error {
	names, err := t.session.ChildrenIfExists(ctx, path.Join(cluster.Root(), idealStates))
	if err != nil {
		return err
	}
	records := make([]*helix.Record, len(names))
	err = t.session.Each(ctx, len(names), func(ctx context.Context, i int) (err error) {
		records[i], err = record(ctx, t.session, cluster.Root(), idealStates, names[i])
		return err
	})
	if err != nil {
		return err
	}
	for i, name := range names {
		visit(name, records[i])
	}
	return nil
}

// merge adds a topic with the partitions of its ideal state. A topic has two ideal states if uReplicator was stopped
// while it moved the topic between two routes.
func (s topicSet) merge(pipeline rest.Pipeline, name string, ideal *helix.Record) {
	if s[pipeline] == nil {
		s[pipeline] = map[string]state.Topic{}
	}
	topic, ok := s[pipeline][name]
	if !ok {
		topic = state.Topic{Topic: name, Origin: coordination.OriginManual, Owners: map[int32]string{}}
	}

	count := min((&helix.IdealState{Record: ideal}).Partitions(), coordination.MaxPartitions)
	topic.Partitions = max(topic.Partitions, int32(count)) // count is at most MaxPartitions
	for partition := range topic.Partitions {
		for worker, wanted := range ideal.Map[strconv.Itoa(int(partition))] {
			if wanted == coordination.Offline && !slices.Contains(topic.Off, partition) {
				// The blacklisting is stored in the owner's entry, so the partition needs an owner before a worker joins.
				topic.Off = append(topic.Off, partition)
				topic.Owners[partition] = worker
			}
		}
	}
	s[pipeline][name] = topic
}

// settings returns the manager's switches. balancing is the default of AutoBalancing.
func (t tree) settings(ctx context.Context, balancing bool) (rest.ManagerSettings, error) {
	cluster := t.deployment.controllers()
	current := rest.ManagerSettings{AutoScaling: true, AutoBalancing: balancing, WorkerNumbers: map[string]int{}}
	stored, err := record(ctx, t.session, cluster.Root(), "CONFIGS", "CLUSTER", string(cluster))
	if err != nil {
		return current, err
	}
	if value, set := stored.Simple["AutoScaling"]; set {
		current.AutoScaling = value == "enable"
	}
	if value, set := stored.Simple["AutoBalancing"]; set {
		current.AutoBalancing = value == "enable"
	}

	routes, err := t.session.ChildrenIfExists(ctx, cluster.Property("pipeline"))
	if err != nil {
		return current, err
	}
	for _, route := range routes {
		if stored, err = record(ctx, t.session, cluster.Property("pipeline", route)); err != nil {
			return current, err
		}
		if n, err := strconv.Atoi(stored.Simple["worker_number_override"]); err == nil {
			current.WorkerNumbers[route] = n
		}
	}
	return current, nil
}

// missingDeployment returns a warning if ZooKeeper has federated deployments, but none with the configured name. The
// name may have a typing error. It returns "" otherwise.
func (t tree) missingDeployment(ctx context.Context) (string, error) {
	roots, err := t.session.ChildrenIfExists(ctx, "/")
	var others []string
	for _, root := range roots {
		if name, ok := strings.CutPrefix(root, managerPrefix); ok {
			others = append(others, name)
		}
	}
	if len(others) == 0 || slices.Contains(others, string(t.deployment)) {
		return "", err
	}
	return fmt.Sprintf("uReplicator has no deployment %q in this ZooKeeper, only: %s",
		t.deployment, strings.Join(others, ", ")), nil
}

// fieldSettings is the field of the settings record that holds rest.ManagerSettings as JSON.
const fieldSettings = "settings"

// store holds the manager's own znodes. docs/development/formats.md describes them.
type store struct {
	tree

	balancing bool // the default of AutoBalancing
}

func (s store) path(parts ...string) string {
	return s.deployment.Cluster().Property(append([]string{"causeway", "manager"}, parts...)...)
}

// Settings implements rest.Federation.
func (s store) Settings(ctx context.Context) (rest.ManagerSettings, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := record(ctx, s.session, s.path(fieldSettings))
	if err != nil {
		return rest.ManagerSettings{}, err
	}
	return s.decode(ctx, r)
}

// UpdateSettings implements rest.Federation.
func (s store) UpdateSettings(
	ctx context.Context, change func(*rest.ManagerSettings),
) (settings rest.ManagerSettings, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err = s.session.Update(ctx, s.path(fieldSettings), fieldSettings, func(r *helix.Record) (err error) {
		if settings, err = s.decode(ctx, r); err != nil {
			return err
		}
		change(&settings)
		text, err := json.Marshal(settings)
		r.Simple[fieldSettings] = string(text)
		return err
	})
	return settings, err
}

// decode returns the settings of a record. Until the first change, they are uReplicator's settings.
func (s store) decode(ctx context.Context, r *helix.Record) (rest.ManagerSettings, error) {
	text, ok := r.Simple[fieldSettings]
	if !ok {
		return s.tree.settings(ctx, s.balancing)
	}
	var settings rest.ManagerSettings
	if err := json.Unmarshal([]byte(text), &settings); err != nil {
		return settings, fmt.Errorf("znode %s: %w", s.path(fieldSettings), err)
	}
	if settings.WorkerNumbers == nil {
		settings.WorkerNumbers = map[string]int{}
	}
	return settings, nil
}

// pending returns the topics of uReplicator that have not been imported yet.
func (s store) pending(ctx context.Context) (topicSet, error) {
	set, err := s.topics(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the topics of uReplicator's deployment %q: %w", s.deployment, err)
	}
	for p, topics := range set {
		imported, err := s.session.ChildrenIfExists(ctx, s.path("imported", p.String()))
		if err != nil {
			return nil, fmt.Errorf("list the imported topics: %w", err)
		}
		for _, name := range imported {
			delete(topics, name)
		}
		if len(topics) == 0 {
			delete(set, p)
		}
	}
	return set, nil
}

// markImported records that the given topics of a pipeline were imported.
func (s store) markImported(ctx context.Context, p rest.Pipeline, set topicSet) error {
	names := slices.Collect(maps.Keys(set[p]))
	return s.session.Each(ctx, len(names), func(ctx context.Context, i int) error {
		return s.session.Put(ctx, s.path("imported", p.String(), names[i]), nil)
	})
}
