package config

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestWhichTopicsAreCopyOnly(t *testing.T) {
	t.Parallel()
	const modulo = "topics: {partition_mismatch: modulo}"
	for _, row := range []struct {
		settings         string
		targetPartitions int32 // the source topic has 4
		want             route.CopyOnly
	}{
		{"", 4, ""},
		{"", 0, ""},
		{"topics: {shared: true}", 4, route.CopyOnlyShared},
		{"topics: {rules: [{match: 'eu.*', shared: true}]}", 4, route.CopyOnlyShared},
		{"topics: {shared: true, rules: [{match: 'eu.*', shared: false}]}", 4, ""},
		{"delivery: at-least-once", 4, route.CopyOnlyAtLeastOnce},
		{"loops: drop", 4, route.CopyOnlyDropsLoops},
		{"topics: {rules: [{match: 'eu-(.*)', rename: $1}]}", 4, ""},
		{"topics: {rules: [{match: '.*-(.*)', rename: $1}]}", 4, route.CopyOnlyIrreversible},
		{"topics: {rules: [{match: 'eu-orders|us-orders', rename: orders}]}", 4, route.CopyOnlyMerged},
		{modulo, 4, ""},
		{modulo, 3, route.CopyOnlyMerged},
	} {
		file, err := loadRoutes(t, "route: {source: {bootstrap: ['a:1']}, target: {bootstrap: ['b:1']}, "+row.settings+"}")
		require.NoError(t, err, row.settings)
		cfg := file.SectionRoute()
		mapping, err := cfg.Handler()
		require.NoError(t, err)

		counts := route.PartitionCounts{Source: 4, Target: row.targetPartitions}
		require.Equal(t, row.want, cfg.Copying(mapping, "eu-orders", counts).CopyOnly(), row.settings)
	}
}
