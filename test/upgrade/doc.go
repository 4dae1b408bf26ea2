// Package upgrade tests that the current programs resume from the state that an older release wrote.
//
// The directory testdata has one archive for each release, with the state that the release wrote with each backend.
// Never change the archive of a published release. To write the archive of the current version, run:
//
//	go test ./test/upgrade -run TestStoredState -record
//
// Another test replaces running programs of a commit before 0.1.0. It builds the old programs from the Git history and
// caches them next to the Kafka jars. It is skipped if the clone does not contain the old commit.
package upgrade
