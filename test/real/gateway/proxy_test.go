package gateway_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/proxytest"
	st "github.com/causeway-mirror/causeway/test/kit/switchtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestRunningClientsMoveThroughProxies switches clients between clusters whose broker names only their proxies resolve.
func TestRunningClientsMoveThroughProxies(t *testing.T) {
	testkit.Alone(t)
	testkit.LongOnly(t)
	source := clusterOptions(1)
	source.SecureHost = "kafka-a.invalid"
	target := clusterOptions(1)
	target.SecureHost = "kafka-b.invalid"
	s := openSite(t, source, target)
	s.active.CreateTopic(t, eventsTopic, partitions, nil)
	s.active.CreateTopic(t, paymentsTopic, partitions, nil)
	sourceProxy := proxytest.StartMicroSocks(t, s.active.Secure().Bootstrap[0])
	targetProxy := proxytest.StartTinyproxy(t, s.standby.Secure().Bootstrap[0])

	require.NoError(t, s.StartMirror(t.Context(),
		"--source", s.active.Secure().Bootstrap[0], "--source-config", s.loginFile(s.active), "--source-proxy", sourceProxy.URL,
		"--target", s.standby.Secure().Bootstrap[0], "--target-config", s.loginFile(s.standby), "--target-proxy", targetProxy.URL,
		"--topics", eventsTopic+","+paymentsTopic, "--groups", ".*"))
	bootstrap, caFile := s.startSecureGateway("--upstream-proxy", sourceProxy.URL, "--target-upstream-proxy", targetProxy.URL)

	s.begin("start")
	for _, kind := range []string{st.Cooperative, st.Idempotent, st.Transactional} {
		c := s.newClient(st.Franz, kind, "")
		c.Bootstrap = bootstrap
		c.CAFile = caFile
		c.User = s.active.Secure().User
		c.Password = s.active.Secure().Password
		s.start(c)
		s.awaitStableGroups()
	}
	s.awaitProgress()

	for range 2 {
		s.awaitReady()
		s.promote(actSwitch)
	}
	s.judge()

	s.awaitReady()
	s.begin(actFailover)
	s.stopSource((*kafkatest.Broker).Kill)
	var report cutover.Plan
	require.NoError(t, s.command(&report, "failover", "--yes"))
	s.finish(&report)
}

// loginFile returns the path of a properties file for the SASL_SSL listener of a cluster.
func (s *site) loginFile(c *cluster) string {
	secure := c.Secure()
	const login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;"
	file := filepath.Join(s.t.TempDir(), "client.properties")
	require.NoError(s.t, os.WriteFile(file, kafkad.Render(map[string]string{
		"security.protocol":       "SASL_SSL",
		"sasl.mechanism":          "PLAIN",
		"sasl.jaas.config":        fmt.Sprintf(login, secure.User, secure.Password),
		"ssl.truststore.type":     "PEM",
		"ssl.truststore.location": secure.CAFile,
	}), 0o600))
	return file
}
