package admin

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule required "
	oauthModule = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
)

// startSecure starts a broker that accepts all four SASL mechanisms over TLS.
func startSecure(t *testing.T, version string) *kafkatest.Cluster {
	t.Helper()
	return kafkatest.Start(t, kafkatest.Options{Version: version, Secure: true, Heap: "384m", Config: map[string]string{
		"listener.name.secure.sasl.enabled.mechanisms":      "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		"listener.name.secure.oauthbearer.sasl.jaas.config": oauthModule + `unsecuredLoginStringClaim_sub="broker";`,
	}})
}

// Against Kafka 3 and Kafka 4, every mechanism authenticates, every admin request works, and wrong credentials are
// classified as authentication errors.
func TestRealBrokers(t *testing.T) {
	testkit.Integration(t)
	for _, version := range []string{kafkatest.Kafka3, kafkatest.Kafka4} {
		t.Run(version, func(t *testing.T) { // not parallel: a starting broker uses a whole core
			if version == kafkatest.Kafka3 {
				testkit.LongOnly(t)
			}
			secure := startSecure(t, version).Secure()
			for mechanism, jaas := range map[string]string{
				"PLAIN":         plainModule + `username="` + secure.User + `" password="` + secure.Password + `";`,
				"SCRAM-SHA-256": scramModule + `username="` + secure.User + `" password="` + secure.Password + `";`,
				"SCRAM-SHA-512": scramModule + `username="` + secure.User + `" password="` + secure.Password + `";`,
				"OAUTHBEARER":   oauthModule + `unsecuredLoginStringClaim_sub="bob";`,
			} {
				cfg, err := javaprops.ToConfig("real", map[string]string{
					"security.protocol": "SASL_SSL", "sasl.mechanism": mechanism, "sasl.jaas.config": jaas,
					"ssl.truststore.type": "PEM", "ssl.truststore.location": secure.CAFile,
				})
				require.NoError(t, err)
				cfg.Bootstrap = secure.Bootstrap
				administer(t, newClient(t, cfg), "made-with-"+mechanism)
				ping, err := cfg.Probe(secure.Bootstrap[0])(t.Context())
				require.NoError(t, err)
				for range 3 {
					_, err = ping()
					require.NoError(t, err)
				}
			}
			for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
				_, err := newClient(t, cluster.Config{
					Name: "real", Bootstrap: secure.Bootstrap, TLS: cluster.TLS{CAFile: secure.CAFile, CertFile: secure.CertFile, KeyFile: secure.KeyFile},
					SASL: cluster.SASL{Mechanism: mechanism, Username: secure.User, Password: "wr0ng"},
				}).BrokerConfig(t.Context())
				require.Equal(t, errclass.Authentication, errclass.Of(err), "%v", err)
				require.NotContains(t, err.Error(), "wr0ng")
			}
			_, err := newClient(t, cluster.Config{Name: "real", Bootstrap: secure.Bootstrap, TLS: cluster.TLS{CAFile: secure.CAFile}, SASL: cluster.SASL{Mechanism: "OAUTHBEARER", Token: "a.b.c"}}).BrokerConfig(t.Context())
			require.Equal(t, errclass.Authentication, errclass.Of(err), "%v", err)
		})
	}
}

// administer exercises the topic and config methods of Client.
func administer(t *testing.T, client *Client, topic string) {
	t.Helper()
	ctx := t.Context()
	spec := TopicSpec{Name: topic, Partitions: 2, ReplicationFactor: -1, Configs: map[string]string{"compression.type": "producer", "max.message.bytes": "4242"}}
	require.NoError(t, client.CreateTopic(ctx, spec))
	require.NoError(t, client.CreateTopic(ctx, spec))
	require.NoError(t, errorOf(client.CreatePartitions(ctx, topic, 3)))
	require.NoError(t, errorOf(client.CreatePartitions(ctx, topic, 3)))
	require.NoError(t, errorOf(client.CreatePartitions(ctx, topic, 2)))
	testkit.AwaitTrue(t, func() bool {
		topics, err := partitionCounts(ctx, client)
		return err == nil && topics[topic] == 3
	})
	configs, err := client.TopicConfigs(ctx, topic)
	require.NoError(t, err)
	require.Equal(t, "4242", configs[topic]["max.message.bytes"])
	require.Equal(t, "CreateTime", configs[topic]["message.timestamp.type"])
	broker, err := client.BrokerConfig(ctx)
	require.NoError(t, err)
	for _, key := range []string{"min.insync.replicas", "message.max.bytes", "producer.id.expiration.ms", "compression.type", "log.message.timestamp.type"} {
		require.NotEmpty(t, broker[key], key)
	}

	require.Equal(t, errclass.NotFound, errclass.Of(errorOf(client.CreatePartitions(ctx, "nosuch", 2))))
	_, err = client.TopicConfigs(ctx, "nosuch")
	require.Equal(t, errclass.NotFound, errclass.Of(err), "%v", err)
	require.Equal(t, errclass.Invalid, errclass.Of(client.CreateTopic(ctx, TopicSpec{Name: "in valid", Partitions: 1, ReplicationFactor: 1})))
	require.Equal(t, errclass.Invalid, errclass.Of(client.CreateTopic(ctx, TopicSpec{Name: "wide", Partitions: 1, ReplicationFactor: 9})))
	err = client.CreateTopic(ctx, TopicSpec{Name: "odd", Partitions: 1, ReplicationFactor: 1, Configs: map[string]string{"no.such": "1"}})
	require.Equal(t, errclass.Invalid, errclass.Of(err), "%v", err)
}
