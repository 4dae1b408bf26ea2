package cutover

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

func TestPrefixedACLIsNotReleasedWhileARouteCanWriteUnderThePrefix(t *testing.T) { //nolint:tparallel // newWorld makes the subtests parallel
	runsPrograms(t)
	for name, tc := range map[string]struct {
		own, other string // the sections topics of two routes into the same target
		selected   []string
		released   bool
	}{
		"the other route has another prefix":    {own: `include: ["app-.*"]`, other: `include: [".*"], rename: "c.{topic}"`, released: true},
		"the other route excludes the prefix":   {own: `include: ["app-.*"]`, other: `include: [".*"], exclude: ["app-.*"]`, released: true},
		"the other route can discover a topic":  {own: `include: ["app-.*"]`, other: `include: [".*"]`},
		"the other route maps a missing topic":  {own: `include: ["app-.*"]`, other: `include: ["l.*"], mapping: {later: app-later}`},
		"a part of a route with names":          {own: `include: [app-1, log]`, other: `include: [logs]`, selected: []string{"app-1"}, released: true},
		"a part of a route with a wide pattern": {own: `include: [".*"]`, other: `include: [logs]`, selected: []string{"app-.*"}},
	} {
		t.Run(name, func(t *testing.T) {
			w, c := newWorld(t), newSite(t, "c")
			w.a.create("app-1", 1)
			w.a.create("log", 1)
			c.create("logs", 1)
			_, err := w.a.admin.CreateACLs(t.Context(), kadm.NewACLs().Topics("app-").Allow("User:app").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternPrefixed))
			require.NoError(t, err)
			w.file = fmt.Sprintf(`clusters: {a: {bootstrap: [%s]}, b: {bootstrap: [%s]}, c: {bootstrap: [%s]}}
routes:
  - {name: own, source: a, target: b, topics: {%s}, sync: {acls: {enabled: true}}}
  - {name: other, source: c, target: b, topics: {%s}}
worker: {memory: 128MiB}
server: {listen: "127.0.0.1:0"}
offsets: {dir: %q}
`, w.a.address, w.b.address, c.address, tc.own, tc.other, filepath.Join(w.dir, "state"))
			m := w.run().on("own")
			m.on("other").caughtUp()
			m.caughtUp()
			report := m.do(failover.Promote, tc.selected...)
			require.Equal(t, !tc.released, slices.Contains(codes(report.Warnings), status.PrefixNotReleased), "%v", report.Warnings)
			require.Equal(t, tc.released, slices.ContainsFunc(report.Changes, func(d failover.Difference) bool {
				return d.Description == "create ALLOW User:app ALL on TOPIC prefix app- from host *"
			}), "%v", report.Changes)
		})
	}
}

func TestUndoResetsTheTimestampConfigsBeforeItMirrors(t *testing.T) {
	w := newWorld(t)
	require.NoError(t, w.a.fake.CreateTopic("orders", 1, map[string]string{topicconfig.TimestampType: "LogAppendTime"}))
	timestampType := func() string {
		described, err := w.b.admin.DescribeTopicConfigs(t.Context(), "orders")
		require.NoError(t, err)
		configs := described[0].Configs
		return configs[slices.IndexFunc(configs, func(c kadm.Config) bool { return c.Key == topicconfig.TimestampType })].MaybeValue()
	}
	m := w.run()
	m.caughtUp()
	m.do(failover.Promote)
	require.Equal(t, "LogAppendTime", timestampType())
	m.do(failover.Undo)
	require.Equal(t, "CreateTime", timestampType())
}
