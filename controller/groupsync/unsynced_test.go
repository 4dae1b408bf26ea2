package groupsync

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestGroupThatHadMembersOnTargetIsSyncedAfterRestartWithoutSource(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.offsets["billing"] = nil // the group has members, so it is listed
	r.target.join("orders")
	for range 2 {
		r.expect(route.NoOffset, ActiveOnTarget)
	}
	require.Equal(t, 1, r.target.syncRecords)

	r.target.leave()
	delete(r.target.offsets, "billing") // Kafka removes an empty group without offsets
	r.source.err = errDown
	r.restart()
	r.expect(50, SourceUnavailable)
}

func TestCommitOnTargetIsKeptAndReportedAfterRestartWithoutSource(t *testing.T) {
	t.Parallel()
	for _, offset := range []route.Offset{30, 70} {
		r := newRig(t)
		r.expect(50, Exact)
		r.target.commit("billing", orders(0), offset)
		r.source.err = errDown
		r.restart()
		r.expect(offset, SourceUnavailable)
		require.Equal(t, offset > 50, r.billing(Request{}).Skips != 0)
	}
}

func TestMissingACLForTheSyncRecordOfAnUnsyncedGroupIsReported(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.offsets["billing"] = nil
	r.target.join("orders")
	r.target.syncRecordErr = kerr.GroupAuthorizationFailed
	for range 2 {
		r.expect(route.NoOffset, ActiveOnTarget)
		require.Contains(t, r.codes(), status.GroupSyncFailed)
	}

	r.target.syncRecordErr = nil
	r.expect(route.NoOffset, ActiveOnTarget)
	require.NotContains(t, r.codes(), status.GroupSyncFailed)
}
