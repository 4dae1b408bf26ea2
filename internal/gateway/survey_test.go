package gateway

import (
	"crypto/rand"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func (s *switchFixture) newSurvey() *clientswitch.Survey {
	id := rand.Text()
	s.change(func(d *clientswitch.Directive) { d.SurveyID = id })
	testkit.AwaitTrue(s.t, func() bool { return s.survey.Load() != nil && s.survey.Load().ID == id })
	return s.survey.Load()
}

// dropConnections makes a cluster unavailable. If the cluster were closed, a parallel test could get its port.
func (s *switchFixture) dropConnections(cluster int) {
	s.clusters[cluster].Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		s.clusters[cluster].KeepControl()
		return nil, net.ErrClosed, true
	})
}

func TestSurveyListsOnlyWhatTheBrokerHasAllowed(t *testing.T) {
	t.Parallel()
	s := newSwitch(t, kfake.EnableSASL(), kfake.EnableACLs(), kfake.SeedTopics(1, "unacknowledged"),
		kfake.Superuser("PLAIN", "admin", "secret"), kfake.User("PLAIN", "mallory", "secret")).start(nil, nil)
	for _, user := range []string{"admin", "mallory"} {
		conn := s.connect(t)
		requests := []kmsg.Request{
			&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"},
			&kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("\x00" + user + "\x00secret")},
			&kmsg.InitProducerIDRequest{TransactionalID: new("tx"), TransactionTimeoutMillis: 1000},
		}
		for _, topic := range []string{"t", "absent"} {
			write := produceOf(8, -1, 0)
			write.Topics[0].Topic = topic
			requests = append(requests, write,
				&kmsg.FetchRequest{Version: 4, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{
					{Topic: topic, Partitions: make([]kmsg.FetchRequestTopicPartition, 1)},
				}},
				&kmsg.OffsetCommitRequest{Version: 2, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
					{Topic: topic, Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
				}})
		}
		for _, req := range requests {
			require.NotNil(t, begin[kmsg.Response](t, conn, req)())
		}
		write := produceOf(8, -1, 0)
		write.Acks = 0
		write.Topics[0].Topic = "unacknowledged"
		begin[kmsg.Response](t, conn, write)
		begin[kmsg.Response](t, conn, listBrokers())()
	}

	survey := s.newSurvey()
	require.Len(t, survey.Clients, 2)
	allowed := survey.Clients[0]
	require.Equal(t, "admin", allowed.User)
	require.Equal(t, [][]string{{"t", "unacknowledged"}, {"t"}, {"g"}, {"tx"}},
		[][]string{allowed.Produces, allowed.Consumes, allowed.Commits, allowed.TransactionalIDs})
	require.True(t, allowed.NoAcks)
	require.True(t, survey.Clients[1].Idle() && !survey.Clients[1].NoAcks, "%+v", survey.Clients[1])
}

func TestSurveyDescribesTheStandbyWithOneFailedHandshake(t *testing.T) {
	t.Parallel()
	s := newSwitch(t, kfake.EnableSASL()).start(nil, nil)
	testkit.AwaitTrue(t, func() bool { return s.newSurvey().Standby.Listener != nil })
	var failures atomic.Int32
	s.clusters[1].Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		if login, ok := req.(*kmsg.SASLHandshakeRequest); ok && login.Mechanism != "PLAIN" || req.Key() == keyMetadata {
			failures.Add(1)
		}
		return nil, nil, false
	})
	listener := s.newSurvey().Standby.Listener
	require.True(t, listener.SASL)
	require.Contains(t, listener.Mechanisms, "SCRAM-SHA-256")
	require.Positive(t, listener.Versions[keyFetch][1])
	require.Zero(t, failures.Load())
}

func TestClientsDoNotExpireDuringAnOutage(t *testing.T) {
	t.Parallel()
	for _, down := range []bool{false, true} {
		s := newSwitch(t).start(nil, nil)
		conn := s.connect(t)
		s.send(conn, 7, 0)()
		require.NoError(t, conn.Close())
		testkit.AwaitTrue(t, func() bool { return s.newSurvey().Clients[0].Connections == 0 })
		if down {
			s.dropConnections(0)
		}
		testkit.AwaitTrue(t, func() bool {
			s.follower.expireClients(t.Context(), 2*clientswitch.ClientMemory)
			survey := s.newSurvey()
			return survey.Outage == down && (len(survey.Clients) == 1) == down
		})
	}
}

func TestSoftwareIsKnownFromARejectedAPIVersionsRequest(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	for _, version := range []int16{4, 5} {
		conn := s.connect(t)
		begin[kmsg.Response](t, conn, &kmsg.ApiVersionsRequest{Version: version, ClientSoftwareName: "kgo", ClientSoftwareVersion: "1"})()
		s.send(conn, -1, 0)()
	}
	clients := s.newSurvey().Clients
	require.Len(t, clients, 1)
	require.Equal(t, "kgo 1", clients[0].Software)
}
