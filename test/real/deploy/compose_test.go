package deploy_test

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// service is a service in docker-compose.yaml.
type service struct {
	Command, Volumes, Ports []string
	Hostname, Build         string
	Environment             map[string]string
}

func compose(t *testing.T) map[string]service {
	t.Helper()
	var file struct{ Services map[string]service }
	require.NoError(t, yaml.Unmarshal([]byte(read(t, "docker-compose.yaml")), &file))
	return file.Services
}

// file returns the content of the file that the service mounts at a path.
func (s service) file(t *testing.T, at string) string {
	t.Helper()
	i := slices.IndexFunc(s.Volumes, func(volume string) bool { return strings.Split(volume, ":")[1] == at })
	require.GreaterOrEqual(t, i, 0, "%s is not mounted", at)
	return read(t, strings.Split(s.Volumes[i], ":")[0])
}

func TestComposeServicesReferToEachOther(t *testing.T) {
	t.Parallel()
	services := compose(t)
	for name, s := range services {
		for _, volume := range s.Volumes {
			if strings.HasPrefix(volume, "./") {
				require.FileExists(t, inRoot(strings.Split(volume, ":")[0]), name)
			}
		}
		for _, port := range s.Ports {
			require.True(t, strings.HasPrefix(port, "127.0.0.1:"), "%s: Prometheus and Grafana have no login", name)
		}
		if s.Build != "" {
			require.Equal(t, name, s.Hostname, "a process advertises its host name")
			require.Contains(t, services["prometheus"].file(t, "/etc/prometheus/prometheus.yml"), name+":8080")
		}
	}
	require.NotEqual(t, services["source"].Environment["CLUSTER_ID"], services["target"].Environment["CLUSTER_ID"])
	grafana := services["grafana"]
	home := grafana.Environment["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"]
	require.Contains(t, grafana.file(t, home), "causeway_route_recovery_point_seconds")
	require.Contains(t, grafana.file(t, "/etc/grafana/provisioning/dashboards/causeway.yaml"), "path: "+path.Dir(home))
	require.Contains(t, grafana.file(t, "/etc/grafana/provisioning/datasources/causeway.yaml"), "http://prometheus:9090")
}

// composeToken runs the service token with dir as its volume, and returns what it prints.
func composeToken(t *testing.T, dir string) string {
	t.Helper()
	line := compose(t)["token"].Command
	line[len(line)-1] = strings.ReplaceAll(line[len(line)-1], "/secrets", dir)
	return strings.TrimSpace(harness.Run(t, line...).OK(t))
}

func TestComposeGeneratesItsTokenOnce(t *testing.T) {
	t.Parallel()
	volume := t.TempDir()
	token := composeToken(t, volume)
	require.Regexp(t, `^\S{32,}$`, token)
	require.Equal(t, token, composeToken(t, volume))
	require.NotEqual(t, token, composeToken(t, t.TempDir()))
}

// The test runs the command lines of the clients and of the mirrors, and then the commands in docs/guides/deploy.md.
func TestComposeMirrorsItsTraffic(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	l, services := newLab(t, "composed"), compose(t)
	local := strings.NewReplacer("orders", l.topic, "billing", l.topic, "source:9092", l.source.Bootstrap()[0])
	mirrors := map[string]host{}
	secrets := t.TempDir()
	composeToken(t, secrets)
	token := filepath.Join(secrets, "token")
	for _, name := range []string{"mirror-1", "mirror-2"} {
		s := services[name]
		tokenPath := s.Environment["CAUSEWAY_TOKEN_FILE"]
		h := l.localHost(t, local.Replace(s.file(t, "/etc/causeway/causeway.yaml"))+"coordination: {name: "+l.topic+"}\n", tokenPath, token)
		h.environ["CAUSEWAY_TOKEN_FILE"] = token
		h.startPod(t, name, slices.Concat(dockerfile(t)["ENTRYPOINT"][0], s.Command))
		mirrors[name] = h
	}
	for _, name := range []string{"producer", "consumer"} {
		runKafkaTool(t, strings.Fields(local.Replace(strings.Join(services[name].Command, " "))+" --max-messages 20"))
	}
	l.written += 20
	l.requireMirrored(t)
	for _, h := range mirrors {
		h.api.AwaitReady()
	}
	commands := regexp.MustCompile(`docker compose exec (\S+) (.*)`).FindAllStringSubmatch(read(t, "docs/guides/deploy.md"), -1)
	require.NotEmpty(t, commands)
	for _, m := range commands {
		mirrors[m[1]].run(t, strings.Fields(installed+local.Replace(m[2]))).OK(t)
	}
	for _, h := range mirrors { // the leader and the other process accept a change
		h.run(t, []string{installed + "causeway", "topics", "pause", l.topic}).OK(t)
	}
}

// runKafkaTool runs the Java class for which a script of the Kafka image stands.
func runKafkaTool(t *testing.T, line []string) {
	t.Helper()
	classes := map[string]string{
		"/opt/kafka/bin/kafka-verifiable-producer.sh": "org.apache.kafka.tools.VerifiableProducer",
		"/opt/kafka/bin/kafka-console-consumer.sh":    "org.apache.kafka.tools.consumer.ConsoleConsumer",
	}
	libs, err := kafkatest.Libs(kafkatest.Kafka3)
	require.NoError(t, err)
	java, err := kafkatest.JDK("java")
	require.NoError(t, err)
	jvm := []string{java, "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(libs, "*"), classes[line[0]]}
	harness.Run(t, append(jvm, line[1:]...)...).OK(t)
}
