package api

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// directionAdmin records the direction of each command.
type directionAdmin struct {
	fakeAdmin

	direction route.Direction
	commands  chan<- route.Direction
}

func (a directionAdmin) record() error {
	a.commands <- a.direction
	return nil
}

func (a directionAdmin) PauseRoute(context.Context, bool) error         { return a.record() }
func (a directionAdmin) PauseTopic(context.Context, string, bool) error { return a.record() }

func (a directionAdmin) AddFromSource(_ context.Context, topic string) (int32, error) {
	if topic == "only-on-b" && a.direction == route.Forward {
		return 0, route.ErrAbsent
	}
	return 1, a.record()
}

// pastCutovers has the histories of the topics that no direction mirrors.
type pastCutovers struct {
	fakeCutovers

	direction route.Direction
}

func (c pastCutovers) TopicHistory(_ context.Context, name string) (cutover.TopicHistory, error) {
	in := func(direction route.Direction, generation int64) cutover.TopicHistory {
		return cutover.TopicHistory{Known: true, Direction: direction, Generation: generation}
	}
	return map[string][2]cutover.TopicHistory{
		"removed":       {in(route.Reverse, 2), in(route.Reverse, 2)},
		"returned":      {in(route.Forward, 4), in(route.Forward, 4)},
		"promoted-back": {in(route.Reverse, 2), in(route.Reverse, 3)},
		"never-moved":   {in(route.Forward, 0), {}},
		"created-on-b":  {in(route.Reverse, 1), in(route.Reverse, 1)},
	}[name][c.direction], nil
}

// splitRoute is a process whose only route mirrors "bills" in the forward direction, and "orders" in the reverse one.
type splitRoute struct {
	*Server

	mirrors  [2]*fakeMirror // by direction
	commands chan route.Direction
}

// newSplitRoute returns a process that leads the directions that are not in others.
func newSplitRoute(t *testing.T, others map[route.Direction]Leadership) *splitRoute {
	t.Helper()
	s := &splitRoute{Server: standbyOf(t, "", unchanged), commands: make(chan route.Direction, 10)}
	deps := routeOf(s.Server).deps
	routes := routesOf(s.Server)
	routes.hosted = nil
	routes.err = nil
	for _, spec := range []route.Spec{
		{Name: "default", Direction: route.Forward, Source: "a", Target: "b", Topics: []string{"bills"}},
		{Name: "default", Direction: route.Reverse, Source: "b", Target: "a", Topics: []string{"orders"}},
	} {
		s.mirrors[spec.Direction] = &fakeMirror{partitions: []status.Partition{partition(spec.Topics[0], 0, 0)}}
		deps.Mirror = s.mirrors[spec.Direction]
		deps.Identity.Route.Direction = spec.Direction
		deps.Registry = prometheus.NewRegistry()
		deps.Cutovers = pastCutovers{direction: spec.Direction}
		admin := directionAdmin{direction: spec.Direction, commands: s.commands}
		deps.Leadership = cmp.Or[Leadership](others[spec.Direction], leader{admin})
		routes.hosted = append(routes.hosted,
			HostedRoute{Spec: spec, Listed: true, HasOpposite: true, Server: s.ForRoute(deps)})
	}
	return s
}

// applied returns the directions that have received a command since the last call.
func (s *splitRoute) applied() string {
	var directions []string
	for len(s.commands) > 0 {
		directions = append(directions, (<-s.commands).String())
	}
	return strings.Join(directions, " ")
}

func TestServerResolvesTheDirection(t *testing.T) {
	t.Parallel()
	leading := newSplitRoute(t, nil)
	address := newRecordedPeer(t, leading).URL
	following := newSplitRoute(t, map[route.Direction]Leadership{
		route.Forward: standby{address},
		route.Reverse: standby{address},
	})

	for _, row := range []struct {
		request, body string
		code          int
		applied, has  string
	}{
		{"POST topics/bills/pause", "", 202, "forward", ""},
		{"POST topics/orders/pause?route=default", "", 202, "reverse", ""},
		{"POST topics", `{"topic":"removed"}`, 201, "reverse", ""},
		{"POST topics", `{"topic":"new"}`, 201, "forward", ""},
		{"POST topics", `{"topic":"only-on-b"}`, 201, "reverse", ""},
		{"POST topics", `{`, 422, "", ""},
		{"POST routes/default/pause", "", 200, "forward reverse", ""},
		{"POST routes/default/resume", "{}", 200, "forward reverse", ""},
		{"POST routes/default/pause?direction=reverse", "", 200, "reverse", `"direction":"reverse"`},
		{"POST routes/default/pause?dry_run=true", "", 422, "", "nothing was changed"},
		{"POST routes/default.reverse/pause", "", 422, "", "covers both directions"},
		{"POST groups/g/sync?force=true&topics=bills&topics=orders", "", 400, "", CodeDirectionRequired},
		{"GET partitions?topic=orders", "", 200, "", `"topic":"orders"`},
		{"GET topics/typo", "", 404, "", "is not mirrored"},
		{"GET topics", "", 400, "", CodeDirectionRequired},
		{"GET backup?topic=orders", "", 400, "", CodeDirectionRequired},
		{"GET topics?direction=reverse", "", 200, "", `"topic":"orders"`},
		{"GET topics?direction=back", "", 422, "", "must be forward or reverse"},
		{"GET topics?route=default.forward", "", 422, "", "covers both directions"},
		{"GET wait", "", 200, "", ""},
	} {
		for _, receiver := range []*splitRoute{leading, following} {
			method, path, _ := strings.Cut(row.request, " ")
			w := httptest.NewRecorder()
			receiver.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, "/api/v1/"+path, strings.NewReader(row.body)))
			require.Equal(t, row.code, w.Code, "%s: %s", row.request, w.Body)
			require.Contains(t, w.Body.String(), row.has, row.request)
			require.Equal(t, row.applied, leading.applied(), row.request)
		}
	}
}

func TestRemovedTopicReturnsToTheDirectionOfItsFailback(t *testing.T) {
	t.Parallel()
	for _, reverseIsListed := range []bool{true, false} {
		s := newSplitRoute(t, nil)
		routesOf(s.Server).hosted[route.Reverse].Listed = reverseIsListed
		promoted := partition("removed", 0, 0)
		promoted.Add(status.FailedOver, "")
		s.mirrors[route.Forward].partitions = append(s.mirrors[route.Forward].partitions, promoted)

		for topic, direction := range map[string]string{"removed": "reverse", "new": "forward"} {
			w := httptest.NewRecorder()
			body := strings.NewReader(`{"topic":"` + topic + `"}`)
			s.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/api/v1/topics", body))
			require.Equal(t, http.StatusCreated, w.Code, w.Body)
			require.Equal(t, direction, s.applied(), "topic %s, reverse is listed: %t", topic, reverseIsListed)
		}
	}
}

func (s *splitRoute) addTopic(t *testing.T, topic string) int {
	t.Helper()
	w := httptest.NewRecorder()
	body := strings.NewReader(`{"topic":"` + topic + `"}`)
	s.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/api/v1/topics", body))
	return w.Code
}

func TestStoppedTopicBelongsToTheDirectionThatHadItLast(t *testing.T) {
	t.Parallel()
	for _, listed := range [][2]bool{{true, true}, {true, false}, {false, true}} {
		s := newSplitRoute(t, nil)
		for direction := range listed {
			routesOf(s.Server).hosted[direction].Listed = listed[direction]
		}
		for topic, direction := range map[string]string{
			"removed": "reverse", "promoted-back": "reverse", "created-on-b": "reverse",
			"returned": "forward", "never-moved": "forward",
		} {
			s.addTopic(t, topic)
			require.Equal(t, direction, s.applied(), "add %s, listed: %v", topic, listed)
			send(t, s.Server, http.MethodPost, "/api/v1/topics/"+topic+"/pause")
			require.Equal(t, direction, s.applied(), "pause %s, listed: %v", topic, listed)
		}
	}
}

func TestDirectionOfAStoppedTopicIsNotGuessed(t *testing.T) {
	t.Parallel()
	for _, lost := range []route.Direction{route.Forward, route.Reverse} {
		s := newSplitRoute(t, map[route.Direction]Leadership{lost: standby{}})
		routesOf(s.Server).hosted[lost].Listed = false
		for _, topic := range []string{"never-moved", "new"} {
			require.Equal(t, http.StatusServiceUnavailable, s.addTopic(t, topic), "%s without %s", topic, lost)
			require.Empty(t, s.applied())
		}
	}
}

func TestOneDirectionDoesNotStandForTheRoute(t *testing.T) {
	t.Parallel()
	for _, direction := range []route.Direction{route.Forward, route.Reverse} {
		s := newSplitRoute(t, nil)
		s.mirrors[direction].partitions[0].Add(status.RecordTooLarge, "")
		_, current := get[Status](t, s.Server, "/api/v1/status")
		require.False(t, current.Route.Healthy, direction)
		require.Equal(t, http.StatusRequestTimeout, send(t, s.Server, http.MethodGet, "/api/v1/wait?timeout=10ms").Code)
	}
}

func TestWaitWarnsOfAFailedOverTopicInEitherDirection(t *testing.T) {
	t.Parallel()
	for _, direction := range []route.Direction{route.Forward, route.Reverse} {
		s := newSplitRoute(t, nil)
		promoted := partition("payments", 0, 0)
		promoted.Add(status.FailedOver, "")
		s.mirrors[direction].partitions = append(s.mirrors[direction].partitions, promoted)

		w := send(t, s.Server, http.MethodGet, "/api/v1/wait")
		require.Equal(t, http.StatusOK, w.Code, direction)
		require.Contains(t, w.Body.String(), status.FailedOver.Entry().Summary, direction)
	}
}

func TestDirectionWithoutALeaderDoesNotBlockTheOther(t *testing.T) {
	t.Parallel()
	s := newSplitRoute(t, map[route.Direction]Leadership{route.Forward: standby{}})
	require.Equal(t, http.StatusAccepted, send(t, s.Server, http.MethodPost, "/api/v1/topics/orders/pause").Code)
	require.Equal(t, "reverse", s.applied())

	w := send(t, s.Server, http.MethodPost, "/api/v1/routes/default/pause")
	require.Equal(t, http.StatusServiceUnavailable, w.Code, "only one half of the route is paused")
	require.Equal(t, "reverse", s.applied())

	routesOf(s.Server).hosted[route.Forward].Listed = false
	require.Equal(t, http.StatusOK, send(t, s.Server, http.MethodPost, "/api/v1/routes/default/pause").Code)
}

func TestOnlyTheReverseDirectionHasTheDirectionLabel(t *testing.T) {
	t.Parallel()
	const forward = `causeway_route_healthy{route="default"} 1`
	const reverse = `causeway_route_healthy{direction="reverse",route="default"} 1`
	s := newSplitRoute(t, nil)
	metrics := send(t, s.Server, http.MethodGet, "/metrics").Body.String()
	require.Contains(t, metrics, forward)
	require.Contains(t, metrics, reverse)

	routesOf(s.Server).hosted[route.Forward].Listed = false
	metrics = send(t, s.Server, http.MethodGet, "/metrics").Body.String()
	require.NotContains(t, metrics, forward)
	require.Contains(t, metrics, reverse)
}

func TestDirectionWithoutTopicsKeepsExportingItsEvents(t *testing.T) {
	t.Parallel()
	s := newSplitRoute(t, nil)
	idle := &routesOf(s.Server).hosted[route.Forward]
	idle.Listed = false
	counter := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "causeway_events_total", Help: "Events."}, []string{"type"})
	idle.Server.deps.Registry.MustRegister(counter)
	counter.WithLabelValues("range_skipped").Inc()
	counter.WithLabelValues("disk_full")

	metrics := send(t, s.Server, http.MethodGet, "/metrics").Body.String()
	require.Contains(t, metrics, `causeway_events_total{type="range_skipped"} 1`)
	require.NotContains(t, metrics, "disk_full")
}
