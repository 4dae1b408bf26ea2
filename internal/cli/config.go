package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/mirrormaker2"
	"github.com/causeway-mirror/causeway/internal/printable"
)

func newConfig(stdout io.Writer) *cobra.Command {
	return group("config", "Validate, print or import the configuration of a mirror", newConfigValidate(stdout),
		newConfigShow(stdout), newConfigImport(stdout))
}

func newConfigValidate(stdout io.Writer) *cobra.Command {
	var f settingFlags
	var out output
	cmd := &cobra.Command{
		Use:   "validate",
		Short: "Validate the configuration file and flags without connecting to any cluster",
		Args:  argsFromUsage,
		RunE: action(func(ctx context.Context) error {
			file, err := f.loadAny()
			if err != nil {
				return err
			}
			if err = file.Server.ValidateExposure(ctx); err != nil {
				return err
			}
			return out.message(stdout, "valid")
		}),
	}
	f.registerAll(cmd)
	out.flag(cmd)
	return cmd
}

func newConfigShow(stdout io.Writer) *cobra.Command {
	var (
		flags  settingFlags
		routes routeSelector
		out    output
	)
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Print the effective configuration, including defaults, with secrets masked",
		Args:  argsFromUsage,
		RunE: action(func(ctx context.Context) error {
			s, err := flags.loadAny()
			if err != nil {
				return err
			}
			var shown any = s
			if routes.api.route != "" {
				selected, routeErr := routes.routes(ctx, &s, flags.config)
				if routeErr != nil {
					return routeErr
				}
				shown = selected[0]
			}
			text, err := yaml.Marshal(shown)
			if err != nil {
				return fmt.Errorf("failed to encode the configuration: %w", err)
			}
			if out == "json" {
				var doc any
				if err = yaml.Unmarshal(text, &doc); err != nil {
					return fmt.Errorf("failed to encode the configuration: %w", err)
				}
				return out.print(stdout, doc, nil)
			}
			err = printable.WriteDocument(stdout, text) // a configuration has no table format, so "table" prints YAML
			return err
		}),
	}
	flags.registerAll(cmd)
	routes.register(cmd)
	out.flag(cmd)
	return cmd
}

func newConfigImport(stdout io.Writer) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:   "import",
		Short: "Print the configuration that is equivalent to that of MirrorMaker 2",
		Args:  requireFlags(argsFromUsage, "mirrormaker2"),
		RunE:  action(func(context.Context) error { return importMirrorMaker(stdout, path) }),
	}
	cmd.Flags().StringVar(&path, "mirrormaker2", "",
		"`FILE` with properties, connectors (JSON) or KafkaMirrorMaker2 resources (YAML or JSON)")
	return cmd
}

func importMirrorMaker(stdout io.Writer, path string) error {
	result, err := mirrormaker2.ConvertFile(path)
	if err != nil {
		return config.InvalidValue("--mirrormaker2", path, err.Error())
	}
	err = printable.WriteDocument(stdout, result.YAML)
	for _, note := range result.Notes {
		if note.Kind == mirrormaker2.Unconverted {
			err = errors.Join(err, fmt.Errorf("%s: not converted: %s", path, note))
		}
	}
	return err
}
