// Package peers runs Causeway and MirrorMaker 2 through the same test cases on the same brokers. The results form the
// table "The same cases with MirrorMaker 2" in docs/development/guarantee-tests.md. The package contains only tests.
//
//	CAUSEWAY_LONG=1 go test ./test/nightly/peers -timeout 2h -run TestPeers [-write]
//	CAUSEWAY_LONG=1 go test ./test/nightly/peers -run 'TestPeers/C6$' -write       # one case
//	CAUSEWAY_LONG=1 go test ./test/nightly/peers -run 'TestPeers/C11$' -rounds 2    # shorter, results not saved
//
// The comparison needs CAUSEWAY_LONG=1, because MirrorMaker 2 takes 10 to 20 s to start and
// minutes per case. Causeway must pass every case. MirrorMaker 2's results are recorded but never fail the test. With
// -write, the cases that ran update their entries in testdata/results.json and in the document. A quick test checks
// that the document matches that file.
//
// Both mirrors run as separate processes, with default settings except those listed in the table. They are evaluated by
// an independent consumer, by their logs, and by their status (Causeway's API and MirrorMaker 2's JMX metrics).
package peers
