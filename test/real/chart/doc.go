// Package chart contains the tests of the Helm chart. They lint and render the chart with Helm's Go packages, and
// decode the result strictly into the Kubernetes and Prometheus operator types.
//
// It is a separate module, so that these dependencies stay out of the main module. The first compilation takes minutes,
// so `make chart-lint` runs these tests and `make test` does not. The rendered manifests are stored in
// test/real/deploy/testdata/chart, and test/real/deploy runs their commands.
package chart
