package coordination

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLoopbackAddressIsAWarningOnlyWithSeveralHosts(t *testing.T) {
	t.Parallel()
	same := participant{ID: "s", Session: "s", Host: "a", Address: "http://127.0.0.1:8080"}
	r := newRoster([]participant{{ID: "z", Session: "z", Host: "a"}})
	require.Empty(t, r.warnings(same))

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
