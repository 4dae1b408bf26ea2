package cutover

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestPrefixedACLIsNotReleasedWhileARouteCanWriteUnderThePrefix(t *testing.T) {
	for name, tc := range map[string]struct {
		own, other string // the sections topics of two routes into the same target
		selected   []string
		released   bool
	}{
		"the other route has another prefix":    {own: `include: ["app-.*"]`, other: `include: [".*"], rename: "c.{topic}"`, released: true},
		"the other route excludes the prefix":   {own: `include: ["app-.*"]`, other: `include: [".*"], exclude: ["app-.*"]`, released: true},
		"the other route can discover a topic":  {own: `include: ["app-.*"]`, other: `include: [".*"]`},
		"the other route maps a missing topic":  {own: `include: ["app-.*"]`, other: `include: ["l.*"], rules: [{match: later, rename: app-later}]`},
		"a part of a route with names":          {own: `include: [app-1, log]`, other: `include: [logs]`, selected: []string{"app-1"}, released: true},
		"a part of a route with a wide pattern": {own: `include: [".*"]`, other: `include: [logs]`, selected: []string{"app-.*"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				c := w.newSite("c")
				w.a.create("app-1", 1)
				w.a.create("log", 1)
				c.create("logs", 1)
				_, err := w.a.Admin.CreateACLs(t.Context(), kadm.NewACLs().Topics("app-").Allow("User:app").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternPrefixed))
				require.NoError(t, err)
				w.file = fmt.Sprintf(`clusters: {a: {bootstrap: [%s]}, b: {bootstrap: [%s]}, c: {bootstrap: [%s]}}
routes:
  - {name: own, source: a, target: b, topics: {%s}, sync: {acls: {enabled: true}}}
  - {name: other, source: c, target: b, topics: {%s}}
worker: {memory: %s}
%s
`, w.a.address, w.b.address, c.address, tc.own, tc.other, memory, w.extra)
				m := w.run().on("own")
				m.on("other").caughtUp()
				m.caughtUp()
				report := m.do(cutover.Promote, tc.selected...)
				require.Equal(t, !tc.released, slices.Contains(codes(report.Warnings), status.PrefixNotReleased), "%v", report.Warnings)
				require.Equal(t, tc.released, slices.ContainsFunc(report.Changes, func(d cutover.Difference) bool {
					return d.Description == "create ALLOW User:app ALL on TOPIC prefix app- from host *"
				}), "%v", report.Changes)
			})
		})
	}
}

func TestUndoResetsTheTimestampConfigsBeforeItMirrors(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith("orders", "message.timestamp.type=LogAppendTime")
		m := w.run()
		m.caughtUp()
		m.do(cutover.Promote)
		require.NoError(t, w.b.checkConfigs("orders", "message.timestamp.type=LogAppendTime"))
		m.do(cutover.Undo)
		require.NoError(t, w.b.checkConfigs("orders", "message.timestamp.type=CreateTime"))
	})
}
