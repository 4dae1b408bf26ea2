package zkoffsets

import (
	"fmt"
	"testing"

	zookeeper "github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/offsets"
)

func TestEventsAfterReturnsOnlyNewEvents(t *testing.T) {
	t.Parallel()
	chroot := newChroot()
	s := open(t, config(t, chroot))
	save := func(n int) {
		require.NoError(t, s.SaveEvent(t.Context(), fmt.Appendf(nil, `{"id":%d}`, n)))
	}
	after := func(cursor string) (found []string, next string) {
		texts, next, err := s.EventsAfter(t.Context(), cursor)
		require.NoError(t, err)
		for _, text := range texts {
			found = append(found, string(text))
		}
		return found, next
	}
	found, cursor := after("")
	require.Empty(t, found)
	require.Empty(t, cursor)
	save(1)
	save(2)
	found, cursor = after(cursor)
	require.Equal(t, []string{`{"id":1}`, `{"id":2}`}, found)
	found, cursor = after(cursor)
	require.Empty(t, found)
	save(3)
	found, cursor = after(cursor)
	require.Equal(t, []string{`{"id":3}`}, found)

	o := newExternalClient(t, chroot)
	dir := s.paths.events()
	names, _, err := o.conn.Children(dir)
	require.NoError(t, err)
	require.Len(t, names, 3)
	require.Less(t, len(names), offsets.MaxEvents)
	for _, name := range names {
		require.NoError(t, o.conn.Delete(dir+"/"+name, -1))
	}
	require.NoError(t, o.conn.Delete(dir, -1)) // simulate a manual cleanup; sequence numbers restart at 0
	_, err = o.conn.Create(dir, nil, 0, zookeeper.WorldACL(zookeeper.PermAll))
	require.NoError(t, err)
	save(4)
	found, _ = after(cursor)
	require.Equal(t, []string{`{"id":4}`}, found)
}
