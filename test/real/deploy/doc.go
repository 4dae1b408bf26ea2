// Package deploy contains the tests of the deployment and monitoring files.
//
// The alert rules, the dashboard and the runbook are checked against the metrics that the programs serve, and against a
// real Prometheus. The commands in the Dockerfile, docker-compose.yaml, the systemd units and the Helm chart are run as
// local processes against real brokers.
//
// Prometheus and promtool come from system packages. If they are missing, the tests that need them are skipped.
package deploy
