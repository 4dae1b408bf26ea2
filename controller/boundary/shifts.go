package boundary

import (
	"fmt"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Shifts describes the records from the source offset start on that may have other offsets on the target, or returns
// "". atEnd is true if the difference between the checkpoint's own offsets counts too.
func Shifts(checkpoint *offsets.Checkpoint, start route.Offset, atEnd bool) string {
	var details []string
	if shifts := checkpoint.Shifted(start); len(shifts) > 0 {
		details = append(details, route.DescribeShifts(shifts))
	}
	if atEnd {
		details = append(details, fmt.Sprintf("offset %d becomes %d", checkpoint.SourceOffset, checkpoint.TargetOffset))
	}
	return strings.Join(details, "; ")
}
