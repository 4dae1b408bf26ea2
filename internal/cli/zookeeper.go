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
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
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

// secureZooKeeper implements `causeway zookeeper secure`.
func secureZooKeeper(ctx context.Context, stdout io.Writer, path, oldPasswordFile string) error {
	if path == "" {
		return &exitError{exitUsage, errors.New("--config: is required")}
	}
	f := config.Default()
	if err := f.Load(path); err != nil {
		return err
	}
	if !f.OnZooKeeper() {
		return config.InvalidValue("coordination.backend", f.Coordination.Backend, "stores nothing in ZooKeeper")
	}
	if err := errors.Join(f.ValidateCoordination(), f.ValidateOffsets()); err != nil {
		return err
	}
	oldPassword, err := conf.SecretOr("", oldPasswordFile)
	if err != nil {
		name, cause := redact.SecretFile(oldPasswordFile, err)
		return config.InvalidValue("--old-password-file", name, cause.Error())
	}
	return zookeeper.Secure(ctx, &f, oldPassword, func(tree zkconn.Tree, report zkconn.Report) {
		fmt.Fprintf(stdout, "%s: changed the ACL of %d of %s\n", tree.Path, report.Changed, human.Plural(report.Nodes, "node"))
	})
}
