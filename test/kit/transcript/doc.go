// Package transcript replays REST calls recorded from uReplicator against Causeway and compares the responses.
//
// testdata/calls.jsonl contains the calls in order, one per line. They are grouped into sections by the cluster state
// in which they were made. Two responses are equal if the status, content type, Allow header and body match; JSON
// bodies are compared after parsing. testdata/differences.tsv lists every allowed difference with its reason. The test
// fails if a listed difference never occurs. The files manager-calls.jsonl and manager-differences.tsv do the same for
// the manager of uReplicator's federated mode.
//
// testdata/federated-tree.jsonl lists the znodes of a running federated deployment; see WriteTree.
package transcript
