package offsets

import (
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
)

func example() Checkpoint {
	return Checkpoint{
		Partition: route.Partition{Topic: "orders", Partition: 3}, SourceOffset: 1200, TargetOffset: 1190, Sequence: 1180, ProducerID: 4001,
		ProducerEpoch: 2, SourceTopicID: route.TopicID{1}, TargetTopicID: route.TopicID{2}, LeaderEpoch: 7, Fingerprint: "1:ab", Writer: "w1",
		Opened: true, Clean: true, AckedAt: time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC),
	}
}

// This is the stored format in files and in ZooKeeper. It must not change.
const exampleText = `{"v":1,"topic":"orders","partition":3,"source_offset":1200,"target_offset":1190,"sequence":1180,"producer_id":4001,` +
	`"producer_epoch":2,"source_topic_id":"AQAAAAAAAAAAAAAAAAAAAA","target_topic_id":"AgAAAAAAAAAAAAAAAAAAAA","leader_epoch":7,` +
	`"fingerprint":"1:ab","writer":"w1","opened":true,"clean":true,"acked_at":"2026-01-02T03:04:05.000000006Z"}`

func TestCheckpointJSON(t *testing.T) {
	t.Parallel()
	text, err := json.Marshal(example())
	require.NoError(t, err)
	require.JSONEq(t, exampleText, string(text))
	var got Checkpoint
	require.NoError(t, json.Unmarshal(text, &got))
	require.True(t, got.Equal(example()))
}

func TestCheckpointIsReadStrictly(t *testing.T) {
	t.Parallel()
	tests := []struct{ name, old, replacement, want string }{
		{"newer version", `"v":1`, `"v":99`, `"v":99`},
		{"no version", `"v":1,`, ``, `"v"`},
		{"null version", `"v":1`, `"v":null`, `"v"`},
		{"unknown field", `"v":1`, `"v":1,"shard":4`, "shard"},
		{"missing offset", `"source_offset":1200,`, ``, "source_offset"},
		{"null offset", `1200`, `null`, "source_offset"},
		{"missing sequence", `"sequence":1180,`, ``, "sequence"},
		{"negative sequence", `1180`, `-1`, "sequence"},
		{"sequence beyond 31 bits", `1180`, `2147483648`, "cannot unmarshal"},
		{"offset below unknown", `1200`, `-2`, "source_offset"},
		{"epoch missing for an id", `"producer_epoch":2`, `"producer_epoch":-1`, "producer_epoch"},
		{"no topic", `"orders"`, `""`, "topic"},
		{"bad topic id", `"AQAAAAAAAAAAAAAAAAAAAA"`, `"!"`, "illegal base64"},
		{"array", exampleText, `[]`, "cannot unmarshal"},
		{"two objects", exampleText, exampleText + exampleText, "invalid character"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			text := strings.Replace(exampleText, test.old, test.replacement, 1)
			require.NotEqual(t, exampleText, text)
			got := example()
			require.ErrorContains(t, json.Unmarshal([]byte(text), &got), test.want)
			require.Equal(t, example(), got, "a failed decode must not modify the checkpoint")
		})
	}
}

func TestCheckpointOfANewerReleaseIsNotCalledCorrupt(t *testing.T) {
	t.Parallel()
	for _, added := range []string{`"v":2`, `"v":1,"later":1`, `"v":1,"mode":{"later":1}`, `"v":1,"owners":[{"later":1}]`} {
		text := strings.Replace(exampleText, `"v":1`, added, 1)
		err := Unreadable(json.Unmarshal([]byte(text), new(Checkpoint)))
		require.True(t, format.IsNewer(err), "%s: %v", added, err)
		require.ErrorIs(t, err, ErrCorrupt, "the other partitions must continue")
		require.NotContains(t, err.Error(), "corrupt")
	}
}

func TestTableKeepsAFieldThatItDoesNotKnow(t *testing.T) {
	t.Parallel()
	type older struct{ A int }
	type newer struct{ A, B int }
	documents := Documents{}
	later := Table[newer]{Store: documents, Name: "rows"}
	require.NoError(t, later.Update(t.Context(), []string{"key"}, func(string, newer, bool) (newer, bool) { return newer{1, 2}, true }))

	table := Table[older]{Store: documents, Name: "rows"}
	_, err := table.Load(t.Context())
	require.True(t, format.IsNewer(err), "%v", err)
	err = table.Update(t.Context(), []string{"key"}, func(string, older, bool) (older, bool) { return older{3}, true })
	require.True(t, format.IsNewer(err), "%v", err)
	rows, err := later.Load(t.Context())
	require.NoError(t, err)
	require.Equal(t, newer{1, 2}, rows["key"])

	blobs := Blobs{Store: documents, Name: "blobs"}
	saved, err := blobs.Save(t.Context(), "name", newer{1, 2})
	require.NoError(t, err)
	err = blobs.Load(t.Context(), saved, new(older))
	require.True(t, format.IsNewer(err), "%v", err)
	require.NotErrorIs(t, err, ErrCorrupt, "a caller would continue without the value")
}

func TestValidateReportsAllErrors(t *testing.T) {
	t.Parallel()
	err := Checkpoint{Partition: route.Partition{Partition: -1}, SourceOffset: -2, TargetOffset: -3, Sequence: -4, ProducerID: -5, ProducerEpoch: -6, LeaderEpoch: -7}.Validate()
	for _, field := range []string{"topic", "partition", "source_offset", "target_offset", "sequence", "producer_id", "producer_epoch", "leader_epoch"} {
		require.ErrorContains(t, err, field)
	}
	require.NoError(t, example().Validate())
}

func anyCheckpoint() *rapid.Generator[Checkpoint] {
	return rapid.Custom(func(t *rapid.T) Checkpoint {
		id := func(name string) (id route.TopicID) {
			copy(id[:], rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, name))
			return id
		}
		return Checkpoint{
			Partition:     route.Partition{Topic: rapid.StringMatching(`[a-zA-Z0-9._-]{1,249}`).Draw(t, "topic"), Partition: rapid.Int32Min(0).Draw(t, "partition")},
			SourceOffset:  route.Offset(rapid.Int64Min(-1).Draw(t, "source")),
			TargetOffset:  route.Offset(rapid.Int64Min(-1).Draw(t, "target")),
			Sequence:      rapid.Int32Min(0).Draw(t, "sequence"),
			ProducerID:    rapid.Int64Min(-1).Draw(t, "id"),
			ProducerEpoch: rapid.Int16Min(0).Draw(t, "epoch"),
			SourceTopicID: id("source id"), TargetTopicID: id("target id"),
			LeaderEpoch: rapid.Int32Min(-1).Draw(t, "leader epoch"),
			Fingerprint: rapid.StringN(0, 30, -1).Draw(t, "fingerprint"),
			Mode: Mode{
				Seed: rapid.Bool().Draw(t, "seed"), ReadUncommitted: rapid.Bool().Draw(t, "uncommitted"),
				AtLeastOnce: rapid.Bool().Draw(t, "at least once"), Renumbered: rapid.Bool().Draw(t, "renumbered"),
				TargetPartition: rapid.Int32Min(0).Draw(t, "target partition"),
			},
			Writer: rapid.StringN(0, 30, -1).Draw(t, "writer"),
			Opened: rapid.Bool().Draw(t, "opened"), Clean: rapid.Bool().Draw(t, "clean"),
			AckedAt: time.Unix(rapid.Int64Range(-62135596800, 253402300799).Draw(t, "s"), rapid.Int64Range(0, 999999999).Draw(t, "ns")),
		}
	})
}

func TestCheckpointRoundTrip(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		want := anyCheckpoint().Draw(t, "checkpoint")
		text, err := json.Marshal(want)
		require.NoError(t, err)
		var got Checkpoint
		require.NoError(t, json.Unmarshal(text, &got))
		require.True(t, got.Equal(want), "%s", text)
	})
}

func FuzzCheckpoint(f *testing.F) {
	f.Add([]byte(exampleText))
	f.Add([]byte(`{"v":1}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var c Checkpoint
		if json.Unmarshal(text, &c) != nil {
			require.Equal(t, Checkpoint{}, c)
			return
		}
		again, err := json.Marshal(c)
		require.NoError(t, err)
		var d Checkpoint
		require.NoError(t, json.Unmarshal(again, &d))
		require.True(t, c.Equal(d))
	})
}

func TestRouteJSON(t *testing.T) {
	t.Parallel()
	r := Route{SourceCluster: "a", TargetCluster: "b", ProducerID: math.MaxInt64, Discovered: true, Version: 4}
	text, err := json.Marshal(r)
	require.NoError(t, err)
	require.JSONEq(t, `{"v":1,"source_cluster":"a","target_cluster":"b","producer_id":9223372036854775807,"discovered":true,"version":4}`, string(text))
	var got Route
	require.NoError(t, json.Unmarshal(text, &got))
	require.Equal(t, r, got)

	text, err = json.Marshal(NoRoute())
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &got))
	require.Equal(t, NoRoute(), got)
	require.Error(t, json.Unmarshal([]byte(strings.Replace(string(text), `"producer_id":-1,`, ``, 1)), &got))
	require.Error(t, json.Unmarshal([]byte(strings.Replace(string(text), `-1`, `-2`, 1)), &got))
}

func TestRouteOfAnotherVersionIsRejected(t *testing.T) {
	t.Parallel()
	r := Route{ProducerID: 5}
	text, err := json.Marshal(r)
	require.NoError(t, err)
	var got Route
	require.NoError(t, json.Unmarshal(text, &got))
	require.Equal(t, r, got)
	err = json.Unmarshal([]byte(strings.Replace(string(text), `"v":1`, `"v":2`, 1)), &got)
	require.True(t, format.IsNewer(err), "%v", err)
}

func TestSourceMarksAreStoredTogether(t *testing.T) {
	t.Parallel()
	c := example()
	c.SourceMarks = route.LogMarks{First: route.BatchMark{Next: 1, CRC: 2, Timestamp: 3}, Last: route.BatchMark{Next: 4, CRC: 5, Timestamp: 6}}
	text, err := json.Marshal(c)
	require.NoError(t, err)
	var read Checkpoint
	require.NoError(t, json.Unmarshal(text, &read))
	require.True(t, c.Equal(read))
	require.Error(t, json.Unmarshal([]byte(strings.Replace(string(text), `"next_offset":1,`, "", 1)), &read))
}

func TestForeignCheckpointCanOnlyBeReplacedByBegin(t *testing.T) {
	t.Parallel()
	foreign := example()
	foreign.Foreign = true
	require.ErrorContains(t, foreign.Validate(), "foreign")
	_, err := Advance(&foreign, example())
	require.ErrorContains(t, err, "1200")
	own := example()
	require.ErrorIs(t, Replace(&foreign, &own, example()), ErrConflict)
	require.NoError(t, Replace(&foreign, &foreign, example()))
}

func TestErrors(t *testing.T) {
	t.Parallel()
	conflict := &ConflictError{Rejected: []Rejection{{example(), "one"}, {example(), "two"}}}
	require.ErrorIs(t, conflict, ErrConflict)
	require.Regexp(t, "orders-3: one.*orders-3: two", conflict.Error())
	storage := &StorageError{Op: "save route", Path: "/x", Err: ErrCorrupt}
	require.ErrorIs(t, storage, ErrCorrupt)
	require.ErrorIs(t, ErrMissing, ErrCorrupt)
	require.Regexp(t, "save route.*/x.*"+ErrCorrupt.Error(), storage.Error())
}
