package usage

import (
	"encoding/json"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
)

func connect(ledger *Ledger, host, clientID string, topics ...string) *Connection {
	conn := ledger.Open(host)
	conn.Request(clientswitch.Request{}, []byte(clientID), true)
	for _, topic := range topics {
		conn.Record(Produces(topic, route.TopicID{}))
	}
	return conn
}

func surveyOf(ledger *Ledger, open ...*Connection) (survey clientswitch.Survey) {
	entries := ledger.Closed(nil)
	for _, conn := range open {
		entry, _ := conn.Describe(nil, nil)
		entries = append(entries, entry)
	}
	ledger.Fill(&survey, entries)
	return survey
}

func liveBytes() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The test is not parallel, because it measures the heap.
func TestFloodStaysWithinTheLimitsAndDisplacesNoOtherClient(t *testing.T) {
	const limit = 8 << 20
	name := func(i int) string { return strconv.Itoa(i) + strings.Repeat("\x01", 300) }
	for kind, flood := range map[string]func(*Ledger, int) *Connection{
		"topics":  func(l *Ledger, i int) *Connection { return connect(l, "host", "flood", name(i)) },
		"clients": func(l *Ledger, i int) *Connection { return connect(l, "other", name(i), name(i)) },
		"idle":    func(l *Ledger, i int) *Connection { return connect(l, "host", name(i)) },
	} {
		empty := liveBytes()
		ledger := NewLedger(limit)
		early := connect(ledger, "other", "early", "orders")
		for i := range 20_000 {
			flood(ledger, i).Close(nil)
		}
		early.Close(nil)
		connect(ledger, "host", "late", "orders").Close(nil)
		require.Less(t, liveBytes()-empty, int64(limit), kind)

		survey := surveyOf(ledger)
		encoded, err := json.Marshal(survey.Clients)
		require.NoError(t, err)
		require.LessOrEqual(t, len(encoded), clientswitch.MaxSurveyBytes, kind)
		require.Equal(t, kind != "idle", survey.Dropped, kind)
		require.True(t, survey.Dropped || survey.DroppedIdle, kind)
		for _, id := range []string{"early", "late"} {
			require.True(t, slices.ContainsFunc(survey.Clients, func(c clientswitch.Client) bool {
				return c.ClientID == id && len(c.Produces) == 1 && !c.Incomplete
			}), "%s: %s", kind, id)
		}

		ledger.Age(clientswitch.ClientMemory)
		require.Equal(t, clientswitch.Survey{Clients: []clientswitch.Client{}}, surveyOf(ledger), kind)
		require.EqualValues(t, limit, ledger.active.free+ledger.idle.free, kind)
	}
}

func TestOpenConnectionDoesNotHideAClosedOne(t *testing.T) {
	t.Parallel()
	ledger := NewLedger(1 << 20)
	member := clientswitch.Member{Group: "a b", ID: "c d", ClientID: "default", Protocol: clientswitch.ProtocolClassic}
	connect(ledger, "host", "default", "audit", "orders").Close([]clientswitch.Member{member})
	client := surveyOf(ledger, connect(ledger, "host", "default", "orders")).Clients[0]
	require.Equal(t, []string{"audit", "orders"}, client.Produces)
	require.Equal(t, []clientswitch.Member{member}, client.Members)
	require.True(t, client.StillUses("orders"))
	require.False(t, client.StillUses("audit"))
}

func TestUserComesFromTheFirstTokenOfAnAcceptedLogin(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		mechanism, token, user string
		rejected               bool
	}{
		{mechanism: "PLAIN", token: "\x00alice\x00secret", user: "alice"},
		{mechanism: "PLAIN", token: "\x00alice\x00secret", rejected: true},
		{mechanism: "PLAIN", token: "alice\x00secret"},
		{mechanism: "SCRAM-SHA-512", token: "n,,n=a=2Cb=3D2C,r=nonce", user: "a,b=2C"},
		{mechanism: "SCRAM-SHA-256", token: "n,a=bob,n=bob,r=nonce", user: "bob"},
		{mechanism: "SCRAM-SHA-256", token: "n,,n=id,r=nonce,tokenauth=true"},
		{mechanism: "OAUTHBEARER", token: "n,,\x01auth=Bearer secret\x01\x01"},
	} {
		ledger := NewLedger(1 << 20)
		conn := ledger.Open("host")
		accept := conn.Handshake(row.mechanism)
		if !row.rejected {
			accept()
		}
		conn.Token([]byte(row.token))
		conn.Handshake("PLAIN")()
		conn.Token([]byte("\x00admin\x00guess"))
		conn.Request(clientswitch.Request{}, nil, true)
		require.Equal(t, row.user, surveyOf(ledger, conn).Clients[0].User, "%q", row.token)
	}
}
