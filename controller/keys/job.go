package keys

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Topic describes a mirrored source topic.
type Topic struct {
	Target     string
	Partitions int32
}

// Filter is the filter of a topic. It is nil if all records are mirrored.
type Filter func(*batch.Record) (batch.Verdict, error)

// Mirror describes what a direction copies.
type Mirror interface {
	// Topics returns the mirrored topics that have a standby. It does no I/O.
	Topics() map[string]Topic
	// Filters returns the filter of a source topic, and the filter with which the opposite direction reads its target
	// topic.
	Filters(topic, target string) (own, opposite Filter)
	// CommitCheckpoints makes the workers store their checkpoints now.
	CommitCheckpoints(ctx context.Context)
	// Checkpoints loads the stored checkpoints. It omits those that are corrupt.
	Checkpoints(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error)
}

// Deps are the dependencies of a Job.
type Deps struct {
	Log            hclog.Logger
	Registerer     prometheus.Registerer
	Route          route.Route
	Source, Target Cluster
	ReadCommitted  bool
	Store          offsets.DocumentStore
	Mirror         Mirror
	Budget         *Budget
}

// Job tracks and compares the compacted partitions of one direction, on the leader. It is safe for concurrent use.
type Job struct {
	deps    Deps
	current atomic.Pointer[term] // nil unless this process is the leader
	records prometheus.Counter   // read by all comparisons

	mu         sync.Mutex
	reported   map[route.Partition]route.Continuity // replaced, and never changed
	reportedAt time.Time
}

// New returns a Job. It does no I/O.
func New(deps Deps) *Job {
	job := &Job{deps: deps, records: newRecordCounter(deps.Route.ID().Name)}
	deps.Registerer.MustRegister(newCollector(job))
	return job
}

// Start implements controller.Job.
func (j *Job) Start(ctx context.Context, _ func(error)) func() {
	started := newTerm(&j.deps, j.records)
	j.current.Store(started)
	return func() {
		defer j.current.Store(nil)
		started.run(ctx)
	}
}

// Facts is the part of an observation on which the verdicts depend.
type Facts struct {
	Targets        map[string]string // the target topics, by source topic
	Checkpoints    map[route.Partition]*offsets.Checkpoint
	Gaps           map[string][]offsets.Gap
	Source, Target *logscan.Snapshot
}

// SetReports passes the workers' reports, whose continuities can be newer than the stored checkpoints. Call it before each
// verdict that uses the lag of these reports. It does no I/O.
func (j *Job) SetReports(reports map[string]*status.Report, at time.Time) {
	latest := map[route.Partition]route.Continuity{}
	for _, report := range reports {
		for _, p := range report.Partitions {
			if p.Continuity != nil && p.Continuity.BeganMs != 0 {
				latest[p.Source()] = latest[p.Source()].Merge(*p.Continuity)
			}
		}
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	if !at.Before(j.reportedAt) {
		j.reported = latest
		j.reportedAt = at
	}
}

// risks returns the partitions that have a risk.
func (j *Job) risks(facts *Facts, states *partitionStates) map[route.Partition]keyRisk {
	j.mu.Lock()
	reported := j.reported
	j.mu.Unlock()

	all := map[route.Partition]keyRisk{}
	for p, continuity := range reported {
		if facts.Targets[p.Topic] != "" {
			all[p] = keyRisk{Continuity: continuity}
		}
	}
	states.mu.Lock()
	defer states.mu.Unlock()
	for p, stored := range facts.Checkpoints {
		if stored.SourceOffset < 0 || facts.Targets[p.Topic] == "" {
			continue
		}
		delete(all, p)
		checkpoint := *stored
		checkpoint.Continuity = checkpoint.Continuity.Merge(reported[p])
		if risk := states.withDeletionsLocked(p, riskOf(&checkpoint, facts.Gaps[p.Topic])); !risk.none() {
			all[p] = risk
		}
	}
	return all
}

const (
	// freshPolicy is the age up to which Refresh reuses the configs of a topic that has a risk.
	freshPolicy = time.Second
	// failoverTimeout limits a Refresh without the source.
	failoverTimeout = time.Second
)

// Refresh reads the stored results, the topic configs and the deletions that Assess needs. After a failure, Assess
// reports the partitions with a risk as suspect.
func (j *Job) Refresh(ctx context.Context, facts *Facts, withSource bool) {
	current := j.current.Load()
	if current == nil {
		return
	}
	read := current.policies.read
	timeout := readTimeout
	if !withSource {
		read = current.policies.readFromTarget
		timeout = failoverTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	_ = current.partitions.load(ctx) // a failure is a risk of every partition, until a later call succeeds
	atRisk := map[string]bool{}
	for p := range j.risks(facts, current.partitions) {
		atRisk[p.Topic] = true
	}

	needed := map[string]string{}
	for topic, target := range facts.Targets {
		readAt := current.policies.of(topic).readAt
		missing := readAt.IsZero() && (withSource || atRisk[topic])
		outdated := withSource && atRisk[topic] && time.Since(readAt) >= freshPolicy
		if missing || outdated {
			needed[topic] = target
		}
	}
	read(ctx, needed)
	if withSource {
		current.deletions.examine(ctx, facts)
	}
}

// Assess returns the verdicts on the compacted partitions whose keys are not known to be equal. unproven also has the
// partitions that would get a verdict if their topic were compacted. It does no I/O.
func (j *Job) Assess(facts *Facts) (verdicts map[route.Partition]Verdict, unproven map[route.Partition]bool) {
	current := j.current.Load()
	if current == nil { // a term without results proves nothing
		current = newTerm(&j.deps, j.records)
	}

	verdicts = current.deletions.failures(facts)
	unproven = map[route.Partition]bool{}
	for p := range verdicts {
		unproven[p] = true
	}
	for p, risk := range j.risks(facts, current.partitions) {
		verdict, tracked := current.partitions.verdictOf(p, risk)
		if verdict == (Verdict{}) {
			continue
		}
		unproven[p] = true

		known := current.policies.of(p.Topic)
		if known.readAt.IsZero() && verdict.Differing == 0 {
			verdict.Detail = "the cleanup.policy of the topic is not known yet"
		} else if !known.readAt.IsZero() && !known.compacts(risk) {
			continue
		}
		verdicts[p] = verdict
		sealed := facts.Checkpoints[p] != nil && facts.Checkpoints[p].Sealed
		if !tracked && !sealed {
			current.requestRound()
		}
	}
	return verdicts, unproven
}

// Compacted returns the source topics of facts that are known to be compacted. It does no I/O.
func (j *Job) Compacted(facts *Facts) map[string]bool {
	current := j.current.Load()
	if current == nil {
		return nil
	}
	compacted := map[string]bool{}
	for topic := range facts.Targets {
		if current.policies.of(topic).compacts(keyRisk{}) {
			compacted[topic] = true
		}
	}
	return compacted
}

// Equal returns the compacted partitions whose keys count as equal, by source topic. Only a new risk, such as a longer gap,
// ends that. It does no I/O. The Job may be nil.
func (j *Job) Equal() map[string][]int32 {
	if j == nil {
		return nil
	}
	current := j.current.Load()
	if current == nil {
		return nil
	}
	return current.partitions.equalByTopic()
}
