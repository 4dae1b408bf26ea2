package cli

import "testing"

func TestTopicThatWasAddedByHandIsNotCopiedByASecondRoute(t *testing.T) {
	t.Parallel()
	skipDeployment(t)
	d := newThreeClusters(t)
	p := start(t, "run", "--config", d.file, "--listen", "127.0.0.1:0")
	at := "--api=" + p.api(t)
	exits(t, exitOK, "wait --timeout 2m", at)
	exits(t, exitOK, "topics add audit --route a-b", at)
	exits(t, exitOK, "topics add audit --route a-c", at) // another target cluster

	exits(t, exitOK, "routes add second --source a --target b --topics 'aud.*'", at)
	awaitOutput(t, "route a-b already copies it", "status", "--route", "second", at)
	exits(t, exitFailure, "wait --route second --timeout 0s", at)
	exits(t, exitFailure, "topics add audit --route second", at)
}
