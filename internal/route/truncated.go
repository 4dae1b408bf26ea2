package route

import "fmt"

// TruncatedError means that a checkpoint is past the log end offset of its source partition. Such a partition has no
// lag, but it is not caught up.
type TruncatedError struct {
	Partition       Partition
	Checkpoint, End Offset
}

func (e *TruncatedError) Error() string {
	return fmt.Sprintf("the checkpoint of %s (offset %d) is past the log end offset of the source (%d): "+
		"the source log was truncated or the topic was recreated", e.Partition, e.Checkpoint, e.End)
}
