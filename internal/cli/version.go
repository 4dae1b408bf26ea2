package cli

import (
	"context"
	"io"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/program"
)

type versionView struct {
	Version   string `json:"version"`
	Revision  string `json:"revision"`
	GoVersion string `json:"goversion"`
}

func newVersion(stdout io.Writer) *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use: "version", Short: "Print the version", Args: argsFromUsage,
		RunE: action(func(context.Context) error {
			v := versionView{Version: program.Version(), Revision: program.Revision(), GoVersion: runtime.Version()}
			return out.print(stdout, v, func(t *table) { t.row("causeway "+v.Version, v.Revision, v.GoVersion) })
		}),
	}
	out.flag(cmd)
	return cmd
}
