package route

import (
	"encoding/json"
	"errors"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestOffsetSpecRoundTrip(t *testing.T) {
	t.Parallel()
	for text, stamp := range map[string]int64{
		"earliest": -2, "latest": -1, "42": -2, "2026-01-02T03:04:05Z": 1767323045000, "2026-01-02T03:04:05.25+02:00": 1767315845250, "1969-12-31T23:59:59.999Z": 0,
	} {
		p, err := ParseOffsetSpec(text)
		require.NoError(t, err, text)
		require.Equal(t, text, p.String())
		require.Equal(t, stamp, p.Timestamp(), text)
		at, ok := p.Offset()
		require.Equal(t, text == "42", ok)
		require.Equal(t, ok, at == 42)
	}
	for _, text := range []string{"", "Earliest", "-1", "1.5", "yesterday", "2026-01-02", "99999999999999999999"} {
		_, err := ParseOffsetSpec(text)
		invalid, ok := errors.AsType[*InvalidError](err)
		require.True(t, ok, text)
		require.Equal(t, "to", invalid.Key)
		require.Contains(t, err.Error(), "to: "+text+": ")
	}
}

func anyLimits(t *rapid.T) Limits {
	rate := rapid.Float64Range(0, 1e12)
	return Limits{RecordsPerSecond: rate.Draw(t, "records"), BytesPerSecond: rate.Draw(t, "bytes")}
}

func anyTopic(t *rapid.T) TopicSettings {
	one := func() Settings { return Settings{Paused: rapid.Bool().Draw(t, "paused"), Limits: anyLimits(t)} }
	topic := TopicSettings{Settings: one()}
	for range rapid.IntRange(0, 4).Draw(t, "partitions") {
		topic.Set(rapid.Int32Range(0, math.MaxInt32).Draw(t, "partition"), one())
	}
	if len(topic.Partitions) == 0 {
		topic.Partitions = nil
	}
	return topic
}

func TestSettingsRoundTrip(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		simple, parts := map[string]string{"replicas": "2"}, map[string]map[string]string{"x": {"paused": "what"}, "3": {"pinned": "w1"}}
		for range 2 { // the second write must replace the first completely
			want := anyTopic(t)
			want.Write(simple, parts)
			got, err := ReadTopicSettings(simple, parts)
			require.NoError(t, err)
			if len(got.Partitions) == 0 {
				got.Partitions = nil
			}
			require.Equal(t, want, got)

			text, err := json.Marshal(want)
			require.NoError(t, err)
			var again TopicSettings
			require.NoError(t, json.Unmarshal(text, &again))
			require.Equal(t, want, again)
		}
		TopicSettings{}.Write(simple, parts)
		require.Equal(t, map[string]string{"replicas": "2"}, simple)
		require.Equal(t, map[string]map[string]string{"x": {"paused": "what"}, "3": {"pinned": "w1"}}, parts)
	})
}

func TestInvalidSettingsAreReported(t *testing.T) {
	t.Parallel()
	_, err := ReadTopicSettings(map[string]string{"paused": "perhaps", "records_per_second": "-1"}, map[string]map[string]string{"4": {"bytes_per_second": "much"}})
	for _, want := range []string{"paused: perhaps:", "records_per_second: -1:", "partition 4: bytes_per_second: much:"} {
		require.ErrorContains(t, err, want)
	}
	require.Error(t, Limits{BytesPerSecond: math.NaN()}.Validate())
	require.Error(t, Limits{BytesPerSecond: math.Inf(1)}.Validate())
	require.Error(t, TopicSettings{Partitions: map[int32]Settings{-1: {}}}.Validate())
	require.NoError(t, TopicSettings{}.Validate())
}

func TestPartitionIsPausedByItselfOrWithItsTopic(t *testing.T) {
	t.Parallel()
	var topic TopicSettings
	require.True(t, topic.IsZero())
	topic.Set(1, Settings{Paused: true})
	other := topic.Clone()
	other.Set(1, Settings{})
	require.True(t, other.IsZero())
	require.True(t, topic.IsPaused(1))
	require.False(t, topic.IsPaused(0))
	topic.Paused = true
	require.True(t, topic.IsPaused(0))
	topic.Paused = false
	require.True(t, topic.IsPaused(1), "resuming the topic does not resume a paused partition")
}

func TestCommandRoundTrip(t *testing.T) {
	t.Parallel()
	earliest, at := OffsetSpec{}, OffsetSpec{"2026-01-02T03:04:05Z"}
	simple := map[string]string{"kept": "yes"}
	for _, want := range []Command{{To: &at, From: &ProducerEpoch{ProducerID: 4001, Epoch: 3}}, {To: &earliest, From: &ProducerEpoch{ProducerID: -1, Epoch: -1}}, {To: &earliest}, {}} {
		want.Write(simple)
		got, err := ReadCommand(simple)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	require.Equal(t, map[string]string{"kept": "yes", "command": "retry"}, simple)
	for _, bad := range []map[string]string{
		{}, {"command": "explode"}, {"command": "reset"}, {"command": "reset", "to": "earliest", "from": "7"}, {"command": "reset", "to": "earliest", "from": "7/70000"},
	} {
		_, err := ReadCommand(bad)
		_, ok := errors.AsType[*InvalidError](err)
		require.True(t, ok, "%v: %v", bad, err)
	}
}
