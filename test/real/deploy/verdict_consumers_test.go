package deploy_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// verdicts holds the code that is the headline of each route of a deployment. The empty code means healthy and ready.
type verdicts map[string]status.Code

func isHealthy(code status.Code) bool { return code == "" || code == status.Retired }

func (v verdicts) healthy() bool {
	return !slices.ContainsFunc(slices.Collect(maps.Values(v)), func(code status.Code) bool { return !isHealthy(code) })
}

// readiness returns the failover readiness of a route whose only problem is code. A retired route has none.
func readiness(code status.Code) status.Readiness {
	if code == "" {
		return status.Ready
	}
	return code.Entry().Failover
}

// consumer compares one way of reading the verdict with the expected verdicts.
type consumer struct {
	name  string
	check func() error
}

// consumers lists every way of reading the verdict, on each process.
func (d *mirrorDeployment) consumers(t *testing.T, want verdicts) (all []consumer) {
	t.Helper()
	for _, p := range d.processes {
		all = append(all,
			consumer{p.Name + ": GET /api/v1/status", func() error { return p.checkStatus(want) }},
			consumer{p.Name + ": GET /api/v1/routes", func() error { return p.checkRoutes(want) }},
			consumer{p.Name + ": GET /readyz", func() error { return p.checkReadyz(want) }},
			consumer{p.Name + ": causeway status", func() error { return p.checkStatusCommand(want) }},
			consumer{p.Name + ": causeway wait", func() error { return p.checkWaitCommand(want) }},
			consumer{p.Name + ": metrics", func() error { return d.checkMetrics(t, p, want) }},
		)
	}
	return append(all, consumer{"alerts", func() error { return d.checkAlerts(t, want) }})
}

func (d *mirrorDeployment) expect(first status.Code) verdicts {
	want := verdicts{d.routes[0]: first}
	for _, name := range d.routes[1:] {
		want[name] = ""
	}
	return want
}

// awaitVerdict waits until all consumers of each deployment show at once that its first route has the given code, and that
// its other route is healthy.
func (in *incident) awaitVerdict(t *testing.T, first status.Code) {
	t.Helper()
	for _, d := range in.deployments {
		want := d.expect(first)
		all := d.consumers(t, want)
		slices.Reverse(all) // Prometheus is the last to agree, and is cheaper to poll than the commands
		testkit.Await(t, func() error {
			d.requireStarted()
			for _, c := range all {
				if err := c.check(); err != nil {
					return errors.Join(fmt.Errorf("%s: %w", c.name, err), d.processes[0].checkRoutes(want))
				}
			}
			return nil
		})
	}
}

// spreadPartitions gives each process a partition of each route. The partitions are pinned,
// because the leader only balances the total of all routes.
func (d *mirrorDeployment) spreadPartitions(t *testing.T) {
	t.Helper()
	for _, p := range d.processes {
		p.api.Await(http.MethodGet, "/startupz", "")
	}
	for _, name := range d.routes {
		testkit.Await(t, func() error {
			var list partitionList
			if err := d.processes[0].api.Get("/api/v1/partitions?route=" + name).Decode(&list); err != nil {
				return err
			}
			owners := map[string]bool{}
			for _, p := range list.Items {
				if p.Copying {
					owners[p.Worker] = true
				}
				if len(d.processes) > 1 { // this fails until the worker has joined
					path := fmt.Sprintf("/api/v1/topics/%s/partitions/%d/move?route=%s", p.Topic, p.Partition, name)
					d.processes[0].api.Send(http.MethodPost, path, fmt.Sprintf(`{"worker":"mirror-%d"}`, p.Partition))
				}
			}
			return equal(fmt.Sprintf("the number of owners of %+v", list.Items), len(owners), len(d.processes))
		})
	}
}

// requireStarted checks the readiness probe of pods. If it failed during an outage, no node could be drained.
func (d *mirrorDeployment) requireStarted() {
	for _, p := range d.processes {
		p.api.Require(http.StatusOK, http.MethodGet, "/startupz", "")
	}
}

// requireOtherRouteUnaffected checks every sample that Prometheus has taken of the second route since a time.
func (d *mirrorDeployment) requireOtherRouteUnaffected(t *testing.T, since time.Time) {
	t.Helper()
	for _, name := range d.routes[1:] {
		samples := fmt.Sprintf("{route=%q}[%dms]", name, time.Since(since).Milliseconds())
		require.Equal(t, map[string]float64{"": 1}, d.prometheus.query(t, "min(min_over_time(causeway_route_healthy"+samples+"))", "", ""),
			"route %s had the conditions %v", name, d.prometheus.query(t, "max_over_time(causeway_conditions"+samples+")", "", "code"))
	}
}

func equal[T comparable](what string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s is %v, not %v", what, got, want)
	}
	return nil
}

// routeStatus is the body of GET /api/v1/status.
type routeStatus struct {
	Route status.Route `json:"route"`
}

// routeList is the body of GET /api/v1/routes, and the output of `causeway status`.
type routeList struct {
	Healthy bool `json:"healthy"`
	Routes  []struct {
		Name   string      `json:"name"`
		Status routeStatus `json:"status"`
	} `json:"routes"`
}

type partitionList struct {
	Partial bool               `json:"partial"`
	Items   []status.Partition `json:"items"`
}

// checkVerdict requires that code is the headline of a route: the cause of a fault, and not one of its consequences.
func checkVerdict(r *status.Route, name string, code status.Code) error {
	var headline status.Code
	if i := slices.IndexFunc(r.Conditions, func(c status.Condition) bool { return c.Summary == r.Summary }); i >= 0 {
		headline = r.Conditions[i].Code
	}
	err := errors.Join(equal("the name", r.Name, name), equal("the headline", headline, code),
		equal("healthy", r.Healthy, isHealthy(code)), equal("the failover readiness", r.Failover, readiness(code)))
	if err != nil {
		return fmt.Errorf("route %s with the conditions %q: %w", name, r.Conditions, err)
	}
	return nil
}

func (l *routeList) check(want verdicts) error {
	err := errors.Join(equal("the number of routes", len(l.Routes), len(want)), equal("healthy of the list", l.Healthy, want.healthy()))
	for i := range l.Routes {
		r := &l.Routes[i]
		err = errors.Join(err, checkVerdict(&r.Status.Route, r.Name, want[r.Name]))
	}
	return err
}

func (p *mirrorProcess) checkStatus(want verdicts) error {
	for name, code := range want {
		var s routeStatus
		if err := p.api.Get("/api/v1/status?route=" + name).Decode(&s); err != nil {
			return err
		}
		if err := checkVerdict(&s.Route, name, code); err != nil {
			return err
		}
	}
	return nil
}

func (p *mirrorProcess) checkRoutes(want verdicts) error {
	var list routeList
	if err := p.api.Get("/api/v1/routes").Decode(&list); err != nil {
		return err
	}
	return list.check(want)
}

// checkReadyz requests the verdict on all routes, and on each route.
func (p *mirrorProcess) checkReadyz(want verdicts) error {
	check := func(path string, want verdicts) error {
		got := p.api.Get(path)
		if want.healthy() {
			return equal(path+" with "+got.Body, got.Status, http.StatusOK)
		}
		return errors.Join(equal(path+" with "+got.Body, got.Status, http.StatusServiceUnavailable), checkSummaries(got.Body, want))
	}
	err := check("/readyz", want)
	for name, code := range want {
		err = errors.Join(err, check("/readyz?route="+name, verdicts{name: code}))
	}
	return err
}

// checkSummaries requires that a text for people names each fault with the words of the catalogue.
func checkSummaries(text string, want verdicts) error {
	for _, code := range want {
		summary := regexp.QuoteMeta(code.Entry().Text().For("NAME", "NAME").Summary)
		if !isHealthy(code) && !regexp.MustCompile(strings.ReplaceAll(summary, "NAME", `\S+`)).MatchString(text) {
			return fmt.Errorf("%q does not name %s", text, code)
		}
	}
	return nil
}

func exitCode(want verdicts) int {
	if want.healthy() {
		return 0
	}
	return 1
}

func (p *mirrorProcess) checkStatusCommand(want verdicts) error {
	result := p.api.CLI("status", "-o", "json")
	var list routeList
	if err := json.Unmarshal([]byte(result.Stdout), &list); err != nil {
		return fmt.Errorf("%w: %s", err, result)
	}
	return errors.Join(equal("the exit code of "+result.String(), result.Code, exitCode(want)), list.check(want))
}

func (p *mirrorProcess) checkWaitCommand(want verdicts) error {
	timeout := "1s" // a fault may make the command wait until its timeout
	if want.healthy() {
		timeout = "10s"
	}
	result := p.api.CLI("wait", "--timeout", timeout)
	return errors.Join(equal("the exit code of "+result.String(), result.Code, exitCode(want)), checkSummaries(result.Stdout+result.Stderr, want))
}

// checkMetrics checks the series that Prometheus has scraped from a process.
func (d *mirrorDeployment) checkMetrics(t *testing.T, p *mirrorProcess, want verdicts) (err error) {
	t.Helper()
	for name, code := range want {
		labels := fmt.Sprintf("route=%q, instance=%q", name, instance(p.api))
		verdict := map[string]float64{"causeway_route_healthy": gauge(isHealthy(code))}
		if readiness(code) != "" {
			verdict["causeway_route_failover_ready"] = gauge(readiness(code) == status.Ready)
		}
		got := d.prometheus.query(t, `{__name__=~"causeway_route_(healthy|failover_ready)", `+labels+"}", "", "__name__")
		err = errors.Join(err, equal("the verdict on route "+name, fmt.Sprint(got), fmt.Sprint(verdict)))
		problems := d.prometheus.query(t, `causeway_conditions{severity!="info", `+labels+"}", "", "code")
		if isHealthy(code) && len(problems) > 0 || !isHealthy(code) && problems[string(code)] < 1 {
			err = errors.Join(err, fmt.Errorf("route %s has the conditions %v, and should have %q", name, problems, code))
		}
	}
	return err
}

func gauge(on bool) float64 {
	if on {
		return 1
	}
	return 0
}

// checkAlerts requires a firing alert with the condition of each fault. A healthy route has no firing alert, and no pending
// alert with a condition. Other alerts may be pending, because they average over minutes.
func (d *mirrorDeployment) checkAlerts(t *testing.T, want verdicts) (err error) {
	t.Helper()
	active := func(labels string) map[string]float64 {
		return d.prometheus.query(t, fmt.Sprintf(`ALERTS{alertstate="firing", %s} or ALERTS{condition!="", %[1]s}`, labels), "", "alertname")
	}
	if all := active(""); want.healthy() && len(all) > 0 {
		return fmt.Errorf("the alerts %v are active", all)
	}
	for name, code := range want {
		all, firing := active(fmt.Sprintf("route=%q", name)), active(fmt.Sprintf(`route=%q, condition=%q, alertstate="firing"`, name, code.Type()))
		if isHealthy(code) && len(all) > 0 || !isHealthy(code) && len(firing) == 0 {
			err = errors.Join(err, fmt.Errorf("route %s has the pending or firing alerts %v, and should fire %q", name, all, code))
		}
	}
	return err
}

// checkFailoverPossible requires that the first route reports the outage of its source, and that a failover would succeed.
func (d *mirrorDeployment) checkFailoverPossible() error {
	var s routeStatus
	if err := d.processes[0].api.Get("/api/v1/status?route=" + d.routes[0]).Decode(&s); err != nil {
		return err
	}
	return errors.Join(checkVerdict(&s.Route, d.routes[0], status.SourceUnreachable), equal("failover_possible", s.Route.FailoverPossible, true))
}

// requirePartialView checks that each process serves what it sees while there is no leader, and says that this is partial.
func requirePartialView(t *testing.T, d *mirrorDeployment) {
	t.Helper()
	query := "?" + url.Values{"route": d.routes[:1]}.Encode()
	for _, p := range d.processes {
		var partitions partitionList
		require.NoError(t, p.api.Get("/api/v1/partitions"+query).Decode(&partitions))
		require.True(t, partitions.Partial)
		require.Len(t, partitions.Items, topicPartitions/len(d.processes))
		var events struct {
			Partial bool              `json:"partial"`
			Items   []json.RawMessage `json:"items"`
		}
		require.NoError(t, p.api.Get("/api/v1/events"+query).Decode(&events))
		require.True(t, events.Partial)
		require.NotEmpty(t, events.Items)
		p.requirePartialBundle(t, d.routes[0])

		requireGrowth(t, p.Name+": the recovery point in the status", func() float64 {
			var s routeStatus
			require.NoError(t, p.api.Get("/api/v1/status"+query).Decode(&s))
			require.True(t, s.Route.Partial)
			require.False(t, s.Route.FailoverPossible)
			return s.Route.RecoveryPointSeconds
		})
		requireGrowth(t, p.Name+": causeway_recovery_point_seconds", func() (seconds float64) {
			labels := fmt.Sprintf("{route=%q, instance=%q}", d.routes[0], instance(p.api))
			testkit.AwaitTrue(t, func() bool { // the result is 0 after a scrape has timed out
				seconds = d.prometheus.query(t, "max(causeway_recovery_point_seconds"+labels+")", "", "")[""]
				return seconds > 0
			}, "%s: causeway_recovery_point_seconds is not positive", p.Name)
			return seconds
		})
	}
}

func requireGrowth(t *testing.T, what string, value func() float64) {
	t.Helper()
	first := value()
	require.Positive(t, first, what)
	testkit.AwaitTrue(t, func() bool { return value() > first }, "%s does not grow", what)
}

func (p *mirrorProcess) requirePartialBundle(t *testing.T, name string) {
	t.Helper()
	bundle := filepath.Join(t.TempDir(), "bundle.tar.gz")
	result := p.api.CLI("support-bundle", "--file", bundle)
	require.Equal(t, 1, result.Code, "the bundle is incomplete: %s", result)
	all := strings.Fields(harness.Run(t, "tar", "-tzf", bundle).OK(t))
	for _, file := range []string{"status.json", "partitions.json", "events.json"} {
		at := slices.IndexFunc(all, func(path string) bool { return strings.HasSuffix(path, "route-"+name+"/"+file) })
		require.GreaterOrEqual(t, at, 0, "the bundle has %s, but no %s", all, file)
		require.Regexp(t, `"partial": *true`, harness.Run(t, "tar", "-xzOf", bundle, all[at]).OK(t), file)
	}
}
