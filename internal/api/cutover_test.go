package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// fakeCutovers returns err from every method, and otherwise values in which every field is set.
type fakeCutovers struct{ err error }

func samplePlan() cutover.Plan {
	now, findings := time.Now(), []finding.Finding{{Condition: status.Lagging.Of(status.ScopePartition, "orders-0", "3 records"), Effect: finding.Waits}}
	return cutover.Plan{
		ID: "p1", State: planstate.Done, Started: now, Deadline: now, Finished: now, Remaining: []string{}, Gateways: []string{"g"},
		Kind: cutover.Failback, Accept: status.Accepted{status.RiskRecordsLost}, Reverse: true, Rebuild: true,
		Topics: []string{"orders"}, Steps: []planstate.Step{{State: planstate.Done, Finished: now}}, Blockers: findings, Warnings: findings,
		Clients:    []clientswitch.Move{{Outcome: "rejoins", Members: []clientswitch.Member{{}}}},
		Changes:    []cutover.Difference{{Kind: "acls"}},
		Partitions: []cutover.Partition{{Topic: "orders", SourceEnd: -1, Missing: -1}},
		Groups:     []cutover.Group{{State: "earlier", Partitions: []cutover.GroupPartition{{State: "earlier", Reason: "thinned"}}}},
	}
}

func (f fakeCutovers) Start(context.Context, cutover.Request) (cutover.Plan, error) {
	return samplePlan(), f.err
}

func (fakeCutovers) OwnsGateways() bool { return true }

func (f fakeCutovers) ReportGateway(context.Context, string, *clientswitch.Report) (*clientswitch.Directive, error) {
	return &clientswitch.Directive{}, f.err
}

func (f fakeCutovers) Gateways(context.Context) ([]clientswitch.Gateway, error) {
	return []clientswitch.Gateway{{State: "starting", LastSeen: time.Now(), Problems: []string{}}}, f.err
}

func (f fakeCutovers) RemoveGateway(context.Context, string) error { return f.err }

func (f fakeCutovers) CheckSource(context.Context) error { return f.err }

func (f fakeCutovers) AcceptGaps(context.Context, []gaps.Gap) error { return f.err }

func (f fakeCutovers) Cancel(context.Context, string) (cutover.Plan, error) {
	return samplePlan(), f.err
}

func (fakeCutovers) AbandonRebuild(context.Context, string) (bool, error) { return false, nil }

func (f fakeCutovers) Plan(context.Context, string) (cutover.Plan, error) {
	return samplePlan(), f.err
}

func (f fakeCutovers) Plans(context.Context) ([]cutover.Plan, error) {
	return []cutover.Plan{samplePlan()}, f.err
}

func (f fakeCutovers) TopicHistory(ctx context.Context, _ string) (cutover.TopicHistory, error) {
	_, err := f.Placement(ctx, false)
	return cutover.TopicHistory{}, err
}

func (f fakeCutovers) Placement(context.Context, bool) (cutover.Placement, error) {
	plan := cutover.PlanRef{ID: "p1", Kind: cutover.Promote}
	topic := cutover.PlacedTopic{Topic: "orders", Stage: cutover.StageMirrored, Running: plan, Latest: plan}
	if _, refused := errors.AsType[*finding.RefusedError](f.err); refused { // only a start is refused
		f.err = nil
	}
	return cutover.Placement{Topics: []cutover.PlacedTopic{topic}}, f.err
}

func (f fakeCutovers) DescribePromotions(context.Context) ([]cutover.Promotion, error) {
	return []cutover.Promotion{{
		Kind:            cutover.Promote,
		Retired:         time.Now(),
		Partitions:      samplePlan().Partitions,
		StandbySettings: map[string]topicconfig.Setting{topicconfig.RetentionMs: {Own: "1000", Standby: []string{"-1"}}},
	}}, f.err
}

func (f fakeCutovers) Gaps(context.Context) ([]gaps.Gap, error) {
	g := offsets.Gap{Kind: offsets.GapStranded, OnTarget: true, TopicID: route.TopicID{1}, From: 5, To: 9, Inexact: true, At: time.Now(), Accepted: time.Now()}
	g.NextLeaderEpoch = 1
	return []gaps.Gap{{Gap: g, Code: status.KnownGaps, Topic: "orders", Cluster: "b", ClusterTopic: "orders"}}, f.err
}

func (f fakeCutovers) Readiness(context.Context, []string) (cutover.Readiness, error) {
	p := samplePlan()
	return cutover.Readiness{Failover: status.NotReady, Problems: []status.Condition{p.Warnings[0].Condition}, Groups: p.Groups, Differences: []cutover.Difference{{Kind: "acls"}}}, f.err
}

func (f fakeCutovers) GapRecords(context.Context, gaps.Gap) (boundary.GapPage, error) {
	return boundary.GapPage{Next: -1, Records: []boundary.GapRecord{{Value: []byte("v"), Headers: []boundary.Header{{Key: "k"}}}}}, f.err
}

func TestRefusedCutoverHasTheCodeOfItsFirstBlocker(t *testing.T) {
	t.Parallel()
	refused := &finding.RefusedError{Blockers: []finding.Finding{{Condition: status.PartitionHalted.OfRoute("a")}, {Condition: status.OpenTransaction.OfRoute("b")}}}
	w := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/api/v1/cutovers", strings.NewReader(`{"kind":"promote"}`))
	serverOf(t, "controller", leader{fakeAdmin{err: refused}}, unchanged).ServeHTTP(w, r)
	require.Equal(t, http.StatusConflict, w.Code)

	var response ErrorResponse
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &response))
	require.Equal(t, "partition_halted", response.Code)
	require.Equal(t, refused.Error(), response.Message)
	require.Equal(t, refused.Blockers, response.Blockers)
	require.Len(t, response.Summary.Exceptions, 2)
}

// countingCutovers counts the measurements of the source.
func TestCommandsNameTheRouteOnlyIfThereMayBeOthers(t *testing.T) {
	t.Parallel()
	blocker := finding.Finding{Commands: []string{"causeway failback --route default"}}
	server := serverOf(t, "controller", leader{fakeAdmin{err: &finding.RefusedError{Blockers: []finding.Finding{blocker}}}}, unchanged)
	command := func() string {
		w := httptest.NewRecorder()
		body := strings.NewReader(`{"kind":"promote"}`)
		server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/api/v1/cutovers?route=default", body))
		var response ErrorResponse
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &response))
		return response.Blockers[0].Commands[0]
	}
	require.Equal(t, "causeway failback", command())

	routes := routesOf(server)
	routes.problem = errors.New("the stored routes are unreadable")
	require.Equal(t, blocker.Commands[0], command())

	other := HostedRoute{
		Listed: true,
		Name:   "other",
	}
	routes.problem = nil
	routes.hosted = append(routes.hosted, other)
	require.Equal(t, blocker.Commands[0], command())
}

type countingCutovers struct {
	fakeCutovers

	measured int
}

func (c *countingCutovers) CheckSource(context.Context) error { c.measured++; return nil }

func TestOnlyTheFirstPageOfGapsMeasuresTheSource(t *testing.T) {
	t.Parallel()
	counting := &countingCutovers{}
	s := serverOf(t, "controller", leader{fakeAdmin{}}, unchanged)
	routeOf(s).deps.Gaps = counting
	for _, query := range []string{"", "?after=a"} {
		require.Equal(t, http.StatusOK, send(t, s, http.MethodGet, "/api/v1/gaps"+query).Code)
		require.Equal(t, 1, counting.measured, query)
	}
}

func (fakeCutovers) Urgent() bool { return false }
