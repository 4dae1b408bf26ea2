package offsets

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestCheckpointFit(t *testing.T) {
	t.Parallel()
	var noID route.TopicID
	id := route.TopicID{1}
	otherID := route.TopicID{2}
	endsAt := func(id route.TopicID, end route.Offset) LogState {
		return LogState{TopicID: id, End: end, EndKnown: true}
	}

	for _, tc := range []struct {
		name   string
		id     route.TopicID // in the checkpoint
		offset route.Offset  // in the checkpoint
		log    LogState
		want   LogChange
	}{
		{"nothing is known", id, 10, LogState{}, LogUnchanged},
		{"the end is unknown", id, 10, LogState{TopicID: id}, LogUnchanged},
		{"ends at the checkpoint", id, 10, endsAt(id, 10), LogUnchanged},
		{"ends after the checkpoint", id, 10, endsAt(id, 11), LogUnchanged},
		{"ends before the checkpoint", id, 10, endsAt(id, 9), LogTruncated},
		{"deleted", id, 10, LogState{Missing: true}, LogReplaced},
		{"recreated and longer", id, 10, endsAt(otherID, 11), LogReplaced},
		{"recreated and shorter", id, 10, endsAt(otherID, 0), LogReplaced},
		{"recreated with an unknown end", id, 10, LogState{TopicID: otherID}, LogReplaced},
		{"recreated without topic IDs", noID, 10, endsAt(noID, 0), LogTruncated},
		{"only the log has a topic ID", noID, 10, endsAt(id, 10), LogUnchanged},
		{"only the checkpoint has a topic ID", id, 10, endsAt(noID, 10), LogUnchanged},
		{"the checkpoint has no offset", id, route.NoOffset, endsAt(id, 0), LogUnchanged},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			onSource := Checkpoint{SourceTopicID: tc.id, SourceOffset: tc.offset}
			require.Equal(t, Fit{Source: tc.want}, onSource.Fit(tc.log, LogState{}))

			onTarget := Checkpoint{TargetTopicID: tc.id, TargetOffset: tc.offset}
			require.Equal(t, Fit{Target: tc.want}, onTarget.Fit(LogState{}, tc.log))
		})
	}
}
