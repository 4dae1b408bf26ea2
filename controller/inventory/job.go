package inventory

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

const (
	interval   = time.Minute // between two runs; it also limits one run
	validity   = 3 * interval
	firstRetry = 200 * time.Millisecond
	maxRetry   = 2 * time.Second // after an error; the route may be unhealthy until the next run
	// idleFactor is the minimum ratio of the pause before a retry to the duration of the run, so that retries do not
	// load a large cluster.
	idleFactor = 2
	// leaderInterval is the time between two checks for partitions that cannot take writes, which must not wait for a whole
	// run.
	leaderInterval = 5 * time.Second
)

// Config holds the settings of the route that decide what is covered.
type Config struct {
	Groups  selection.Groups // until Job.Select replaces it
	Configs topicconfig.Policy
	// Uncovered lists the items that the configuration alone shows.
	Uncovered []status.Condition
	// FailbackState is the default name of the state topic that a failback needs on the source, or "".
	FailbackState string
	// TargetDefaults has the broker configs of the target, for the topics that do not exist there yet. It may be nil.
	TargetDefaults map[string]string
}

// Deps are the dependencies of a Job. The caller closes them.
type Deps struct {
	Log            hclog.Logger
	Source, Target *clients.Set
	// Topics lists the mirrored topics that have a standby, sorted by source topic, and reports whether the list is
	// complete. It does no I/O.
	Topics func() (topics []metasync.Topic, known bool)
	// Copied is like Topics, but also lists the copy-only topics. It may be nil if there are none.
	Copied func() []metasync.Topic
	// Stays is groupsync.Syncer.Stays. It may be nil.
	Stays func(group string) bool
	// TopicsChanged is called when the source has other partitions than Topics lists. It must not block, and it may be nil.
	TopicsChanged func()
	// AfterFailover returns the ACLs and the configs that a failover of the topics would apply. It may be nil.
	AfterFailover func(ctx context.Context, topics []metasync.Topic) (metasync.Forecast, error)
	// AllowsFailback returns why the configuration or another route does not allow a failback of the topics. It does no I/O,
	// and it may be nil.
	AllowsFailback func(topics []metasync.Topic) error
	// SyncNow is metasync.Syncer.SyncNow. It may be nil.
	SyncNow func(ctx context.Context, kind metasync.Kind) bool
	// SetReaders receives the groups that read the topics, before AfterFailover is called. It may be nil.
	SetReaders func(metasync.Readers)
}

// Job keeps the inventory of one route. Its methods are safe for concurrent use.
type Job struct {
	cfg     Config
	deps    Deps
	groups  atomic.Pointer[selection.Groups]
	access  AccessReader
	tracker status.Tracker
	runLock backoff.Mutex // allows one run at a time
	commits commitHistory // guarded by runLock
	newItem atomic.Bool   // there may be a new kind of item, and Run has not reacted yet
	// awaitsTopic is true if a target topic did not exist in the latest run, so that its configs are still unknown.
	awaitsTopic atomic.Bool
	aclsChanged atomic.Bool // a run has found other ACLs than the previous one, and watchFailback has not reacted yet

	sourceWrites, targetWrites *writeWatch

	mu              sync.Mutex // guards the fields below
	latest          status.Observation
	topics          []metasync.Topic // those of latest
	differing       int              // the number of partitions that only Topics or only the source had at the latest check
	sourceAddresses []string         // see facts

	acls              map[admin.Binding]int // of both clusters, in the latest run
	failbackRefusal   []string              // the error of Deps.AllowsFailback in the latest run
	failbackObstacles []string              // the result of the latest probe
}

// New returns a job. It does no I/O.
func New(cfg Config, deps Deps) *Job {
	j := &Job{cfg: cfg, deps: deps, access: AccessReader{deps: deps}}
	j.groups.Store(&cfg.Groups)
	j.sourceWrites = &writeWatch{
		cluster:     deps.Source,
		name:        sourceName,
		offline:     status.SourcePartitionOffline,
		belowMinISR: status.SourceBelowMinISR,
	}
	j.targetWrites = &writeWatch{
		cluster:     deps.Target,
		name:        targetName,
		offline:     status.TargetPartitionOffline,
		belowMinISR: status.TargetBelowMinISR,
	}
	return j
}

// Select replaces the selection of group sync, and makes a run due.
func (j *Job) Select(groups selection.Groups) {
	j.groups.Store(&groups)
	j.newItem.Store(true)
}

// Access returns the reader of the users and ACLs of both clusters.
func (j *Job) Access() *AccessReader { return &j.access }

// Preview returns the items of a route that may not have run yet, so a target topic need not exist. It uses only the
// clusters of deps. The topics must be sorted.
func Preview(ctx context.Context, cfg Config, deps Deps, topics []metasync.Topic) ([]status.Condition, error) {
	found, err := read(ctx, deps, topics)
	if err != nil {
		return nil, err
	}
	if errclass.Of(found.unread[partConfigs]) == errclass.NotFound {
		delete(found.unread, partConfigs)
	}
	obstacles, err := probeFailback(ctx, cfg, deps, topics)
	return append(uncoveredItems(cfg, found), failbackItems(obstacles)...), err
}

// Observation returns the result of the latest run, which is incomplete if a topic is newer. It does no I/O.
func (j *Job) Observation() status.Observation {
	topics, _ := j.deps.Topics()
	j.mu.Lock()
	defer j.mu.Unlock()
	conditions := slices.Concat(j.sourceWrites.conditions(), j.targetWrites.conditions(), j.latest.Conditions, j.cfg.Uncovered)
	conditions = slices.DeleteFunc(conditions, j.concernsStayingGroup)
	if len(topics) > 0 {
		conditions = append(conditions, failbackItems(slices.Concat(j.failbackRefusal, j.failbackObstacles))...)
	}
	unread := namesOf(slices.DeleteFunc(slices.Clone(topics), func(t metasync.Topic) bool {
		_, known := find(j.topics, t.Source)
		return known
	}), sourceName)
	if len(unread) > 0 && !j.latest.ValidUntil.IsZero() {
		conditions = append(conditions, status.InventoryIncomplete.Of(status.ScopeResource, partTopics,
			"topic "+unread[0]+" has not been read yet").For(unread...))
	}
	return status.Observed(j.latest.ValidUntil, conditions...)
}

// concernsStayingGroup reports whether an item is an unselected group that needs no offsets on the target. Group sync may
// find that out after the latest run.
func (j *Job) concernsStayingGroup(item status.Condition) bool {
	unselected := item.Code == status.GroupNotSelected || item.Code == status.IdleGroupNotSelected
	return unselected && j.deps.Stays != nil && j.deps.Stays(item.Subjects[0])
}

// hasConnect reports whether the latest run has found a Connect cluster that uses one of the source topics.
func (j *Job) hasConnect(topics []string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	selected := func(name string) bool { return slices.Contains(topics, name) }
	return slices.ContainsFunc(j.latest.Conditions, func(c status.Condition) bool {
		return c.Code == status.ConnectCluster && slices.ContainsFunc(c.Topics, selected)
	})
}

// ReadAt returns when the latest successful run has ended, or the zero time if there was none. It does no I/O.
func (j *Job) ReadAt() time.Time {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.latest.ValidUntil.IsZero() {
		return time.Time{}
	}
	return j.latest.ValidUntil.Add(-validity)
}

// Run keeps the observation current until ctx ends. Call it once for each term of leadership.
//
// A run is due when the topics have changed. After an error or a new kind of item, runs are repeated with exponential
// backoff, because config sync, ACL sync or the next commit of a consumer may cover the item within seconds. That
// also applies to an item that Refresh has found.
func (j *Job) Run(ctx context.Context) {
	j.mu.Lock()
	// Forget the results of an earlier term.
	j.latest = status.Observation{}
	j.failbackRefusal = nil
	j.failbackObstacles = nil
	j.mu.Unlock()
	j.access.forget()
	j.sourceWrites.forget()
	j.targetWrites.forget()
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { backoff.Every(ctx, leaderInterval, func() { j.checkLeaders(ctx) }) })
	watching.Go(func() { j.watchFailback(ctx) })
	var due, logged time.Time
	var lastTopics []metasync.Topic
	for delay := firstRetry; ctx.Err() == nil; backoff.Sleep(ctx, min(max(time.Until(due), firstRetry), time.Second)) {
		topics, known := j.deps.Topics()
		start := time.Now()
		changed := j.newItem.Swap(false) || !slices.Equal(topics, lastTopics)
		if !known || !changed && start.Before(due) {
			continue
		}
		found, err := j.run(admin.ConfigsSince(ctx, admin.Now()), topics)
		newItem := j.newItem.Swap(false)
		switch {
		case err == nil && len(found) == 0 && len(topics) > 0 && !j.awaitsTopic.Load():
			delay = interval
		case changed || newItem || err != nil && delay == interval:
			delay = firstRetry
		default:
			delay = min(2*delay, interval)
		}
		if err != nil && delay > maxRetry && ctx.Err() == nil {
			delay = maxRetry
			if start.Sub(logged) >= validity {
				logged = start
				j.deps.Log.Warn("failed to read the inventory; retrying", "error", err, "backoff", delay)
			}
		}
		lastTopics = topics
		due = time.Now().Add(max(delay, min(idleFactor*time.Since(start), interval/4)))
	}
}

// Refresh reads both clusters now. After an error, the observation keeps the previous items.
func (j *Job) Refresh(ctx context.Context) error {
	topics, known := j.deps.Topics()
	if !known {
		return errTopicsUnknown
	}
	var checking sync.WaitGroup
	defer checking.Wait()
	checking.Go(func() { j.checkLeaders(ctx) })
	_, err := j.run(ctx, topics)
	return err
}

func (j *Job) run(ctx context.Context, topics []metasync.Topic) ([]status.Condition, error) {
	ctx, cancel := context.WithTimeout(ctx, interval)
	defer cancel()
	if err := j.runLock.Lock(ctx); err != nil {
		return nil, err
	}
	defer j.runLock.Unlock()
	found, err := j.readItems(ctx, topics)
	if err == nil && j.syncNewItems(ctx, found) {
		found, err = j.readItems(admin.ConfigsSince(ctx, admin.Now()), topics)
	}
	if err != nil {
		return nil, err
	}

	now := time.Now()
	j.tracker.Stamp(now, found)
	j.mu.Lock()
	defer j.mu.Unlock()
	if slices.ContainsFunc(found, func(c status.Condition) bool { return !status.Has(j.latest.Conditions, c.Code) }) {
		j.newItem.Store(true)
	}
	j.latest = status.Observed(now.Add(validity), found...)
	j.topics = topics
	return found, nil
}

func (j *Job) readItems(ctx context.Context, topics []metasync.Topic) ([]status.Condition, error) {
	f, err := read(ctx, j.deps, topics)
	if err != nil {
		return nil, err
	}
	j.access.remember(f)
	j.noteFailbackFacts(f)
	j.commits = j.commits.markRunning(f.groups, time.Now())
	j.awaitsTopic.Store(len(f.elections.missing) > 0)
	j.mu.Lock()
	j.sourceAddresses = f.sourceAddresses
	j.mu.Unlock()

	cfg := j.cfg
	cfg.Groups = *j.groups.Load()
	return uncoveredItems(cfg, f), ctx.Err()
}

// syncNewItems runs ACL sync or config sync if the target has just begun to lack an ACL or a config, and reports whether
// it has done so. A change that is newer than the latest round would otherwise limit the readiness, or block a promote
// that is going to copy it.
func (j *Job) syncNewItems(ctx context.Context, found []status.Condition) (synced bool) {
	j.mu.Lock()
	latest := j.latest
	j.mu.Unlock()
	if j.deps.SyncNow == nil || latest.ValidUntil.IsZero() {
		return false
	}
	isNew := func(code status.Code) bool { return status.Has(found, code) && !status.Has(latest.Conditions, code) }
	if isNew(status.ACLNotOnTarget) || isNew(status.AccessNotRestricted) {
		synced = j.deps.SyncNow(ctx, metasync.ACLs)
	}
	if isNew(status.ConfigDiffers) && j.deps.SyncNow(ctx, metasync.Configs) {
		synced = true
	}
	return synced
}

// checkLeaders finds the partitions that cannot take writes, and the added ones. The clusters are independent, because the
// target matters most while the source is down.
func (j *Job) checkLeaders(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaderInterval)
	defer cancel()
	standbys, _ := j.deps.Topics()
	topics := standbys
	if j.deps.Copied != nil {
		topics = j.deps.Copied()
	}

	var target sync.WaitGroup
	defer target.Wait()
	target.Go(func() { j.targetWrites.check(ctx, topics) })
	if m := j.sourceWrites.check(ctx, topics); m != nil {
		j.reportChange(standbys, m)
	}
}

// reportChange reports only a new difference, because a route may be configured not to follow its source.
func (j *Job) reportChange(topics []metasync.Topic, source *wire.Metadata) {
	j.mu.Lock()
	defer j.mu.Unlock()
	differing := 0
	for _, t := range topics {
		added := len(source.Topics[t.Source].Partitions) - int(t.Partitions)
		differing += max(added, -added)
	}
	if differing > 0 && differing != j.differing && j.deps.TopicsChanged != nil {
		j.deps.TopicsChanged()
	}
	j.differing = differing
}
