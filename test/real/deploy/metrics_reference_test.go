package deploy_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const metricsHead = "# Metrics\n\n" +
	"<!-- Generated from the metric declarations by `go test ./test/real/deploy -run MetricsReference -update`. -->\n\n" +
	"[Monitor a mirror](../guides/monitoring.md) describes scraping, the alerts and the dashboard.\n\n" +
	"Every metric also has the label `route`, with the name that `--route` takes. After a failback, the series of the\n" +
	"[reverse direction](../guides/routes.md#directions) also have `direction=\"reverse\"`, so join on both labels. A direction\n" +
	"without topics exports only its past events. The label `direction` of `causeway_gateway_bytes_total` is unrelated.\n" +
	"Metrics of a whole process have the route `default`, or else the deployment's name.\n"

// metricSection is a section of the reference.
type metricSection struct {
	title    string
	prefixes string // a pattern for the start of the metric names, after "causeway_"
	optional bool   // only some deployments export these metrics
	intro    string
}

var metricSections = []metricSection{
	{
		title: "Status", prefixes: "route_(recovery|healthy|failover|paused|degraded)|conditions|recovery_point|halted",
		intro: "These metrics agree with `causeway status`. Several processes export them, also without a leader, so aggregate them with\n" +
			"`min` or `max` by route. A separate worker exports no verdict. In `causeway_conditions`, `condition` is one of\n" +
			"the stable names of the [runbook](runbook.md), `code` is its reason, which can change, and `failover` is the best readiness\n" +
			"that the condition allows. It is empty if the condition has no effect on a failover.",
	},
	{
		title: "Replication",
		prefixes: "lag|held_back|records|bytes|batches|partitions|preserved|padding|replication|commit|fetch|produce|throttle|" +
			"in_flight|buffer|slow|skipped|returned|duplicates",
		intro: "`causeway run` and workers export these metrics for the partitions that they own.",
	},
	{
		title: "Controller", prefixes: "workers|rebalance|controller_(lag|topics|partitions|job)",
		intro: "The leader exports these metrics. Elsewhere they are 0 or absent.",
	},
	{
		title: "Consumer group sync", prefixes: "group_sync", optional: true,
		intro: "The leader exports these metrics if [group sync](../guides/standby.md#consumer-groups) is on.",
	},
	{
		title: "Topic config and ACL sync", prefixes: "sync", optional: true,
		intro: "The leader exports these metrics. `kind` is `configs` or `acls`.",
	},
	{
		title: "Schema sync", prefixes: "schema_", optional: true,
		intro: "The leader exports these metrics if both clusters have a `schema_registry`.\n" +
			"[`causeway schemas list`](commands.md#schemas-list) describes the states.",
	},
	{
		title: "Cutovers", prefixes: "promoted|cutover|stranded|source_written|gateways|keys", optional: true,
		intro: "The leader exports these metrics.",
	},
	{
		title: "Spill", prefixes: "spill", optional: true,
		intro: "These metrics need `worker.spill.max_bytes`. An item is a batch.",
	},
	{
		title:    "Process",
		prefixes: "events|error_events|purgatory|route_(info|running)|routes|build|http|network|server|certificate|config|state",
		intro:    "Processes also export the standard `go_…` and `process_…` metrics.",
	},
	{
		title: "Gateway", prefixes: "gateway_", optional: true,
		intro: "A [gateway](../guides/client-switch.md) exports these metrics with `--metrics`. Those about switches also need `--api`.",
	},
	{
		title: "ZooKeeper", prefixes: "helix|controller_leader", optional: true,
		intro: "Only controllers and workers on ZooKeeper export these metrics.",
	},
}

func sectionOf(t *testing.T, name string) metricSection {
	t.Helper()
	i := slices.IndexFunc(metricSections, func(s metricSection) bool {
		return regexp.MustCompile("^causeway_(" + s.prefixes + ")").MatchString(name)
	})
	require.NotEqual(t, -1, i, "add the prefix of %s to metricSections", name)
	return metricSections[i]
}

func TestMetricsReferenceIsUpToDate(t *testing.T) {
	t.Parallel()
	const page = "docs/reference/metrics.md"
	all, entries := metrics(t), map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		m, labels := all[name], ""
		if len(m.labels) > 0 {
			labels = "{" + strings.Join(m.labels, ",") + "}"
		}
		entries[sectionOf(t, name).title] += fmt.Sprintf("| `%s%s` | %s | %s |\n", name, labels, m.kind, m.help)
	}
	var want strings.Builder
	want.WriteString(metricsHead)
	for _, s := range metricSections {
		fmt.Fprintf(&want, "\n## %s\n\n%s\n\n| metric | type | meaning |\n|---|---|---|\n%s", s.title, s.intro, entries[s.title])
	}
	testkit.Golden(t, inRoot(page), want.String())
	for _, other := range []string{"README.md", "docs/guides/monitoring.md"} {
		for _, name := range regexp.MustCompile(`\bcauseway_[a-z_]+[a-z]`).FindAllString(read(t, other), -1) {
			require.Contains(t, all, name, "%s mentions a metric that does not exist", other)
		}
	}
}
