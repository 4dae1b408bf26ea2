package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// stall sends a request that the old cluster does not process until the returned function is called.
func (s *switchFixture) stall(conn net.Conn, req kmsg.Request) (finish func() kmsg.Response) {
	received := make(chan struct{})
	stalled, resume := context.WithCancel(s.t.Context())
	var seen atomic.Bool
	s.clusters[0].ControlKey(req.Key(), func(kmsg.Request) (kmsg.Response, error, bool) {
		// kfake drops a control function only when it returns, so it also calls a sleeping one for later requests.
		if seen.Swap(true) {
			return nil, nil, false
		}
		s.clusters[0].DropControl()
		close(received)
		s.clusters[0].SleepControl(func() { <-stalled.Done() })
		return nil, nil, false
	})
	read := begin[kmsg.Response](s.t, conn, req)
	testkit.Receive(s.t, received)
	return func() kmsg.Response {
		resume()
		return read()
	}
}

func TestHoldClosesConnectionsThatDelayItsConfirmation(t *testing.T) {
	t.Parallel()
	for phase, req := range map[clientswitch.Phase]kmsg.Request{
		clientswitch.HoldAll:          produceOf(8, 1, 0),
		clientswitch.HoldTransactions: &kmsg.AddOffsetsToTxnRequest{TransactionalID: "tx"},
	} {
		s := newSwitch(t).start(nil, func(f *Follow) {
			f.ConfirmTimeout = time.Millisecond
			f.LateWriteWindow = time.Hour // as if clients renewed it all the time
		})
		idle := s.connect(t)
		require.Equal(t, []int16{0}, s.send(idle, 2, 0)())
		require.NotNil(t, begin[kmsg.Response](t, idle, listBrokers())())
		finish := s.stall(s.connect(t), req)

		s.hold(phase)
		testkit.AwaitTrue(t, s.confirmed)
		require.Nil(t, finish(), "a write was acknowledged after the confirmation")
		s.resume()
		require.Equal(t, []int16{0}, s.send(idle, 2, 1)())
	}
}

func TestHoldIsNotConfirmedWhileTheBrokerOfAWriteHangs(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, func(f *Follow) { f.ConfirmTimeout = 0 })
	finish := s.stall(s.connect(t), produceOf(8, 1, 0))
	s.clusters[0].ControlKey(keyAPIVersions, func(kmsg.Request) (kmsg.Response, error, bool) {
		s.clusters[0].KeepControl()
		return nil, nil, true // no response
	})

	s.hold(clientswitch.HoldAll)
	first := s.latest.Load().Number
	testkit.AwaitTrue(t, func() bool { return s.latest.Load().Number > first })
	require.False(t, s.confirmed())
	require.NotNil(t, finish())
}

func TestHoldStopsAWriteThatFollowsALongPoll(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	conn := s.connect(t)
	finish := s.stall(conn, &kmsg.FetchRequest{Version: 4})
	written := s.send(conn, 1, 0)
	require.Equal(t, []int16{0}, s.send(s.connect(t), 2, 0)())

	s.hold(clientswitch.HoldAll)
	testkit.AwaitTrue(t, s.confirmed)
	require.NotNil(t, finish())
	testkit.AwaitTrue(t, s.holdsRequest)
	require.Equal(t, 1, s.end(0))
	s.resume()
	require.Equal(t, []int16{0}, written())
}

func TestHoldListsNoMemberOfAClientWithoutTheACL(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	denied := kerr.GroupAuthorizationFailed
	for _, resp := range []kmsg.Response{
		&kmsg.HeartbeatResponse{ErrorCode: denied.Code},
		&kmsg.JoinGroupResponse{Version: 2, ErrorCode: denied.Code},
		&kmsg.ConsumerGroupHeartbeatResponse{ErrorCode: denied.Code},
	} {
		s.clusters[0].ControlKey(resp.Key(), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.clusters[0].KeepControl()
			return resp, nil, true
		})
	}
	s.hold(clientswitch.HoldGroups)

	conn := s.connect(t)
	join := &kmsg.JoinGroupRequest{Version: 2, Group: "classic", MemberID: "victim"}
	require.Equal(t, denied.Code, begin[*kmsg.JoinGroupResponse](t, conn, join)().ErrorCode)
	heartbeat := &kmsg.ConsumerGroupHeartbeatRequest{Group: "consumer", MemberID: "victim"}
	require.Equal(t, denied.Code, begin[*kmsg.ConsumerGroupHeartbeatResponse](t, conn, heartbeat)().ErrorCode)
	s.hold(clientswitch.HoldTransactions)
	require.Empty(t, s.latest.Load().Members)
}

func TestHoldReportsOmitTheLargestMembers(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	s.clusters[0].ControlKey(int16(kmsg.Heartbeat), func(kmsg.Request) (kmsg.Response, error, bool) {
		s.clusters[0].KeepControl()
		return &kmsg.HeartbeatResponse{}, nil, true
	})
	long := strings.Repeat("<", 200) // JSON needs six bytes for each
	for i := range 200 {
		conn := s.connect(t)
		for j := range 3 {
			begin[kmsg.Response](t, conn, &kmsg.HeartbeatRequest{Group: fmt.Sprint(long, i, j), MemberID: long})()
		}
	}
	begin[kmsg.Response](t, s.connect(t), &kmsg.HeartbeatRequest{Group: "billing", MemberID: "m"})()

	s.hold(clientswitch.HoldGroups)
	report := s.latest.Load()
	encoded, err := json.Marshal(report.Members)
	require.NoError(t, err)
	require.LessOrEqual(t, len(encoded), 1<<20)
	require.True(t, report.MembersOmitted)
	require.Equal(t, "billing", report.Members[len(report.Members)-1].Group)
}

func TestHoldReportsArriveWhileMembersChange(t *testing.T) {
	t.Parallel()
	s := newSwitch(t)
	s.clusters[0].ControlKey(int16(kmsg.Heartbeat), func(kmsg.Request) (kmsg.Response, error, bool) {
		s.clusters[0].KeepControl()
		return &kmsg.HeartbeatResponse{}, nil, true
	})
	s.directive.Load().Hold = &clientswitch.Hold{Plan: "p", Phase: clientswitch.HoldGroups}
	var delivered atomic.Bool
	slowLink := func(ctx context.Context, name string, r *clientswitch.Report) (*clientswitch.Directive, error) {
		if len(r.Members) > 0 && backoff.Sleep(ctx, 300*time.Millisecond) {
			delivered.Store(true)
		}
		return s.report(ctx, name, r)
	}
	follow := func(c *Config) { c.Follow.Target.Bootstrap = s.clusters[1].ListenAddrs() }
	conn := startWith(t, s.clusters[0].ListenAddrs(), 1, follow, Deps{Report: slowLink}).connect(t)
	testkit.AwaitTrue(t, func() bool {
		begin[kmsg.Response](t, conn, &kmsg.HeartbeatRequest{Group: "g", MemberID: time.Now().String()})()
		return delivered.Load()
	})
}

func TestForgedSequencesDiscardNoMoreThanABroker(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	s.write(1, 1)
	future := clientswitch.MapProducerID(7, 1)
	s.switchOver(clientswitch.Sequence{ID: future, Last: 1000},
		clientswitch.Sequence{ID: 5, Last: 1000})

	require.Equal(t, []int16{0}, s.send(s.connect(t), future, 0)())
	require.Equal(t, 2, s.end(1))
	require.Equal(t, kerr.OutOfOrderSequenceNumber.Code, s.send(s.connect(t), 5, 0, 1, 2, 3, 4, 5)()[5])
}
