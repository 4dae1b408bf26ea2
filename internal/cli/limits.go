package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/human"
)

// limits is the rate limit of a topic or partition, in the API's format. 0 means no limit.
type limits struct {
	Records int32 `json:"records_per_second"`
	Bytes   int64 `json:"bytes_per_second"`
}

func limitFlags() []string { return []string{"records-per-second", "bytes-per-second"} }

func (l *limits) flag(cmd *cobra.Command) {
	names := limitFlags()
	cmd.Flags().Var(number{&l.Records, 0}, names[0], "limit of `N` records per second; 0 or unset means no limit")
	cmd.Flags().Var((*conf.Bytes)(&l.Bytes), names[1], "limit of `SIZE` bytes per second, such as 10MiB; 0 or unset means no limit")
}

// String describes the limits.
func (l *limits) String() string {
	var parts []string
	if l.Records > 0 {
		parts = append(parts, human.Count(int64(l.Records))+" records/s")
	}
	if l.Bytes > 0 {
		text := conf.Bytes(l.Bytes).String()
		if !strings.HasSuffix(text, "B") { // the size is not a multiple of any unit
			text += " bytes"
		}
		parts = append(parts, text+"/s")
	}
	if parts == nil {
		return "no limit"
	}
	return "at most " + strings.Join(parts, " and ")
}
