// Package ui tests the web UI in Chromium, driven by playwright-core. It contains only tests. They run against a live
// mirror (causeway demo), and against the real API server with a fake cluster that has workers, failing partitions, a
// token and thousands of topics. One test follows the steps of the demo. It is the only browser test in
// `make test-integration`, because the test of all views takes minutes.
//
// If Chromium, Node.js or the npm packages are missing, the tests are skipped. Set CAUSEWAY_PICTURES to a
// directory to also take the screenshots for the documents.
package ui
