// Package upgrade tests that the current programs continue where those of a released commit have stopped, and that both can
// run in one deployment.
//
// The directory testdata has one archive for each released commit, which the real programs of that commit have written.
// State refers to cluster IDs, topic IDs and offsets, so an archive also holds the data of both clusters. Never replace the
// archive of a release. To add one, name it and its commit:
//
//	go test ./test/real/upgrade -run TestStoredState -record 0.2.0=HEAD
//
// The tests build earlier commits from the git history, so they need a full clone.
package upgrade
