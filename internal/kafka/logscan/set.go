package logscan

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Set is a snapshot of many partitions of one cluster. Its logs share their connections, and each scan starts with a
// small fetch. It is safe for concurrent use.
type Set struct {
	client   *wire.Client
	err      error // of the Metadata request
	metadata *wire.Metadata
	leaders  map[route.Partition]int32
	offsets  map[route.Partition]wire.LogOffsets

	mu   sync.Mutex
	idle map[int32][]*wire.Conn // by broker; guarded by mu
}

// OpenAll is like Open for many partitions, with four requests for each broker. Errors are returned by Set.Log. The
// caller must close the set.
func OpenAll(ctx context.Context, client *wire.Client, parts []route.Partition) *Set {
	s := &Set{client: client, idle: map[int32][]*wire.Conn{}}
	if s.leaders, s.metadata, s.err = client.FindLeaders(ctx, parts); s.err == nil {
		s.offsets = client.LogOffsets(ctx, s.leaders)
	}
	return s
}

// Log returns the log of a partition, as Open does.
func (s *Set) Log(partition route.Partition, committed bool) (Log, error) {
	if s.err != nil {
		return Log{}, s.err
	}
	listed, found := s.offsets[partition]
	if !found {
		_, err := s.metadata.Leader(partition)
		return Log{}, cmp.Or[error](err, kerr.LeaderNotAvailable)
	} else if listed.Err != nil {
		return Log{}, fmt.Errorf("%s: cannot list the log offsets: %w", partition, listed.Err)
	}

	l := Log{
		client:    s.client,
		set:       s,
		partition: partition,
		broker:    s.leaders[partition],
		committed: committed,
		Start:     listed.Start,
		End:       listed.End,
		TopicID:   s.metadata.Topics[partition.Topic].ID,
	}
	if committed {
		l.End = listed.LastStable
	}
	return l, nil
}

// Close closes the connections. No scan may be running.
func (s *Set) Close() {
	for _, conn := range slices.Concat(slices.Collect(maps.Values(s.idle))...) {
		conn.Close()
	}
}

// take returns an idle connection to a broker, or nil. The set may be nil.
func (s *Set) take(broker int32) (conn *wire.Conn) {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if idle := s.idle[broker]; len(idle) > 0 {
		conn = idle[len(idle)-1]
		s.idle[broker] = idle[:len(idle)-1]
	}
	return conn
}

// release keeps a connection for the next scan, or closes it. The set may be nil.
func (s *Set) release(broker int32, conn *wire.Conn) {
	if s == nil || conn.Err() != nil {
		conn.Close()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle[broker] = append(s.idle[broker], conn)
}
