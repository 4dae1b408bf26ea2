// Package topicstate stores which topics a direction of a route has promoted, with their cutover offsets, and which
// topics have returned to it or are being rebuilt.
//
// The controller does not mirror a topic that has a Promotion. Only an undo, or a failback of the opposite direction,
// deletes it. The rows are in the checkpoint store, so they are lost or migrated only together with the checkpoints.
// docs/development/formats.md describes the stored format.
package topicstate
