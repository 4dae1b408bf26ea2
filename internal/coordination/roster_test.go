package coordination

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRosterAllowsARollingChangeOfTopicsButNoOtherDeployment(t *testing.T) {
	t.Parallel()
	node := func(id string, topics ...string) participant {
		return participant{ID: id, Session: id, Host: "a", Address: "http://127.0.0.1:8080", Candidate: true, Topics: topics}
	}
	leader, same, changed, other, reloaded := node("z", "orders"), node("s", "orders"), node("c", "orders", "users"), node("o", "users"), node("r", "users")
	leader.Admitted, leader.Started, reloaded.Admitted = true, time.Time{}.Add(-time.Hour), true
	r := newRoster([]participant{other, changed, same, reloaded, leader})
	require.Equal(t, "z", r.Leader)
	require.Equal(t, []participant{leader, reloaded, changed, same}, r.Nodes)
	require.ErrorIs(t, r.Omitted["o"], ErrOtherTopics)
	require.Empty(t, r.warnings(same))
	require.Len(t, r.warnings(changed), 1)

	same.Host = "b"
	require.Len(t, r.warnings(same), 1, "a loopback address is unreachable from another host")
	same.Address = "http://b:8080"
	require.Empty(t, r.warnings(same))
}

func TestNewProcessCannotDisplaceAnAdmittedProcess(t *testing.T) {
	t.Parallel()
	now := time.Now()
	running := participant{ID: "p", Session: "z", Started: now, Candidate: true, Admitted: true}
	started := participant{ID: "p", Session: "a", Started: now.Add(-time.Hour), Candidate: true} // its clock is wrong
	r := newRoster([]participant{started, running})
	require.Equal(t, []participant{running}, r.Nodes)
	require.ErrorIs(t, r.Omitted["a"], ErrDuplicateID)

	started.Started, started.Admitted = now.Add(time.Hour), true // it was admitted during an outage of the other process
	require.Equal(t, []participant{running}, newRoster([]participant{started, running}).Nodes)
}

func TestRoutesWithoutPatternsAreComparedByName(t *testing.T) {
	t.Parallel()
	node := func(id string, routes ...string) participant {
		return participant{ID: id, Session: id, Candidate: true, Routes: routes}
	}
	leader, extended, empty, other := node("a", "east"), node("b", "east", "west"), node("c"), node("d", "north")
	r := newRoster([]participant{leader, extended, empty, other})
	require.Equal(t, []participant{leader, extended, empty}, r.Nodes)
	require.ErrorIs(t, r.refusal(other), ErrOtherTopics)
	require.Equal(t, []string{"east", "west"}, r.routesExcept("a"))
}
