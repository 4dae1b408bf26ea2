package harness

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Partition has the fields of GET /api/v1/partitions that tests use.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Worker    string `json:"worker"`
	State     string `json:"state"`
	Reason    string `json:"reason"`
	Throttled string `json:"throttled"`

	Position  int64 `json:"position"`
	Acked     int64 `json:"acked"`
	Committed int64 `json:"committed"`

	LagRecords           int64   `json:"lag_records"`
	LagBytes             int64   `json:"lag_bytes"`
	LagSeconds           float64 `json:"lag_seconds"`
	HeldBackRecords      int64   `json:"held_back_records"`
	RecoveryPointSeconds float64 `json:"recovery_point_seconds"`
	SpilledBytes         int64   `json:"spilled_bytes"`
}

// Event has the fields of GET /api/v1/events that tests use. An absent number is 0.
type Event struct {
	ID          int64  `json:"id"`
	Type        string `json:"type"`
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	FirstOffset int64  `json:"first_offset"`
	LastOffset  int64  `json:"last_offset"`
	Reason      string `json:"reason"`
}

// Body repeats a GET request until it succeeds, and returns the body.
func (a API) Body(path string) string {
	a.t.Helper()
	return a.Await(http.MethodGet, path, "").Body
}

// Read repeats a GET request until it succeeds, and parses its JSON body.
func (a API) Read(path string, into any) {
	a.t.Helper()
	require.NoError(a.t, a.Await(http.MethodGet, path, "").Decode(into))
}

// AwaitBody repeats a GET request until the response has the status, and its body contains all of the texts.
func (a API) AwaitBody(path string, status int, texts ...string) {
	a.t.Helper()
	testkit.Await(a.t, func() error {
		response := a.Get(path)
		missing := slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(response.Body, text) })
		if response.Status != status || missing {
			return fmt.Errorf("expected status %d and %q, but got %+v", status, texts, response)
		}
		return nil
	})
}

// Require sends one request, requires the status, and returns the body of the response.
func (a API) Require(status int, method, path, body string) string {
	a.t.Helper()
	response := a.Send(method, path, body)
	require.Equal(a.t, status, response.Status, "%s: %s", response.Request, response.Body)
	return response.Body
}

// Partitions returns the partitions of a topic in order. An empty topic means all topics.
func (a API) Partitions(topic string) []Partition {
	a.t.Helper()
	var list struct{ Items []Partition }
	a.Read("/api/v1/partitions?limit=1000&topic="+topic, &list)
	return list.Items
}

// AwaitPartitions waits until Partitions returns count partitions that all meet the condition, and returns them.
func (a API) AwaitPartitions(topic string, count int, condition func(Partition) bool) []Partition {
	a.t.Helper()
	var partitions []Partition
	testkit.Await(a.t, func() error {
		partitions = a.Partitions(topic)
		unmet := slices.ContainsFunc(partitions, func(p Partition) bool { return !condition(p) })
		if len(partitions) != count || unmet {
			return fmt.Errorf("expected %d partitions that meet the condition, but got %+v", count, partitions)
		}
		return nil
	})
	return partitions
}

// AwaitState is AwaitPartitions for partitions that all have the given state.
func (a API) AwaitState(topic string, count int, state string) []Partition {
	a.t.Helper()
	return a.AwaitPartitions(topic, count, func(p Partition) bool { return p.State == state })
}

// Events returns the events of a type.
func (a API) Events(eventType string) []Event {
	a.t.Helper()
	var list struct{ Items []Event }
	a.Read("/api/v1/events?limit=10000&type="+eventType, &list)
	return list.Items
}

// AwaitEvent waits for an event of a type about a topic, and returns it.
func (a API) AwaitEvent(eventType, topic string) Event {
	a.t.Helper()
	var events []Event
	testkit.AwaitTrue(a.t, func() bool {
		events = slices.DeleteFunc(a.Events(eventType), func(e Event) bool { return e.Topic != topic })
		return len(events) > 0
	}, "no %s event for topic %q", eventType, topic)
	return events[0]
}
