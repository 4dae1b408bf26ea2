// Package upgrade tests that the current programs resume from the state that an older release wrote.
//
// The directory testdata has one archive for each release, with the state that the release wrote with each backend.
// Never change the archive of a published release. To write the archive of the current version, run:
//
//	go test ./test/real/upgrade -run TestStoredState -record
package upgrade
