package convert_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state/convert"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

func TestMarksOfAFingerprintBecomeTheMode(t *testing.T) {
	t.Parallel()
	for marked, want := range map[string]offsets.Checkpoint{
		"1:ab":              {Fingerprint: "1:ab"},
		"+read_uncommitted": {Mode: offsets.Mode{ReadUncommitted: true}},
		"failback":          {Mode: offsets.Mode{Seed: true}},
		"failback>0":        {Mode: offsets.Mode{Seed: true, Renumbered: true}},
		"1:ab+read_uncommitted+drop+at-least-once>12": {Fingerprint: "1:ab", Mode: offsets.Mode{
			ReadUncommitted: true, DropLoops: true, AtLeastOnce: true, Renumbered: true, TargetPartition: 12,
		}},
	} {
		s := newStored(t)
		s.setCheckpoint(forward, "orders", `"fingerprint":"`+marked+`","producer_start":{"offset":7,"leader_epoch":-1}`)
		s.open()

		partition := route.Partition{Topic: "orders"}
		loaded, err := kvstore.New(s, forward).Load(t.Context(), []route.Partition{partition})
		require.NoError(t, err)
		got := loaded[partition]
		require.Equal(t, want.Fingerprint, got.Fingerprint, marked)
		require.Equal(t, want.Mode, got.Mode, marked)
		require.Equal(t, offsets.ProducerStart{Offset: 7}, got.ProducerStart)
		require.EqualValues(t, 9007199254740993, got.ProducerID)
	}
}

func TestBothDirectionsAgreeOnTheStateOfATopic(t *testing.T) {
	t.Parallel()
	const retired = `,"retired":"2026-01-03T03:04:05Z"`
	promoted := map[string]string{"promoted/orders": promotion("")}
	failedBack := map[string]string{"promoted/orders": promotion(`,"failback":"p2"`)}
	retiredStandby := map[string]string{"promoted/orders": promotion(`,"failback":"p2"` + retired)}
	mirrored := map[string]string{"returned/orders": returned}
	others := map[string]string{"route": `{"patterns":"here"}`}

	for name, test := range map[string]struct {
		forward, reverse map[string]string
		active           topicstate.Side
		phase            topicstate.Phase
	}{
		"mirrored back":               {failedBack, mirrored, topicstate.Target, topicstate.Mirrored},
		"created on the target":       {others, others, topicstate.Target, topicstate.Mirrored},
		"promoted back":               {failedBack, promoted, topicstate.Source, topicstate.Promoted},
		"round trip":                  {mirrored, failedBack, topicstate.Source, topicstate.Mirrored},
		"promoted after a round trip": {promoted, failedBack, topicstate.Target, topicstate.Promoted},
		"failback that has timed out": {promoted, mirrored, topicstate.Target, topicstate.Promoted},
		"retired":                     {retiredStandby, mirrored, topicstate.Target, topicstate.Retired},
		"retired after it moved back": {retiredStandby, promoted, topicstate.Source, topicstate.Promoted},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStored(t)
			s.setRows(forward, "cutovers", test.forward)
			s.setRows(reverse, "cutovers", test.reverse)
			s.setCheckpoint(reverse, "orders", `"fingerprint":""`)
			s.open()

			state := topicstate.Newest(s.records(forward)["orders"].State, s.records(reverse)["orders"].Flipped())
			require.Equal(t, test.active, state.Active)
			require.Equal(t, test.phase, state.Phase)
		})
	}
}

func TestPromotionKeepsItsOffsetsAndItsRebuild(t *testing.T) {
	t.Parallel()
	const definition = `{"partitions":3,"record":{"withheld":{"segment.ms":"9"},"writers":{"g":"other"}}}`
	s := newStored(t)
	s.setRows(forward, "cutovers", map[string]string{
		"promoted/orders":  promotion(`,"retired":"2026-01-03T03:04:05Z","rebuilt":` + definition),
		"rebuild/users":    `{"rebuild":{"target":"users","stopped":true,"ends":[4],"definition":` + definition + `}}`,
		"unrelated/theirs": `{"set":true}`,
	})
	s.open()

	records := s.records(forward)
	got := records["orders"].Promotion
	require.Equal(t, "orders", got.Target)
	require.Equal(t, []topicstate.Offsets{{Source: 9, Target: 7, End: 9, Reported: 9}}, got.Partitions)
	require.Equal(t, 3, got.RetiredAt.Day())
	require.Equal(t, map[string]string{"segment.ms": "9"}, got.Rebuilt.Record.Withheld)
	require.EqualValues(t, 3, records["users"].Rebuild.Definition.Partitions)
	require.Equal(t, "true", s.row(forward, "topics-before-move", "theirs"))
}

func TestRecordOfFormat2WinsOverAForgottenPromotion(t *testing.T) {
	t.Parallel()
	s := newStored(t)
	s.setRows(forward, "cutovers", map[string]string{"promoted/orders": promotion(""), "promoted/users": promotion("")})
	s.setRows(forward, "topics", map[string]string{"orders": `{"generation":2,"active":"source","phase":"mirrored"}`})
	s.open()

	records := s.records(forward)
	require.True(t, records["orders"].Is(topicstate.Source, topicstate.Mirrored))
	require.True(t, records["users"].Is(topicstate.Target, topicstate.Promoted))
}

func TestRunningPlanEndsAndItsFailbackStaysUnfinished(t *testing.T) {
	t.Parallel()
	s := newStored(t)
	s.setRows(forward, "cutovers", map[string]string{"promoted/orders": promotion(`,"failback":"p3"`)})
	s.setRows(reverse, "cutovers", map[string]string{"promoted/orders": promotion(`,"failback":"p2"`)})
	const data = `{"kind":"failback","accept":["only_copy","source_reachable","gone"],"with_source":true}`
	reports := offsets.Blobs{Store: kvstore.New(s, forward), Name: "cutover-reports"}
	_, err := reports.Save(t.Context(), "p3/D", json.RawMessage(`{"data":`+data+`}`))
	require.NoError(t, err)
	_, err = reports.Save(t.Context(), "p3/A", json.RawMessage(data))
	require.NoError(t, err)
	s.setRows(forward, "cutover-plans", map[string]string{
		"p3": `{"state":"running","steps":[{"state":"done"},{"state":"running"}],"details":"D","chunks":1,` +
			`"appendix":{"name":"p3/A","chunks":1},"data":` + data + `}`,
	})
	s.open()

	const converted = `{"kind":"failback","accept":["records_deleted","source_reachable"]}`
	var plan struct {
		State, Details string
		Steps          []struct{ State string }
		Data           json.RawMessage
		Appendix       offsets.Blob
	}
	require.NoError(t, json.Unmarshal([]byte(s.row(forward, "cutover-plans", "p3")), &plan))
	require.Equal(t, "failed", plan.State)
	require.Equal(t, []struct{ State string }{{"done"}, {"failed"}}, plan.Steps)
	require.JSONEq(t, converted, string(plan.Data))
	var details json.RawMessage
	require.NoError(t, reports.Load(t.Context(), offsets.Blob{Name: "p3/" + plan.Details, Chunks: 1}, &details))
	require.JSONEq(t, `{"data":`+converted+`}`, string(details))
	var appendix json.RawMessage
	require.NoError(t, reports.Load(t.Context(), plan.Appendix, &appendix))
	require.JSONEq(t, converted, string(appendix))

	require.Greater(t, s.records(forward)["orders"].Generation, s.records(reverse)["orders"].Generation)
}

func TestRouteGivesUpATopicWithOtherWriters(t *testing.T) {
	t.Parallel()
	const created = `"created":"AQAAAAAAAAAAAAAAAAAAAA"`
	s := newStored(t)
	s.setRows(forward, "target-topics", map[string]string{
		"own":       `{` + created + `}`,
		"shared":    `{` + created + `,"writers":{"g":"other"},"writers_of":"AQAAAAAAAAAAAAAAAAAAAA"}`,
		"recreated": `{` + created + `,"writers":{"g":"other"},"writers_of":"AgAAAAAAAAAAAAAAAAAAAA"}`,
	})
	s.open()

	rows, err := topicconfig.Records(kvstore.New(s, forward)).Load(t.Context())
	require.NoError(t, err)
	for name, owned := range map[string]bool{"own": true, "shared": false, "recreated": true} {
		require.Equal(t, owned, rows[name].Owns(route.TopicID{1}, nil), name)
	}
}

func TestFieldsOfRemovedMechanismsAreDeleted(t *testing.T) {
	t.Parallel()
	for table, row := range map[string][2]string{
		"gaps": {`[{"kind":"foreign","from":1,"replaced_ms":5},{"kind":"stranded"}]`, `[{"kind":"foreign","from":1},{"kind":"stranded"}]`},
		"keys": {`{"differing":1,"replaced_ms":5}`, `{"differing":1}`},
		"searches": {
			`{"copy":{"began_ms":1,"target_partition":0},"searched":{"to":4,"leader_epoch":1},"elections":{},"shared":{}}`,
			`{"copy":{"began_ms":1},"searched":{"to":4}}`,
		},
	} {
		s := newStored(t)
		s.setRows(forward, table, map[string]string{"key": row[0]})
		s.open()
		require.JSONEq(t, row[1], s.row(forward, table, "key"))
	}
}

func TestOnlyAStandbyRegistryMustLeaveImportMode(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ direction, old, want, pending string }{
		{forward, `{"highest_source_id":7}`, `{}`, `{"highest_source_id":7}`},
		{forward, `{"role":"standby","reclaimed":true,"reserved_id":1000000}`, `{}`, `{}`},
		{forward, `{"role":"changing","next_role":"active","reserving":true,"reserved_id":1000000}`, `{}`, `{}`},
		{reverse, `{"highest_source_id":7}`, `{"separated":true}`, ``},
		{
			forward, `{"role":"active","reserved_id":1000000,"highest_source_id":7,"expected_id":1000000}`,
			`{"separated":true,"reserved_id":1000000}`, ``,
		},
		{forward, `{"role":"active","reserved_id":101000000,"expected_id":7}`, `{"separated":false,"reserved_id":101000000,"lost_id":7}`, ``},
	} {
		s := newStored(t)
		s.setRows(test.direction, "schemas", map[string]string{"registry": test.old})
		s.open()
		require.JSONEq(t, test.want, s.row(test.direction, "schemas", "registry"), test.old)
		require.Equal(t, test.pending, s.row(test.direction, "registry-import", "registry"), test.old)
	}
}

func TestCatalogIsReadableBeforeItsConversion(t *testing.T) {
	t.Parallel()
	s := newStored(t)
	s.set("catalog", `{"v":1,"routes":[{"name":"moved","direction":"reverse","source":"b","target":"a","share":"all"}],`+
		`"retired":{"ended":{"whole":true},"partly":{"pending":["orders"]}}}`)
	plain := coordination.NewCatalog(s)
	before, err := coordination.ReadRoutes(t.Context(), convert.Catalog(plain))
	require.NoError(t, err)
	require.Equal(t, map[string]route.Use{"moved": route.Unlisted, "ended.reverse": route.Stopped}, before.Uses)

	s.open()
	after, err := coordination.ReadRoutes(t.Context(), plain)
	require.NoError(t, err)
	require.Equal(t, before, after)
}

func TestBackupOfANewerReleaseIsRefused(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		`{"v":1,"format":3}`,
		`{"v":2}`,
		`{"v":1,"later":1}`,
		`{"v":1,"format":2,"definition":{"share":"all"}}`,
		`{"v":1,"store":{"checkpoints":[{"v":1,"later":1}]}}`,
		`{"v":1,"format":2,"store":{"documents":{"topics-00":"eyJ2IjoyfQ=="}}}`,
	} {
		_, err := convert.Backup(t.Context(), []byte(text))
		require.True(t, format.IsNewer(err), "%s: %v", text, err)
	}
}

func TestGatewayForgetsAnOutdatedDirective(t *testing.T) {
	t.Parallel()
	s := newStored(t)
	s.set("gateway", `{"id":"host:1","directive":{"route":"r"},"sponsored":[{"id":"other:1"}]}`)
	require.NoError(t, convert.Gateway(t.Context(), s, s.dir))
	require.JSONEq(t, `{"id":"host:1","directive":{"route":"r"}}`, s.all()["gateway"])

	marker := filepath.Join(s.dir, "outdated")
	require.NoError(t, os.WriteFile(marker, nil, 0o600))
	require.NoError(t, convert.Gateway(t.Context(), s, s.dir))
	require.JSONEq(t, `{"id":"host:1"}`, s.all()["gateway"])
	require.NoFileExists(t, marker)
}
