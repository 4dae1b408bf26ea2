package convert_test

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/state/convert"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The values in these tests cover the states that the archives of test/real/upgrade lack.

func TestMain(m *testing.M) { testkit.Main(m) }

const (
	forward = "default"
	reverse = "default.reverse"
)

// stored is a state directory.
type stored struct {
	kv.Store

	t   *testing.T
	dir string
}

func newStored(t *testing.T) stored {
	t.Helper()
	dir := t.TempDir()
	store, err := bolt.Open(dir)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	return stored{Store: store, t: t, dir: dir}
}

func (s stored) set(key, value string) {
	s.t.Helper()
	require.NoError(s.t, s.Update(s.t.Context(), []string{key}, func(string, []byte) ([]byte, error) { return []byte(value), nil }))
}

func (s stored) all() map[string]string {
	s.t.Helper()
	keys, err := s.Keys(s.t.Context(), "")
	require.NoError(s.t, err)
	entries, err := s.Get(s.t.Context(), keys...)
	require.NoError(s.t, err)
	values := map[string]string{}
	for key, entry := range entries {
		values[key] = string(entry.Value)
	}
	return values
}

func (s stored) table(direction, name string) offsets.Table[json.RawMessage] {
	return offsets.Table[json.RawMessage]{Store: kvstore.New(s, direction), Name: name}
}

func (s stored) setRows(direction, table string, rows map[string]string) {
	s.t.Helper()
	replace := func(key string, _ json.RawMessage, _ bool) (json.RawMessage, bool) { return []byte(rows[key]), true }
	require.NoError(s.t, s.table(direction, table).Update(s.t.Context(), slices.Collect(maps.Keys(rows)), replace))
}

func (s stored) row(direction, table, key string) string {
	s.t.Helper()
	rows, err := s.table(direction, table).Load(s.t.Context())
	require.NoError(s.t, err)
	return string(rows[key])
}

// setCheckpoint stores the checkpoint of partition 0, with some more fields.
func (s stored) setCheckpoint(direction, topic, fields string) {
	s.set("offsets/"+direction+"/checkpoints/"+topic+"/0", `{"v":1,"topic":"`+topic+`","partition":0,"source_offset":9,`+
		`"target_offset":7,"sequence":7,"producer_id":9007199254740993,"producer_epoch":0,"source_topic_id":"",`+
		`"target_topic_id":"","leader_epoch":3,"writer":"w","opened":true,"clean":true,"acked_at":"2026-01-02T03:04:05Z",`+fields+`}`)
}

func (s stored) open() {
	s.t.Helper()
	require.NoError(s.t, openPlace(s.t.Context(), convert.InStore(s)))
}

func openPlace(ctx context.Context, place convert.Place) error {
	return place.Open(ctx, hclog.NewNullLogger())
}

// records reads the records of the topics as a leader does.
func (s stored) records(direction string) map[string]topicstate.Record {
	s.t.Helper()
	store := topicstate.NewStore(kvstore.New(s, direction), func() bool { return false })
	require.NoError(s.t, store.Load(s.t.Context()))
	return store.Table().Records
}

// promotion returns a row of the table cutovers, with some more fields.
func promotion(fields string) string {
	return `{"promoted":{"target":"orders","kind":"promote","plan":"p1","at":"2026-01-02T03:04:05Z","source_topic_id":"",` +
		`"target_topic_id":"","recorded":true,"extra_starts":{"1":5},"partitions":[{"s":9,"t":7,"e":9,"r":9,"l":3,"p":0}]` + fields + `}}`
}

const returned = `{"returned":{"starts":{"0":7},"at":"2026-01-02T03:04:05Z"}}`

// inFormat1 returns state with each kind of value that the conversion changes.
func inFormat1(t *testing.T) stored {
	t.Helper()
	s := newStored(t)
	s.setCheckpoint(forward, "orders", `"fingerprint":"+read_uncommitted"`)
	s.setCheckpoint(reverse, "orders", `"fingerprint":"","producer_start":{"offset":7,"leader_epoch":2}`)
	s.setRows(forward, "cutovers", map[string]string{
		"promoted/orders": promotion(`,"failback":"p1"`), "unrelated/theirs": `{"set":true}`, "route": `{"patterns":"opposite"}`,
	})
	s.setRows(reverse, "cutovers", map[string]string{"returned/orders": returned})
	s.setRows(forward, "writer", map[string]string{"id": `"ID"`})
	s.setRows(reverse, "schemas", map[string]string{"registry": `{"role":"standby","highest_source_id":1000004}`})
	s.setRows(reverse, "target-topics", map[string]string{"orders": `{"sources":{"orders":""},"writers":{"g":"other"}}`})
	s.set("catalog", `{"v":1,"routes":[{"name":"default","direction":"reverse","source":"b","target":"a","share":"all"}]}`)
	return s
}
