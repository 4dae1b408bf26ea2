package cli

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestImportRejectsARecreatedTopicAndReportsRewinds(t *testing.T) {
	t.Parallel()
	tr := newTranscript(t)
	mirrorAt := func(id route.TopicID, offset route.Offset) *fakeOperator {
		single := newFakeOperator()
		single.mirror = &fakeMirror{partitions: []status.Partition{
			{Topic: "orders", SourceTopicID: id, Copying: true, Acked: offset, Committed: offset},
		}}
		tr.flags = []string{"--api", serve(t, apiOf(t, "controller", &single))}
		return &single
	}
	file := filepath.Join(t.TempDir(), "offsets.json")

	mirrorAt(route.TopicID{1}, 120)
	tr.run("offsets export --file "+file, "offsets import --yes "+file)

	recreated := mirrorAt(route.TopicID{2}, 500)
	tr.run("offsets import --yes " + file)
	require.Empty(t, recreated.resets)
	tr.run(`offsets import --yes 'file:{"v":1,"offsets":[{"topic":"orders","partition":0,"offset":120}]}'`)
	require.Len(t, recreated.resets, 1)

	mirrorAt(route.TopicID{}, -1)
	tr.run("offsets import --yes " + file)
}
