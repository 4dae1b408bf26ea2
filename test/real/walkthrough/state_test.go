package walkthrough_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// documentedServer is the section `server` in docs/guides/zookeeper.md. Only TestClusterGuide needs its token.
const documentedServer = `server: {listen: ":8080", auth: {token_file: /etc/causeway/token}}`

// TestMigrateState follows "Move the state" in docs/guides/zookeeper.md. A partition without its checkpoint would halt and
// not catch up.
func TestMigrateState(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	source, target := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	topic, manual := kafkatest.Name(t, "orders"), kafkatest.Name(t, "manual")
	s := newSite(t, "guides/zookeeper.md", "kafka-a:9092", source.Bootstrap()[0], "kafka-b:9092", target.Bootstrap()[0], "orders", topic,
		"billing", kafkatest.Name(t, "billing"), "dr-mirror", kafkatest.Name(t, "mirror"), "zk1:2181", kafkatest.SharedZooKeeper(t).Addr())
	s.Replace(documentedServer, fmt.Sprintf("server: {listen: %q}", s.address))
	source.CreateTopic(t, topic, 2, nil)
	source.CreateTopic(t, manual, 1, nil)
	load := func(first int) {
		for _, name := range []string{topic, manual} {
			source.Load(t, name, first, 100)
		}
	}
	migrate := s.Block("move-state")
	requireRefusal := func(reason string) {
		t.Helper()
		result := s.Try(migrate[0].Line)
		require.Error(t, result.Err())
		require.Contains(t, result.Stdout+result.Stderr, reason)
	}

	load(0)
	controller := s.start("controller", command("causeway-controller --config causeway.yaml"))
	worker := s.start("worker", command("causeway-worker --config causeway.yaml --listen 127.0.0.1:0"))
	s.api.Await(http.MethodPost, "/api/v1/topics", `{"topic":"`+manual+`"}`)
	s.api.AwaitCaughtUp(topic)
	s.api.AwaitCaughtUp(manual)
	requireRefusal("is the leader")
	s.api.Await(http.MethodPost, "/api/v1/topics/"+manual+"/pause", "")
	controller.Stop()
	requireRefusal("is live")
	worker.Stop()

	load(100)
	s.Run(migrate...)
	s.Run(migrate...) // the command can be repeated
	startMirror := s.Block("move-start")[0]
	mirror := s.start("mirror", startMirror)
	s.api.AwaitCaughtUp(topic)
	require.EqualValues(t, 100, target.RecordCount(t, manual), "the topic is no longer paused")
	requireRefusal("is the leader")
	s.api.Await(http.MethodPost, "/api/v1/topics/"+manual+"/resume", "")
	s.api.AwaitCaughtUp(manual)
	s.Run(command("causeway verify --config kafka.yaml"))
	requireSectionRun(t, s.Document, "move-")
	mirror.Stop()
	requireRefusal("different state")

	// Move the state to a directory, and back to a new state topic. The rest of the test needs the checkpoints.
	backup := strings.ReplaceAll(s.Files["kafka.yaml"], "backend: kafka", "backend: local") + "   offsets: {dir: backup}\n" // indented as in the document
	s.WriteFile("backup.yaml", backup)
	s.Run(command("causeway state migrate --from kafka.yaml --to backup.yaml"))
	target.DeleteTopic(t, selection.StatePrefix+s.Localize("dr-mirror"))
	s.Run(command("causeway state migrate --from backup.yaml --to kafka.yaml"))
	load(200)
	mirror = s.start("restored", startMirror)
	for _, name := range []string{topic, manual} {
		s.api.AwaitCaughtUp(name)
	}
	mirror.Stop()

	// Move back to ZooKeeper.
	load(300)
	back := strings.ReplaceAll(s.Files["causeway.yaml"], "dr-mirror", "dr-mirror-back")
	s.WriteFile("back.yaml", back)
	s.Run(command("causeway state migrate --from kafka.yaml --to back.yaml"))
	s.start("controller2", command("causeway-controller --config back.yaml"))
	s.start("worker2", command("causeway-worker --config back.yaml --listen 127.0.0.1:0"))
	for _, name := range []string{topic, manual} {
		s.api.AwaitCaughtUp(name)
		source.RequireCopy(t, target, name, name, 1)
	}
}
