// Package walkthrough runs the files, commands and API calls of the documentation, in the documented order. The package
// contains only tests.
//
// A page runs on real brokers and ZooKeeper if its result depends on their behaviour, and on in-memory clusters otherwise.
// Helix 0.6.8 stands in for uReplicator. The pages that need real brokers, ZooKeeper or a browser run only with
// CAUSEWAY_LONG=1, as in `make test-long`.
//
// Other packages cover the rest:
//   - test/real/deploy runs the commands in docs/reference/runbook.md, and the command lines in the files of docs/guides/deploy.md and in the
//     Helm chart.
//   - test/nightly/applications runs docs/guides/applications.md with Kafka Streams and Kafka Connect.
//   - test/nightly/kubernetes runs docs/tutorials/kubernetes.md on real pods.
//   - test/sim/journeys runs the README on the simulated clock, and its mirror and failover on real brokers.
//   - test/real/gateway runs common Kafka clients through the gateway.
//   - internal/cli parses every causeway command in every document.
//   - The tests of internal/cli and internal/api run a few examples with different arguments, such as
//     `offsets translate` from the help.
//
// No test runs examples that need Docker or systemd (docs/guides/deploy.md), or third-party tools (Kafka's tools
// in docs/guides/standby.md, docs/guides/routes.md and the migration guides).
//
// A test finds its code blocks by the tag in the fence, so headings may change (see harness.Document). Only host names,
// ports, paths and the names of topics and groups are replaced.
package walkthrough
