package kvstore_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

// owningStore closes its log, so that a reopened store reads the topic from the start.
type owningStore struct {
	*kvstore.Store

	log *statelog.Log
}

// Close implements offsets.Store.
func (s owningStore) Close() error {
	return s.log.Close()
}

func TestConformanceInADirectory(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T) storetest.Open {
		t.Helper()
		dir := t.TempDir()
		return func() offsets.Store {
			s, err := storetest.OpenDir(dir)
			require.NoError(t, err)
			return s
		}
	})
}

// fullDisk is a kv.Store whose file cannot be written.
type fullDisk struct{ kv.Store }

func (fullDisk) String() string { return "directory state" }

func (fullDisk) Update(context.Context, []string, kv.Change) error { return kv.ErrWriteFailed }

// The data path stops after an offsets.StorageError, and would retry offsets.ErrUnavailable forever.
func TestFullDiskIsAStorageError(t *testing.T) {
	t.Parallel()
	err := kvstore.New(fullDisk{}, "default").Begin(t.Context(), nil, storetest.Checkpoint("orders", 0, 1))
	require.ErrorAs(t, err, new(*offsets.StorageError))
	require.NotErrorIs(t, err, offsets.ErrUnavailable)
}

// All cases run as different routes in one topic, which the log cleaner compacts as early as it can.
func TestConformanceInKafka(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	cfg := statelog.DefaultConfig()
	cfg.Cluster = cluster.Config{Name: "state", Bootstrap: kafkatest.Shared(t, kafkatest.Kafka4).Bootstrap()}
	cfg.Topic = kafkatest.Name(t, "state")
	cfg.TopicConfigs = map[string]string{"segment.ms": "500", "delete.retention.ms": "0", "min.cleanable.dirty.ratio": "0", "min.compaction.lag.ms": "3000"}
	var routes atomic.Int32
	storetest.Run(t, func(t *testing.T) storetest.Open {
		t.Helper()
		name := "route-" + strconv.Itoa(int(routes.Add(1)))
		return func() offsets.Store {
			log, err := statelog.Open(t.Context(), cfg, hclog.NewNullLogger())
			require.NoError(t, err)
			return owningStore{kvstore.New(log, name), log}
		}
	})
}
