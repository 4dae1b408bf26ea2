// Package translate translates source offsets to target offsets on the leader. The workers compute the translations.
// This package chooses the worker for each partition, and reads the committed offsets of a group.
//
// The result for a group has an entry for each committed offset in a mirrored or promoted topic. An entry has a target
// offset, or the reason why there is none.
package translate
