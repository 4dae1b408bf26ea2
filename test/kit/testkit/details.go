package testkit

import (
	"slices"
	"strings"
)

// WithDetails adds --details to the arguments of `causeway` if its command prints a summary. A summary has no reasons, no
// steps and no offsets, so a test that reads those needs the flag. The journeys test the summaries.
func WithDetails(args []string) []string {
	line := strings.Join(args, " ") + " "
	for _, command := range []string{
		"status", "promote", "failover", "failback", "topics rebuild", "cutovers undo", "cutovers retire", "cutovers describe",
	} {
		if strings.HasPrefix(line, command+" ") {
			return slices.Insert(slices.Clone(args), len(strings.Fields(command)), "--details")
		}
	}
	return args
}
