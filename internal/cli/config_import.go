package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/mirrormaker2"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

func newConfigImport(stdout io.Writer) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use: "import", Short: "Print the configuration that is equivalent to the properties file of MirrorMaker 2",
		Args: requireFlags(argsFromUsage, "mirrormaker2"),
		Long: "Print the configuration that is equivalent to the properties file of MirrorMaker 2.\n\n" +
			"Comments at the top list the properties that have no equivalent. Secrets are replaced with references to\n" +
			"environment variables or files. The exit code is 1 if the output must be edited before it is used.",
		RunE: action(func(context.Context) error { return importMirrorMaker(stdout, path) }),
	}
	cmd.Flags().StringVar(&path, "mirrormaker2", "", "the properties `FILE` of connect-mirror-maker.sh, such as mm2.properties")
	return cmd
}

func importMirrorMaker(stdout io.Writer, path string) error {
	properties, err := cluster.LoadProperties(path)
	if err != nil {
		return config.InvalidValue("--mirrormaker2", path, err.Error())
	}
	result, err := mirrormaker2.Convert(properties)
	if err != nil {
		return config.InvalidValue("--mirrormaker2", path, err.Error())
	}
	_, err = stdout.Write(result.YAML)
	for _, note := range result.Notes {
		if note.Kind == mirrormaker2.Unconverted {
			err = errors.Join(err, fmt.Errorf("%s: not converted: %s", path, note))
		}
	}
	return err
}
