package ureplicator

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The controller has no mapping file, so only the worker knows the names of the target topics.
func TestRouteWithTheOptionsOfUReplicatorIsHealthyAndNotAssessed(t *testing.T) {
	t.Parallel()
	kafka := kafkatest.Shared(t, kafkatest.Kafka3)
	zookeeper := newChroot(t)
	topic := kafkatest.Name(t, "orders")
	kafka.CreateTopic(t, topic, 2, nil)
	kafka.Load(t, topic, 0, 10)
	brokers := kafka.ZooKeeper().Addr()
	controller := launch(t, zookeeper, "mirrors", "c1", "-srcKafkaZkPath", brokers, "-destKafkaZkPath", brokers)
	controller.await("/api/v1/status", http.StatusOK, `"leader":"c1"`)

	f := newFiles(t)
	f.write("helix.properties", "zkServer="+zookeeper+"\ninstanceId=w_1\nhelixClusterName=mirrors\n")
	f.write("consumer.properties", fmt.Sprintf("bootstrap.servers=%s\nzookeeper.connect=%s\ngroup.id=mirror-group\n"+
		"auto.offset.reset=earliest\n", kafka.Bootstrap()[0], zookeeper))
	f.write("producer.properties", "bootstrap.servers="+kafka.Bootstrap()[0]+"\nacks=all\n")
	mapping := f.write("mapping.properties", topic+" "+topic+".copy\n")
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)

	var log testkit.Buffer
	testkit.KeepLog(t, "worker", log.String)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan int, 1)
	args := f.args("-topic_mappings", mapping, "-worker_port", strconv.Itoa(ports[0]))
	go func() { done <- RunWorker(ctx, args, io.Discard, &log) }() // the cleanup waits for this goroutine
	t.Cleanup(func() {
		cancel()
		<-done
	})

	controller.await("/api/v1/status", http.StatusOK, `"workers":1`)
	controller.requireStatus(http.StatusOK, http.MethodPost, "/topics", fmt.Sprintf(`{"topic":%q,"numPartitions":2}`, topic))
	controller.await("/api/v1/status", http.StatusOK, `"healthy":true,"caught_up":true,"failover":"not assessed"`)
	controller.await("/api/v1/status", http.StatusOK, `"code":"copy_only"`)
	controller.await("/metrics", http.StatusOK, `causeway_route_failover_ready{route="default"} NaN`)
}
