package federation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
)

const (
	importRetryInterval = 500 * time.Millisecond
	// liveCheckInterval is how often a running manager looks for processes of uReplicator.
	liveCheckInterval = 5 * time.Second
)

var errImporting = errors.New("the topics of uReplicator are being imported")

// Config configures a Manager.
type Config struct {
	Deployment Deployment
	Clusters   Clusters
	API        rest.ManagerConfig
	Balancing  bool // the default of rest.ManagerSettings.AutoBalancing
}

// Manager imports the topics of a stopped uReplicator deployment, and serves the API of uReplicator's manager.
type Manager struct {
	pipelines
	store

	cfg  Config
	file *config.File
	log  hclog.Logger

	mu        sync.Mutex
	importErr error // nil after all topics were imported
	liveErr   error // a *LiveError, or nil
}

// NewManager returns the Process of a manager, or of a controller in federated mode.
func NewManager(cfg Config) *Manager { return &Manager{cfg: cfg, importErr: errImporting} }

// Open implements Process.
func (m *Manager) Open(ctx context.Context, file *config.File, routes Routes, log hclog.Logger) error {
	m.file = file
	m.routes = routes
	m.log = log.Named("manager")
	names := slices.Concat(m.cfg.API.Sources, m.cfg.API.Targets)
	err := m.cfg.Clusters.lookUpServers(ctx, names, file)
	if err != nil {
		return err
	}
	if file.Clusters, err = m.cfg.Clusters.Configs(names, nil); err != nil {
		return err
	}
	if err := errors.Join(file.ValidateRoute(), file.ValidateOffsets()); err != nil {
		return err
	}

	session, err := connect(ctx, file, m.log)
	if err != nil {
		return err
	}
	m.store = store{tree: tree{session, m.cfg.Deployment}, balancing: m.cfg.Balancing}
	if err = m.check(ctx); err != nil {
		session.Close()
	}
	return err
}

// AdaptRoute implements Process. As with uReplicator's other options, only the workers know the topic mapping of a
// pipeline, and its target topics are shared, so their configs are not changed.
func (*Manager) AdaptRoute(f *config.Route) error {
	if isPipeline(f) {
		f.Sync.Configs.Enabled = false
		f.Topics.Shared = true
		f.Compat.MappingUnknown = true
	}
	return nil
}

// Close implements Process.
func (m *Manager) Close() error {
	m.session.Close()
	return nil
}

// Handler implements Process.
func (m *Manager) Handler() http.Handler { return rest.NewManager(m.cfg.API, m) }

// Ready implements rest.Federation. Requests are rejected during the import, because a list of topics would be
// incomplete, and the import would undo a deletion.
func (m *Manager) Ready() error {
	if !m.routes.Leads() {
		return route.ErrNotLeader
	}
	if err := m.routes.Problem(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.importErr
}

// Problem implements rest.Federation.
func (m *Manager) Problem() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.liveErr
}

// check returns an error if the process must not start: uReplicator is still running (*LiveError), or one of its
// pipelines cannot be imported safely. It waits for ZooKeeper until ctx ends, and changes nothing.
func (m *Manager) check(ctx context.Context) error {
	if err := await(ctx, m.session, m.log); err != nil {
		return err
	}
	if err := m.requireStopped(ctx); err != nil {
		return err
	}
	if warning, _ := m.missingDeployment(ctx); warning != "" { // an ACL may deny the listing, which only loses the hint
		m.log.Warn("no topics are imported; check the name of the deployment", "reason", warning)
	}
	pending, err := m.pending(ctx)
	errs := []error{err}
	for p := range pending {
		if err := m.checkPipeline(ctx, p); err != nil {
			errs = append(errs, fmt.Errorf("cannot import pipeline %s of uReplicator: %w", p, err))
		}
	}
	return errors.Join(errs...)
}

// checkPipeline verifies that the clusters of a pipeline are configured, and that its offsets are where the workers
// will look for them. Without the offsets, every topic would be copied again, or would skip its unread records.
func (m *Manager) checkPipeline(ctx context.Context, pipeline rest.Pipeline) error {
	if !m.cfg.API.Allows(pipeline) {
		return fmt.Errorf("-srcClusters must include %s and -destClusters must include %s, and the clusters must differ",
			pipeline.Source, pipeline.Target)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	address := m.file.Offsets.BySource[pipeline.Source]
	security, err := zookeeper.ResolveSecurity(m.file.Offsets.ZooKeeperSecurity, "offsets", address, m.file.Coordination)
	if err != nil {
		return err
	}

	s, err := zkconn.Connect(ctx, zkconn.Config{Address: address, Security: security}, m.log)
	if err != nil {
		return err
	}
	defer s.Close()
	node := "/consumers/" + offsetsGroup(pipeline) + "/offsets"
	switch exists, _, err := s.Exists(ctx, node, nil); {
	case err != nil:
		return fmt.Errorf("%s%s %q: read the committed offsets: %w", keyZooKeeper, pipeline.Source, address, err)
	case !exists:
		return fmt.Errorf("%s%s %q: the committed offsets are missing; "+
			"use the address that uReplicator's workers used, or create the znode %s "+
			"if uReplicator has never copied a record in this pipeline", keyZooKeeper, pipeline.Source, address, node)
	}
	return nil
}

// Run imports uReplicator's topics, and then watches for processes of uReplicator until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	for !m.tryImport(ctx) {
		if !backoff.Sleep(ctx, importRetryInterval) {
			return
		}
	}
	for backoff.Sleep(ctx, liveCheckInterval) {
		m.checkLive(ctx)
	}
}

// tryImport imports the pending topics if this process is the leader. It reports whether the import is complete.
func (m *Manager) tryImport(ctx context.Context) bool {
	if !m.routes.Leads() || m.routes.Problem() != nil {
		return false
	}
	err := m.importTopics(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && ctx.Err() == nil && err.Error() != m.importErr.Error() {
		m.log.Error("failed to import the topics of uReplicator; retrying", "error", err)
	}
	m.importErr = err
	return err == nil
}

func (m *Manager) importTopics(ctx context.Context) error {
	if err := await(ctx, m.session, m.log); err != nil { // an earlier leader may have imported the topics
		return err
	}
	pending, err := m.pending(ctx)
	for p, topics := range pending {
		saved := state.Snapshot{Version: format.Version, Topics: slices.Collect(maps.Values(topics))}
		failure := m.change(ctx, p, func(term *controller.Term) error {
			_, err := term.Backups.Restore(ctx, saved) // an event reports each topic that is skipped
			return err
		})
		if failure == nil {
			failure = m.markImported(ctx, p, pending)
		}
		if failure != nil {
			err = errors.Join(err, fmt.Errorf("import pipeline %s: %w", p, failure))
			continue
		}
		m.log.Info("imported a pipeline of uReplicator", "pipeline", p.String(), "route", routeName(p),
			"topics", strings.Join(slices.Sorted(maps.Keys(topics)), ","))
	}
	return err
}

// checkLive reports a process of uReplicator that was started after this process. The mirror keeps running, because
// one forgotten start script must not stop all routes.
func (m *Manager) checkLive(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := m.requireStopped(ctx)
	if _, live := errors.AsType[*LiveError](err); err != nil && !live {
		return // the routes report an unreachable ZooKeeper
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && m.liveErr == nil {
		m.log.Error("records may be copied twice", "error", err)
	}
	m.liveErr = err
}
