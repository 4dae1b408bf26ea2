package topicstate

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// state parses "phase active", such as "promoted target".
func state(text string, generation int64) State {
	phase, active, _ := strings.Cut(text, " ")
	return State{Generation: generation, Active: Side(active), Phase: Phase(phase)}
}

func TestTransitions(t *testing.T) {
	t.Parallel()
	const (
		none     = ""
		mirrored = "mirrored source"
		promoted = "promoted target"
		back     = "mirrored target"
		retired  = "retired target"
		deleted  = "deleted source"
		gone     = "deleted target"
		refused  = "-"
	)
	events := []Event{Select, Promote, Undo, Failback, Retire, Delete}
	for from, results := range map[string][]string{
		none:     {mirrored, promoted, refused, refused, refused, deleted},
		mirrored: {mirrored, promoted, mirrored, refused, refused, deleted},
		promoted: {refused, promoted, mirrored, back, retired, refused},
		back:     {refused, refused, refused, back, retired, refused},
		retired:  {refused, refused, mirrored, back, retired, refused},
		deleted:  {mirrored, promoted, refused, refused, refused, deleted},
		gone:     {mirrored, refused, refused, refused, retired, refused},
	} {
		for i, event := range events {
			next, err := state(from, 3).After(event, State{Generation: 5})
			switch results[i] {
			case refused:
				require.Error(t, err, "%s of %q", event, from)
			case from:
				require.Equal(t, state(from, 3), next, "a repeated %s changes nothing", event)
			default:
				require.Equal(t, state(results[i], 6), next, "%s of %q", event, from)
			}
		}
	}
}

func TestNewest(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		own, other State
		otherWins  bool
	}{
		"no other copy":             {own: state("promoted target", 1)},
		"no own copy":               {other: state("mirrored target", 2), otherWins: true},
		"failover back":             {own: state("mirrored target", 2), other: state("promoted source", 3), otherWins: true},
		"second failover":           {own: state("promoted target", 5), other: state("mirrored source", 4)},
		"retired standby":           {own: state("mirrored source", 2), other: state("retired source", 3), otherWins: true},
		"retirement misses a move":  {own: state("retired target", 3), other: state("promoted source", 3), otherWins: true},
		"move before a retirement":  {own: state("promoted target", 3), other: state("retired source", 3)},
		"failover after state loss": {own: state("promoted target", 1), other: state("mirrored source", 4)},
	} {
		want := row.own
		if row.otherWins {
			want = row.other
		}
		require.Equal(t, want, Newest(row.own, row.other), name)
	}
}

func TestChangeNeverLowersTheGeneration(t *testing.T) {
	t.Parallel()
	table := NewTable(map[string]Record{"orders": Record{State: state("promoted target", 3), Target: "orders"}.completed()})
	outdated := Change{Transitions: map[string]Transition{"orders": {State: state("mirrored source", 2)}}}
	require.Empty(t, outdated.apply(table))

	// A promotion that was read before a retirement must not revoke it.
	measured := table.Promoted["orders"].Clone()
	retire := Change{Transitions: map[string]Transition{"orders": {State: state("retired target", 4), Target: "orders"}}}
	changed := Change{Promoted: map[string]*Promotion{"orders": measured}}.apply(NewTable(retire.apply(table)))
	require.Equal(t, Retired, changed["orders"].Promotion.Phase)
}

func TestDeletedTopicHasNoPromotion(t *testing.T) {
	t.Parallel()
	table := NewTable(map[string]Record{"orders": Record{State: state("mirrored target", 2)}.completed()})
	deleted := Transition{State: state("deleted target", 3), Deletion: &Deletion{Manual: true}}
	table = NewTable(Change{Transitions: map[string]Transition{"orders": deleted}}.apply(table))
	require.Empty(t, table.Promoted)
	require.True(t, table.Records["orders"].Deletion.Manual)

	table = NewTable(Change{Transitions: map[string]Transition{"orders": {State: state("mirrored source", 4)}}}.apply(table))
	require.Nil(t, table.Records["orders"].Deletion)
}

func TestCopyChanges(t *testing.T) {
	t.Parallel()
	id := route.TopicID{1}
	for name, row := range map[string]struct {
		before, now Copy
		changed     bool
	}{
		"unchanged":               {Copy{id, 5}, Copy{id, 5}, false},
		"written":                 {Copy{id, 5}, Copy{id, 6}, true},
		"recreated":               {Copy{id, 5}, Copy{route.TopicID{2}, 0}, true},
		"created":                 {Copy{}, Copy{id, 0}, true},
		"offline at the deletion": {Copy{id, -1}, Copy{id, 5}, false},
		"offline now":             {Copy{id, 5}, Copy{id, -1}, false},
	} {
		require.Equal(t, row.changed, row.before.ChangedTo(row.now), name)
	}
}
