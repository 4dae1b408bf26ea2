package lines

import (
	"io"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// NewLogger is the log of a program; format is text or json. What is named audit below it is written at every level but off: who wants a quiet
// log has not asked to forget who changed what.
func NewLogger(name, level, format string, w io.Writer) hclog.Logger {
	least := hclog.LevelFromString(level)
	return hclog.New(&hclog.LoggerOptions{
		Name: name, Level: least, JSONFormat: format == "json", Output: w, IndependentLevels: true,
		SubloggerHook: func(sub hclog.Logger) hclog.Logger {
			if strings.HasSuffix(sub.Name(), ".audit") && least != hclog.Off {
				sub.SetLevel(hclog.Info)
			}
			return sub
		},
	})
}
