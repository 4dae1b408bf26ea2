package zkconn

import (
	"context"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestParseBroker(t *testing.T) {
	for _, row := range []struct{ name, data, want string }{
		{"classic", `{"version":4,"host":"a","port":9092,"endpoints":["PLAINTEXT://a:9092"]}`, "a:9092"},
		{"no endpoints", `{"version":1,"host":"a","port":9092}`, "a:9092"},
		{"named listener", `{"endpoints":["TLS://a:9093","IN://b:9092"],"listener_security_protocol_map":{"TLS":"SSL","IN":"PLAINTEXT"},"host":null,"port":-1}`, "b:9092"},
		{"ipv6", `{"endpoints":["PLAINTEXT://[::1]:9092"]}`, "[::1]:9092"},
		{"encrypted only", `{"endpoints":["SSL://a:9093"],"host":null,"port":-1}`, ""},
		{"truncated", `{"host":"a","po`, ""},
		{"empty", ``, ""},
	} {
		t.Run(row.name, func(t *testing.T) { require.Equal(t, row.want, parseBroker([]byte(row.data))) })
	}
}

func TestBrokersOfAClusterBelowAChroot(t *testing.T) {
	z := kafkatest.SharedZooKeeper(t)
	conn, _, err := zk.Connect([]string{z.Addr()}, time.Minute, zk.WithLogger(hclog.NewNullLogger().StandardLogger(nil)))
	require.NoError(t, err)
	defer conn.Close()
	for _, path := range []string{"/kafka", "/kafka/brokers", "/kafka/brokers/ids"} {
		testkit.AwaitTrue(t, func() bool { // a server that has just started rejects the first requests
			_, err = conn.Create(path, nil, 0, zk.WorldACL(zk.PermAll))
			return err == nil
		})
	}
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	_, err = BrokerLookup{z.Addr() + "/kafka", Security{}}.Brokers(ctx)
	require.ErrorIs(t, err, ErrNoBrokers)
	for id, data := range map[string]string{"1": `{"host":"b","port":9092}`, "2": `{"host":"a","port":9092}`, "3": `{`} {
		_, err = conn.Create("/kafka/brokers/ids/"+id, []byte(data), 0, zk.WorldACL(zk.PermAll))
		require.NoError(t, err)
	}
	brokers, err := BrokerLookup{z.Addr() + "/kafka/", Security{}}.Brokers(ctx)
	require.NoError(t, err)
	require.Equal(t, []string{"a:9092", "b:9092"}, brokers)

	reader := Security{Digest: NewDigest("reader", "s3cret")}
	_, err = conn.SetACL("/kafka/brokers/ids", reader.ACL(), -1)
	require.NoError(t, err)
	_, err = BrokerLookup{z.Addr() + "/kafka", Security{AuthKey: "source.auth"}}.Brokers(ctx)
	require.ErrorIs(t, err, ErrDenied)
	require.ErrorContains(t, err, "source.auth")
	brokers, err = BrokerLookup{z.Addr() + "/kafka", reader}.Brokers(ctx)
	require.NoError(t, err)
	require.Len(t, brokers, 2)
}

func TestUnreachableZooKeeperRespectsContextDeadline(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	_, err := BrokerLookup{"127.0.0.1:1", Security{}}.Brokers(ctx)
	require.ErrorIs(t, err, context.DeadlineExceeded)
}
