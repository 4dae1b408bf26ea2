package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

const (
	groupPartitions = 20
	fewGroups       = 50
)

// manyGroups returns the number of groups of a large deployment.
func (l *testEnv) manyGroups() int {
	if l.opts.quick {
		return 50
	}
	return 1000
}

// groups measures how much consumer group sync slows down the data path.
func (l *testEnv) groups(ctx context.Context) (*report, error) {
	records := l.records(8_000_000, 200_000)
	rep := newReport(fmt.Sprintf("%d partitions, lz4, 64 KB batches, %s records of %d bytes. `few` also syncs %d groups at the default interval, and `many` syncs %s. The groups are at the end of the source log, so every round asks for checkpoints and commits every offset. The CPU time includes group sync.",
		groupPartitions, thousands(float64(records)), valueSize, fewGroups, thousands(float64(l.manyGroups()))))
	synced := func(name string, groups int) candidate {
		return candidate{name: name, start: func(r jobRun) (*kafkad.Process, error) {
			if err := l.commitGroups(ctx, r, groups, r.records/groupPartitions); err != nil {
				return nil, err
			}
			return l.causeway(name, "", "--groups", r.name+"-.*").start(r)
		}}
	}
	s, err := l.runCase(ctx, benchCase{
		name: "20, lz4, 64 KB", job: l.job("groups", groupPartitions, "lz4", records), batch: 64 << 10, pairs: l.opts.pairs, target: l.target,
		candidates: []candidate{l.causeway("off", ""), synced("few", fewGroups), synced("many", l.manyGroups())},
		compare:    [][2]string{{"few", "off"}, {"many", "off"}},
	})
	rep.add(s)
	return rep, err
}

// commitGroups commits one offset for n groups in every partition of the run's source topic.
func (l *testEnv) commitGroups(ctx context.Context, r jobRun, n int, offset int64) error {
	var offsets kadm.Offsets
	for p := range r.partitions {
		offsets.AddOffset(r.topic, int32(p), offset, -1)
	}
	var commits errgroup.Group
	commits.SetLimit(16)
	for i := range n {
		commits.Go(func() error {
			return until(ctx, time.Minute, func() (bool, error) { // the first commit creates the offsets topic
				return true, l.source.adm.CommitAllOffsets(ctx, fmt.Sprintf("%s-%d", r.name, i), offsets)
			})
		})
	}
	return commits.Wait()
}

// groupRounds measures rounds of group sync in which all offsets have changed, and rounds in which none has.
func (l *testEnv) groupRounds(ctx context.Context) (rep *report, err error) {
	groups := l.manyGroups()
	c := benchCase{job: l.job("group-rounds", groupPartitions, "lz4", 1000*groupPartitions), batch: 4 << 10}
	r, err := l.newJobRun(c.job)
	if err != nil {
		return nil, err
	}
	defer func() {
		err = errors.Join(err, l.source.clean(ctx, r.topic), l.target.clean(ctx, r.targetTopic()), os.RemoveAll(r.dir))
	}()
	ports, err := kafkad.FreePorts(1)
	if err = errors.Join(err, l.fill(ctx, c)); err != nil {
		return nil, err
	}
	m := syncedMirror{api: "http://" + kafkad.Loopback(ports[0]), group: r.name + "-0"}
	m.Process, err = l.causeway("sync", "", "--groups", r.name+"-.*", "--sync-interval", "1h", "--listen", kafkad.Loopback(ports[0])).start(r)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.Kill()) }()
	err = until(ctx, time.Minute, func() (bool, error) {
		_, err := m.request(ctx, http.MethodGet, "/api/v1/wait?timeout=5s&topic="+r.topic)
		return true, err
	})
	figures := newMetricLog()
	for round := 0; round < l.opts.pairs && err == nil; round++ {
		if err = l.commitGroups(ctx, r, groups, int64(round+1)); err == nil {
			err = errors.Join(m.measureRound(ctx, figures, "all offsets changed", none), m.measureRound(ctx, figures, "nothing changed", 0))
		}
	}
	rep = newReport(fmt.Sprintf("%s groups with offsets in %d partitions each, and one broker in each cluster.", thousands(float64(groups)), groupPartitions))
	rep.results = figures.ownTable()
	return rep, err
}

// syncedMirror is a running mirror with group sync.
type syncedMirror struct {
	*kafkad.Process

	api   string
	group string // one of the synced groups
}

// measureRound runs one round. commitGoal is the goal for the number of committed offsets.
func (m syncedMirror) measureRound(ctx context.Context, figures *metricLog, event string, commitGoal float64) error {
	commitsBefore, commitsErr := m.commits(ctx)
	before, usageErr := usageOf(m.Pid())
	start := time.Now()
	_, err := m.request(ctx, http.MethodPost, "/api/v1/groups/"+m.group+"/sync")
	took := time.Since(start)
	after, afterErr := usageOf(m.Pid())
	commitsAfter, commitsAfterErr := m.commits(ctx)
	if err = errors.Join(err, commitsErr, usageErr, afterErr, commitsAfterErr); err != nil {
		return err
	}
	figures.note(metric{event: event, name: "seconds per round", decimals: 2, goal: 1}, took.Seconds())
	figures.note(metric{event: event, name: "CPU seconds of the mirror", decimals: 2, goal: none}, after.cpu-before.cpu)
	figures.note(metric{event: event, name: "committed offsets", goal: commitGoal}, commitsAfter-commitsBefore)
	return nil
}

// commits returns the number of offsets that the mirror has committed on the target.
func (m syncedMirror) commits(ctx context.Context) (float64, error) {
	text, err := m.request(ctx, http.MethodGet, "/metrics")
	match := regexp.MustCompile(`(?m)^causeway_group_sync_commits_total\S* (\S+)$`).FindStringSubmatch(text)
	if match == nil {
		return 0, errors.Join(errors.New("cannot read causeway_group_sync_commits_total"), err)
	}
	return strconv.ParseFloat(match[1], 64)
}

// request sends a request without a body to the mirror's API, and returns the body of the response.
func (m syncedMirror) request(ctx context.Context, method, path string) (string, error) {
	return sendText(ctx, method, m.api+path, "")
}
