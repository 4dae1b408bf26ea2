package events

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSelectedWarningsAreStoredUpToALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, s := newLog(), &fakeStore{}
		l.SetStore(s, 1000)
		l.StoreWarnings(DuplicatesPossible, TopicRecreated)
		var want []int64
		for range 2 {
			for i := range 2 * warningsPerWindow {
				e := l.Emit(Event{Type: DuplicatesPossible, Severity: Warning})
				if i < warningsPerWindow {
					want = append(want, e.ID)
				}
			}
			l.Emit(Event{Type: TopicDeleted, Severity: Warning})
			want = append(want, l.Emit(Event{Type: TopicRecreated, Severity: Warning}).ID,
				l.Emit(Event{Type: DuplicatesPossible, Severity: Error}).ID)
			<-time.After(quotaWindow)
		}
		require.NoError(t, l.Flush(t.Context()))
		require.Equal(t, want, s.ids)
	})
}

func TestCommandsAreStoredUpToALimit(t *testing.T) {
	l, s := newLog(), &fakeStore{}
	l.SetStore(s, 1000)
	for range 2 * commandsPerWindow {
		l.Emit(Event{Type: CommandAccepted, Severity: Info})
	}
	require.NoError(t, l.Flush(t.Context()))
	require.Len(t, s.ids, commandsPerWindow)
}
