// Package boundary stops the writes of the workers to promoted partitions, and finds the cutover offsets.
//
// The boundary of a partition is the pair of offsets up to which the source and the target have the same records:
//
//	source  │ mirrored records │ stranded tail
//	target  │ their copies     │ records that applications have written since the cutover
//	                           ▲ boundary
//
// A failback copies the target's records from the boundary on. If the boundary is too early, the source gets its own
// records a second time. If it is too late, records of applications are never copied.
//
// The stored checkpoint is not the boundary. A worker can crash after the target has acknowledged a batch and before
// it has stored the checkpoint. A frozen worker can send a batch minutes later. Either cluster can lose its newest
// records in an unclean leader election. The boundary is therefore found in three stages:
//
//  1. [Fence] makes the target reject all further batches of the workers.
//  2. [FindEndings] reads where the copies end on the target. Like the fence it needs only the target, so a failover
//     can run it. The result is stored with the promotion.
//  3. [FindBoundaries] compares both logs around that ending, once the source can be read. That can be days later.
//
// Each stage can be repeated, also by another leader. seed.go turns a boundary into the first checkpoint of a failback
// or of an undo.
package boundary
