package cli

import (
	"cmp"
	"context"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/cli/bundle"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
)

func newSupportBundle(stdout io.Writer) *cobra.Command {
	var (
		path    string
		cpuTime time.Duration
	)
	return mutation{
		use: "support-bundle", short: "Save the status, events and masked configuration of all routes, and profiles, to one file", args: argsFromUsage,
		flags: func(cmd *cobra.Command) {
			cmd.Flags().StringVarP(&path, "output", "o", "", "the tar.gz `FILE` to write (default: causeway-support-TIME.tar.gz)")
			cmd.Flags().DurationVar(&cpuTime, "cpu-profile", 5*time.Second, "how long to record the CPU profile if server.pprof is set; 0 omits that profile")
			cmd.Flag("route").Usage = "collect only the route with this `NAME`"
		},
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			if cpuTime < 0 || cpuTime > api.MaxProfileTime {
				return "", config.InvalidValue("--cpu-profile", cpuTime.String(), "must be between 0 and "+api.MaxProfileTime.String())
			}
			now := time.Now().UTC()
			name := "causeway-support-" + now.Format("20060102T150405Z")
			path = cmp.Or(path, name+".tar.gz")
			collected, err := bundle.Collect(ctx, c, cpuTime)
			if err != nil {
				return "", err
			}
			archive, err := collected.Archive(name, now)
			if err != nil {
				return "", err
			}
			if err = program.ReplaceFile(path, archive); err != nil {
				return "", config.InvalidValue("--output", path, "cannot be written: "+causeOf(err).Error())
			}
			return strings.Join(append([]string{path + ": support bundle written"}, collected.Failures...), "\n  missing "), nil
		},
	}.command(stdout)
}
