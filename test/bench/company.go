package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
)

const (
	companyPartitions = 5  // of each topic
	topicsPerGroup    = 4  // consecutive ones
	busyEvery         = 10 // one in so many topics gets a record in each partition every second
	commitSeconds     = 5  // between two commits of a group
)

// companyCase is one process of `causeway run` that mirrors the cluster of a company with many teams.
type companyCase struct {
	name, binary string
	topics       int
	groups       int // those that read a busy topic keep committing
	idleGroups   int // more groups, which commit only once
}

// company measures the steady cost of a large mirror, and a promote of all its topics. With -baseline, it measures that
// build too.
func (l *testEnv) company(ctx context.Context) (*report, error) {
	usual := companyCase{name: "causeway", binary: l.program("causeway"), topics: 2000, groups: 500}
	if l.opts.quick {
		usual.topics = 20
		usual.groups = 5
	}
	moreGroups := usual
	moreGroups.idleGroups = usual.groups
	moreGroups.name = fmt.Sprintf("causeway, with %d more groups that do not commit", moreGroups.idleGroups)
	cases := []companyCase{usual, moreGroups}
	if l.opts.baseline != "" {
		baseline := usual
		baseline.name = "baseline"
		baseline.binary = l.opts.baseline
		cases = append(cases, baseline)
	}

	results := table{head: []string{
		"mirror", "% of a core", "resident MB", "series", "until the clients may start, s", "whole promote, s",
	}}
	for _, c := range cases {
		l.logf("company: %s", c.name)
		row, err := l.runCompanyCase(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
		results.add(append([]string{c.name}, row...)...)
	}
	return &report{results: results, about: fmt.Sprintf("One process of `causeway run` with its defaults mirrors %s topics with "+
		"%d partitions each between two in-memory clusters, and syncs %d groups that read %d topics each. Every tenth topic gets "+
		"one record per partition and second, and its groups commit every %d seconds. The CPU time is the mean of %s. The "+
		"applications then stop, and `causeway promote --reverse` moves all topics.",
		thousands(float64(usual.topics)), companyPartitions, usual.groups, topicsPerGroup, commitSeconds, idleWindow)}, nil
}

// runCompanyCase returns the cells of the table after the name of the case.
func (l *testEnv) runCompanyCase(ctx context.Context, c companyCase) (row []string, err error) {
	teams, err := newTeams(ctx, c)
	if err != nil {
		return nil, err
	}
	defer teams.close()
	target, err := embedded.NewCluster(ctx, kfake.NumBrokers(1), kfake.ClusterID("target"))
	if err != nil {
		return nil, err
	}
	defer target.Close()

	running, stopApplications := context.WithCancel(ctx)
	defer stopApplications()
	var applications errgroup.Group
	applications.Go(func() error { return teams.run(running) })

	dir, err := os.MkdirTemp(l.dir, "company-")
	if err != nil {
		return nil, err
	}
	mirror := &idleMirror{deployment: l.newDeployment(nil, "company", 0), process: &member{id: "company", kind: kindRun}}
	mirror.client.Timeout = time.Minute
	mirror.process.program, err = launch(mirror.process.id, dir, c.binary, "run", "--source", teams.cluster.ListenAddrs()[0],
		"--target", target.ListenAddrs()[0], "--topics", "team.*", "--groups", "app.*", "--listen", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, mirror.process.program.Kill()) }()

	if err = untilEvery(ctx, 3*time.Second, l.opts.limit, func() (bool, error) { return mirror.healthy(ctx) }); err != nil {
		return nil, err
	}
	cpu, resident, err := mirror.measureIdle(ctx)
	if err != nil {
		return nil, err
	}
	address, err := mirror.api(mirror.process)
	if err != nil {
		return nil, err
	}
	series, err := countSeries(ctx, address)
	if err != nil {
		return nil, err
	}

	stopApplications()
	if err = applications.Wait(); err != nil {
		return nil, err
	}
	mayStart, whole, err := timePromote(ctx, c.binary, address)
	return []string{
		decimal(cpu, 1), thousands(resident), thousands(float64(series)), decimal(mayStart.Seconds(), 1), decimal(whole.Seconds(), 1),
	}, err
}

// countSeries returns the number of samples in one scrape.
func countSeries(ctx context.Context, address string) (series int, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address+"/metrics", http.NoBody)
	if err != nil {
		return 0, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "#") {
			series++
		}
	}
	return series, err
}

// timePromote returns the time until the command first tells the operator to start the clients, and until it exits.
func timePromote(ctx context.Context, binary, address string) (mayStart, whole time.Duration, err error) {
	cmd := exec.CommandContext(ctx, binary, "promote", "--reverse", "--to", "target", "--yes", "--api", address)
	output, err := cmd.StdoutPipe()
	if err != nil {
		return 0, 0, err
	}
	cmd.Stderr = cmd.Stdout
	began := time.Now()
	if err = cmd.Start(); err != nil {
		return 0, 0, err
	}

	var lines []string
	for scanner := bufio.NewScanner(output); scanner.Scan(); {
		lines = append(lines, scanner.Text())
		if mayStart == 0 && strings.HasPrefix(scanner.Text(), "Start the clients") {
			mayStart = time.Since(began)
		}
	}
	if err = cmd.Wait(); err != nil {
		return 0, 0, fmt.Errorf("promote: %w\n%s", err, strings.Join(lines, "\n"))
	}
	return mayStart, time.Since(began), nil
}

// teams is the source cluster of a companyCase, with its applications.
type teams struct {
	companyCase

	cluster   *kfake.Cluster
	client    *kgo.Client
	ends      []int64       // by topic; the same in all its partitions
	committed map[int]int64 // by group: the sum of the ends that it has committed
}

func teamTopic(n int) string { return fmt.Sprintf("team%d.topic%d", n/20, n) }

// newTeams returns a cluster in which each partition has one record, and each group has read it.
func newTeams(ctx context.Context, c companyCase) (_ *teams, err error) {
	t := &teams{companyCase: c, ends: make([]int64, c.topics), committed: map[int]int64{}}
	names := make([]string, c.topics)
	for n := range names {
		names[n] = teamTopic(n)
	}
	seed := kfake.SeedTopics(companyPartitions, names...)
	if t.cluster, err = embedded.NewCluster(ctx, kfake.NumBrokers(1), kfake.ClusterID("source"), seed); err != nil {
		return nil, err
	}
	t.client, err = kgo.NewClient(kgo.SeedBrokers(t.cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.cluster.Close()
		return nil, err
	}

	if err = t.produce(ctx, 1); err == nil {
		err = t.commit(ctx, c.groups+c.idleGroups)
	}
	if err != nil {
		t.close()
		return nil, fmt.Errorf("fill the source: %w", err)
	}
	return t, nil
}

func (t *teams) close() {
	t.client.Close()
	t.cluster.Close()
}

// run produces and commits until ctx ends. It finishes its requests, as an application does at a clean stop.
func (t *teams) run(ctx context.Context) error {
	uncanceled := context.WithoutCancel(ctx)
	for second := 1; pause(ctx, time.Second) == nil; second++ {
		if err := t.produce(uncanceled, busyEvery); err != nil {
			return err
		}
		if second%commitSeconds != 0 {
			continue
		}
		if err := t.commit(uncanceled, t.groups); err != nil {
			return err
		}
	}
	return nil
}

// produce writes one record to each partition of one in every so many topics.
func (t *teams) produce(ctx context.Context, every int) error {
	var records []*kgo.Record
	for n := 0; n < t.topics; n += every {
		t.ends[n]++
		for p := range int32(companyPartitions) {
			records = append(records, &kgo.Record{Topic: teamTopic(n), Partition: p, Value: make([]byte, 200)})
		}
	}
	return t.client.ProduceSync(ctx, records...).FirstErr()
}

// commit commits the log end offsets for those of the first groups whose topics have new records.
func (t *teams) commit(ctx context.Context, groups int) error {
	admin := kadm.NewClient(t.client)
	for group := range groups {
		var offsets kadm.Offsets
		var sum int64
		for i := range topicsPerGroup {
			topic := (group*topicsPerGroup + i) % t.topics
			sum += t.ends[topic]
			for p := range int32(companyPartitions) {
				offsets.AddOffset(teamTopic(topic), p, t.ends[topic], -1)
			}
		}
		if t.committed[group] == sum {
			continue
		}
		if err := admin.CommitAllOffsets(ctx, "app"+strconv.Itoa(group), offsets); err != nil {
			return err
		}
		t.committed[group] = sum
	}
	return nil
}
