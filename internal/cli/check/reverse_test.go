package check

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

func TestOwnReverseCopies(t *testing.T) {
	own := coordination.Successor{
		InFile:     func(name string) bool { return name == "shop" || name == "other" },
		Include:    "orders.*",
		Selects:    func(topic string) bool { return topic == "orders" },
		TargetName: func(topic string) string { return topic },
	}
	for _, row := range []struct {
		name                    string
		route, cluster, include string
		second                  string // another topic of that route, which this route does not select
		want                    bool
	}{
		{"own reverse direction", "shop.reverse", "b", ".*", "bills", true},
		{"opposite route of the same name", "shop", "b", "orders.*", "", false},
		{"third cluster", "shop.reverse", "c", "orders.*", "", false},
		{"another route of the file", "other.reverse", "b", "orders.*", "", false},
		{"former name with the same patterns", "dr.reverse", "b", "orders.*", "orders-excluded", true},
		{"former name whose topics are all selected", "dr.reverse", "b", ".*", "", true},
		{"former name with a manual topic", "dr.reverse", "b", "orders", "bills", true},
		{"route with more topics", "dr.reverse", "b", ".*", "bills", false},
	} {
		t.Run(row.name, func(t *testing.T) {
			sources := lineage.Sources{}
			for _, topic := range slices.DeleteFunc([]string{"orders", row.second}, func(s string) bool { return s == "" }) {
				sources[topic] = []lineage.Hop{{
					Route:     row.route,
					Cluster:   row.cluster,
					Topic:     topic,
					Renewed:   time.Now().UnixMilli(),
					Selection: &lineage.Selection{Include: []string{row.include}},
				}}
			}

			copies := ownReverseCopies(sources, &route.ClusterIdentity{ID: "b"}, "shop", own)

			require.Equal(t, row.want, copies["orders"] != "")
		})
	}
}
