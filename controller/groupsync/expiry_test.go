package groupsync

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
)

func TestReportedOffsetDoesNotExpire(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*rig){
		"synced": func(*rig) {},
		"committed again by a member": func(r *rig) {
			r.round()
			r.target.join("orders")
			r.round()
			r.target.commit("billing", orders(0), 50)
			r.target.leave()
		},
		"committed again in a drill": func(r *rig) {
			r.round()
			r.deps.Cutovers = func(context.Context) (Cutovers, error) {
				return Cutovers{Promoted: map[string]bool{"orders": true}}, nil
			}
			r.round()
			r.target.commit("billing", orders(0), 50)
			r.deps.Cutovers = nil
		},
		"after a failed commit": func(r *rig) {
			r.target.commit("billing", orders(0), 50)
			r.target.commitErr = errDown
			r.round()
			r.target.commitErr = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			prepare(r)
			r.expect(50, Exact)
			r.target.expire()
			require.EqualValues(t, 50, r.target.offset("billing"))
		})
	}
}

func TestOwnOffsetFromBeforeACutoverIsRenewedOnceAndUnchanged(t *testing.T) {
	t.Parallel()
	forward := newRig(t)
	own := groups.Committed{Offset: 150, Metadata: "state"}
	forward.source.offsets["billing"][orders(0)] = own
	forward.expect(50, Exact)

	back := reverseOf(t, forward)
	back.expect(150, Exact)
	back.expect(150, Exact)
	back.target.expire()
	require.Equal(t, groups.Offsets{orders(0): own}, back.target.offsets["billing"])
	require.Equal(t, 1, back.target.commits)
}
