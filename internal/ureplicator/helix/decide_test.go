package helix

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParticipantDecides(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1_795_991_644_149)
	states := map[Partition]State{{"topic", "on"}: Online, {"topic", "off"}: Offline, {"topic", "err"}: Error, {"topic", "busy"}: Offline}
	state := participantState{
		instance: "a_1", session: "5e", now: now,
		state: func(p Partition) State {
			if s := states[p]; s != "" {
				return s
			}
			return Offline
		},
		busy: func(p Partition) bool { return p.Name == "busy" },
	}
	parts := func(names ...string) []Partition {
		var list []Partition
		for _, name := range names {
			list = append(list, Partition{"topic", name})
		}
		return list
	}
	for _, tc := range []struct {
		name       string
		from, to   State
		partitions []string
		change     func(*Message)
		want       decision
	}{
		{"starts", Offline, Online, []string{"off"}, nil, decision{action: run, valid: parts("off")}},
		{"starts an unknown partition", Offline, Online, []string{"new"}, nil, decision{action: run, valid: parts("new")}},
		{"stops", Online, Offline, []string{"on"}, nil, decision{action: run, valid: parts("on")}},
		{"drops", Offline, Dropped, []string{"off"}, nil, decision{action: run, valid: parts("off")}},
		{"resets", Error, Offline, []string{"err"}, nil, decision{action: run, valid: parts("err")}},
		{"drops from error", Error, Dropped, []string{"err"}, nil, decision{action: run, valid: parts("err")}},
		{"already in the to-state", Offline, Online, []string{"on"}, nil, decision{action: discard, resendStates: true}},
		{"in a different state", Online, Offline, []string{"err"}, nil, decision{action: discard, resendStates: true}},
		{"is busy", Offline, Online, []string{"busy"}, nil, decision{action: discard}},
		{"invalid transition", Online, Dropped, []string{"on"}, nil, decision{action: run, invalid: parts("on")}},
		{"batch", Offline, Online, []string{"new", "on", "busy", "off", "new"}, nil, decision{action: run, valid: parts("new", "off")}},
		{"no operation", "", "", nil, func(m *Message) { m.Type = msgNoOp }, decision{action: discard}},
		{
			"other session", Offline, Online,
			[]string{"off"},
			func(m *Message) { m.TargetSession = "5f" },
			decision{action: stale},
		},
		{"any session", Offline, Online, []string{"off"}, func(m *Message) { m.TargetSession = "*" }, decision{action: run, valid: parts("off")}},
		{
			"other instance", Offline, Online,
			[]string{"off"},
			func(m *Message) { m.Target = "b_1" },
			decision{action: leave},
		},
		{"already read", Offline, Online, []string{"off"}, func(m *Message) { m.Status = "read" }, decision{action: leave}},
		{"expired", Offline, Online, []string{"off"}, func(m *Message) { m.Expiry = time.Second }, decision{action: discard}},
		{"not expired", Offline, Online, []string{"off"}, func(m *Message) { m.Expiry = time.Hour }, decision{action: run, valid: parts("off")}},
		{
			"cancellation", Offline, Online,
			[]string{"off"},
			func(m *Message) { m.Type = msgCancellation },
			decision{action: cancel},
		},
		{"other type", "", "", nil, func(m *Message) { m.Type = "USER_DEFINE_MSG" }, decision{action: discard}},
		{"other model", Offline, Online, []string{"off"}, func(m *Message) { m.StateModel = "Task" }, decision{action: leave}},
		{"other factory", Offline, Online, []string{"off"}, func(m *Message) { m.Factory = "x" }, decision{action: leave}},
		{"no states", "", "", []string{"off"}, nil, decision{action: discard}},
		{"no partition", Offline, Online, nil, nil, decision{action: discard}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			m := newTransition(Message{
				Source: "c", Target: "a_1", TargetSession: "5e", Resource: "topic", From: tc.from, To: tc.to, Created: now.Add(-time.Minute),
			}, tc.partitions...)
			if tc.change != nil {
				tc.change(m)
			}
			got := state.decide(m)
			require.Equal(t, got.action == run, got.reason == "", "the reason is %q", got.reason)
			got.reason = ""
			require.Equal(t, tc.want, got)
		})
	}
}
