package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/redact"
)

func newZooKeeper(stdout io.Writer) *cobra.Command {
	return group("zookeeper", "Manage the ZooKeeper nodes of a cluster", newZooKeeperSecure(stdout))
}

func newZooKeeperSecure(stdout io.Writer) *cobra.Command {
	var path, oldPasswordFile string
	cmd := &cobra.Command{
		Use: "secure", Short: "Apply the configured ACL to the existing ZooKeeper nodes of a cluster", Args: argsFromUsage,
		Example: `  causeway zookeeper secure --config causeway.yaml`,
		RunE: action(func(ctx context.Context) error {
			return secureZooKeeper(ctx, stdout, path, oldPasswordFile)
		}),
	}
	cmd.Flags().StringVar(&path, "config", "", "YAML `FILE` of the cluster's workers and controllers")
	cmd.Flags().StringVar(&oldPasswordFile, "old-password-file", "", "`FILE` with the previous password, after a password change")
	return cmd
}

// secureZooKeeper applies the configured ACL to the znodes that hold the coordination data and the offsets. It fails if
// the ACL cannot be applied to either tree of znodes.
func secureZooKeeper(ctx context.Context, stdout io.Writer, path, oldPasswordFile string) error {
	if path == "" {
		return &exitError{exitUsage, errors.New("--config: is required")}
	}
	f := config.Default()
	if err := f.Load(path); err != nil {
		return err
	}
	if f.OnKafka() {
		return config.InvalidValue("coordination.backend", config.BackendKafka, "stores nothing in ZooKeeper")
	}
	if err := errors.Join(f.ValidateCoordination(), f.ValidateOffsets(config.StoreZooKeeper, config.StoreFile)); err != nil {
		return err
	}
	oldPassword, err := conf.SecretOr("", oldPasswordFile)
	if err != nil {
		name, cause := redact.SecretFile(oldPasswordFile, err)
		return config.InvalidValue("--old-password-file", name, cause.Error())
	}
	trees, err := f.ZooKeeperTrees()
	if err != nil {
		return err
	}
	var errs []error
	for _, tree := range trees.InUse() {
		report, err := tree.Secure(ctx, oldPassword)
		if err != nil {
			errs = append(errs, fmt.Errorf("failed to secure %s in ZooKeeper %s: %w", tree.Path, tree.Address, err))
			continue
		}
		fmt.Fprintf(stdout, "%s: changed the ACL of %d of %s\n", tree.Path, report.Changed, human.Plural(report.Nodes, "node"))
	}
	return errors.Join(errs...)
}
