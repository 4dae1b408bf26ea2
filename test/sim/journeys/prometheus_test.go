package journeys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// interval is both the scrape interval and the evaluation interval, as in docs/guides/monitoring.md.
const interval = 15 * time.Second

// rule is an alerting rule.
type rule struct {
	Alert, Expr string
	For         model.Duration
	Labels      map[string]string

	since map[string]time.Time // when each pending or firing alert became active, by its labels
}

// prometheus scrapes the processes and evaluates the alerting rules, with the query engine of Prometheus. The server
// itself cannot run on the simulated clock.
type prometheus struct {
	client  *http.Client
	engine  *promql.Engine
	text    string // of the rules
	rules   []*rule
	targets map[string]bool // the addresses that have ever responded
	series  database

	mu         sync.Mutex
	removed    bool // see uninstall
	roundEnded *sync.Cond
	pending    bool     // a critical alert is pending; guarded by mu
	firing     []string // the critical alerts of the latest round; guarded by mu
	fired      []string // the critical alerts that have started to fire since awaitAlerts last returned; guarded by mu
	err        error    // guarded by mu
	t          *testing.T
}

func newPrometheus(t *testing.T, client *http.Client, rules string) *prometheus {
	t.Helper()
	p := &prometheus{t: t, client: client, text: rules, targets: map[string]bool{}, series: database{}}
	p.engine = promql.NewEngine(promql.EngineOpts{MaxSamples: math.MaxInt32, Timeout: time.Minute})
	p.roundEnded = sync.NewCond(&p.mu)

	var file struct{ Groups []struct{ Rules []*rule } }
	require.NoError(t, yaml.Unmarshal([]byte(rules), &file))
	for _, group := range file.Groups {
		p.rules = append(p.rules, group.Rules...)
	}

	var running sync.WaitGroup
	running.Go(func() { p.run(t.Context()) })
	t.Cleanup(running.Wait)
	return p
}

func (p *prometheus) run(ctx context.Context) {
	for tick := time.Tick(interval); ; {
		select {
		case <-ctx.Done():
			return
		case now := <-tick:
			p.round(ctx, now)
		}
	}
}

// awaitAlerts waits for two rounds, and then until each pending critical alert has fired or ended. It returns the
// critical alerts that have started to fire since the previous call, each as its name and its condition.
func (p *prometheus) awaitAlerts() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	for round := 0; round < 2 || p.pending; round++ {
		p.roundEnded.Wait()
	}
	require.NoError(p.t, p.err)

	fired := slices.Compact(slices.Sorted(slices.Values(p.fired)))
	p.fired = nil
	return fired
}

// firingAlerts returns the critical alerts that are firing now.
func (p *prometheus) firingAlerts() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.firing)
}

// uninstall ends the evaluation of the rules.
func (p *prometheus) uninstall() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.removed = true
}

func (p *prometheus) round(ctx context.Context, now time.Time) {
	for port := 8080; port <= 8083; port++ {
		p.scrape(fmt.Sprint("127.0.0.1:", port), now)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.roundEnded.Broadcast()
	p.pending = false
	p.firing = nil
	if len(p.targets) == 0 || p.removed { // the owner installs the rules with the mirror
		return
	}
	for _, r := range p.rules {
		p.err = errors.Join(p.err, p.evaluateLocked(ctx, r, now))
	}
}

func (p *prometheus) scrape(address string, now time.Time) {
	samples, err := p.fetch(address)
	up := &model.Sample{Metric: model.Metric{model.MetricNameLabel: "up"}}
	switch {
	case err == nil:
		p.targets[address] = true
		up.Value = 1
	case !p.targets[address]:
		return
	}

	var scraped promql.Vector
	for _, sample := range append(samples, up) {
		builder := labels.NewBuilder(labels.FromStrings("job", "causeway", "instance", address))
		for name, text := range sample.Metric {
			builder.Set(string(name), string(text))
		}
		scraped = append(scraped, promql.Sample{Metric: builder.Labels(), F: float64(sample.Value)})
	}
	p.series.add(address, scraped, now)
}

// fetch returns the samples of the metrics that the rules name.
func (p *prometheus) fetch(address string) (samples model.Vector, err error) {
	response, err := p.client.Get("http://" + address + "/metrics")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}

	decoder := expfmt.SampleDecoder{
		Dec:  expfmt.NewDecoder(response.Body, expfmt.ResponseFormat(response.Header)),
		Opts: &expfmt.DecodeOptions{},
	}
	for {
		var family model.Vector
		err := decoder.Decode(&family)
		switch {
		case errors.Is(err, io.EOF):
			return samples, nil
		case err != nil:
			return nil, err
		case len(family) > 0 && strings.Contains(p.text, string(family[0].Metric[model.MetricNameLabel])):
			samples = append(samples, family...)
		}
	}
}

// evaluateLocked updates the alerts of a rule. It stores them as the metric ALERTS, which later rules read.
func (p *prometheus) evaluateLocked(ctx context.Context, r *rule, now time.Time) error {
	queryable := &storage.MockQueryable{MockQuerier: &storage.MockQuerier{SelectMockFunction: p.series.find}}
	query, err := p.engine.NewInstantQuery(ctx, queryable, nil, r.Expr, now)
	if err != nil {
		return fmt.Errorf("parse %s: %w", r.Alert, err)
	}
	defer query.Close()
	active, err := query.Exec(ctx).Vector()
	if err != nil {
		return fmt.Errorf("evaluate %s: %w", r.Alert, err)
	}

	var alerts promql.Vector
	since := map[string]time.Time{}
	critical := r.Labels["severity"] == "critical"
	for _, sample := range active {
		key := sample.Metric.String()
		since[key] = cmp.Or(r.since[key], now)
		overdue := now.Sub(since[key]) - time.Duration(r.For)

		state := "firing"
		switch {
		case overdue < 0:
			state = "pending"
			p.pending = p.pending || critical
		case critical:
			name := strings.TrimSpace(r.Alert + " " + sample.Metric.Get("condition"))
			p.firing = append(p.firing, name)
			if overdue < interval {
				p.fired = append(p.fired, name)
			}
		}
		builder := labels.NewBuilder(sample.Metric).Set(model.MetricNameLabel, "ALERTS")
		builder.Set("alertname", r.Alert).Set("alertstate", state).Set("severity", r.Labels["severity"])
		alerts = append(alerts, promql.Sample{Metric: builder.Labels(), F: 1})
	}
	r.since = since
	p.series.add(r.Alert, alerts, now)
	return nil
}

// database has all samples, by their source and their labels. A source is a target or a rule.
type database map[string]map[string]*promql.Series

// add stores the present samples of a source. Its other series get a staleness marker, so that queries no longer find them.
func (d database) add(source string, samples promql.Vector, now time.Time) {
	if d[source] == nil {
		d[source] = map[string]*promql.Series{}
	}
	present := map[string]float64{}
	for _, sample := range samples {
		key := sample.Metric.String()
		present[key] = sample.F
		if d[source][key] == nil {
			d[source][key] = &promql.Series{Metric: sample.Metric}
		}
	}

	for key, series := range d[source] {
		number, found := present[key]
		if !found {
			number = math.Float64frombits(value.StaleNaN)
		}
		series.Floats = append(series.Floats, promql.FPoint{T: now.UnixMilli(), F: number})
	}
}

func (d database) find(_ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	found := &seriesSet{}
	for _, ofSource := range d {
		for series := range maps.Values(ofSource) {
			rejects := func(m *labels.Matcher) bool { return !m.Matches(series.Metric.Get(m.Name)) }
			if !slices.ContainsFunc(matchers, rejects) {
				found.series = append(found.series, promql.NewStorageSeries(*series))
			}
		}
	}
	return found
}

// seriesSet implements storage.SeriesSet.
type seriesSet struct {
	series []storage.Series
	read   int
}

func (s *seriesSet) Next() bool {
	s.read++
	return s.read <= len(s.series)
}

func (s *seriesSet) At() storage.Series              { return s.series[s.read-1] }
func (*seriesSet) Err() error                        { return nil }
func (*seriesSet) Warnings() annotations.Annotations { return nil }
