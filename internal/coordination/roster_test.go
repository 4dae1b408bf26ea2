package coordination

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRosterAllowsARollingChangeOfTopicsButNoOtherDeployment(t *testing.T) {
	t.Parallel()
	node := func(id string, topics ...string) participant {
		return participant{ID: id, Session: id, Host: "a", Address: "http://127.0.0.1:8080", Candidate: true, Topics: topics}
	}
	leader, same, changed, other, reloaded := node("z", "orders"), node("s", "orders"), node("c", "orders", "users"), node("o", "users"), node("r", "users")
	leader.Leading, reloaded.Known = true, true
	r := newRoster([]participant{other, changed, same, reloaded, leader})
	require.Equal(t, roster{Leader: "z", Nodes: []participant{leader, reloaded, changed, same}}, r)
	require.ErrorIs(t, r.refusal(other), ErrOtherTopics)
	require.Empty(t, r.warnings(same))
	require.Len(t, r.warnings(changed), 1)

	same.Host = "b"
	require.Len(t, r.warnings(same), 1, "a loopback address is unreachable from another host")
	same.Address = "http://b:8080"
	require.Empty(t, r.warnings(same))
}

func TestNewProcessCannotEvictAProcessWhoseSessionHasExpired(t *testing.T) {
	t.Parallel()
	n := &Node{cfg: NodeConfig{ID: "z", Candidate: true}, session: "z"}
	n.status = &status{roster: &roster{Leader: "z", Nodes: []participant{{Session: "z"}}}, expired: true}
	n.SetTopics([]string{"orders"})
	n.SetRoutes(nil)
	running, started := n.participant(), participant{ID: "a", Session: "a", Candidate: true, Topics: []string{"users"}}
	require.Equal(t, roster{Leader: "z", Nodes: []participant{running}}, newRoster([]participant{started, running}))

	started.Admitted, started.Leading = true, true // the new process was elected during the outage
	require.Equal(t, []participant{started, running}, newRoster([]participant{started, running}).Nodes)
	started.ID = running.ID
	require.Equal(t, []participant{started}, newRoster([]participant{started, running}).Nodes)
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
