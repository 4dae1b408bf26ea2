package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/app/backend"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/redact"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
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

// secureZooKeeper applies the configured ACL to the znodes that hold the coordination data and the offsets of all
// routes. It fails if the ACL cannot be applied to one of those trees.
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
	trees, err := f.ZooKeeperTrees()
	if err != nil {
		return err
	}
	var errs []error
	done := map[[2]string]bool{}
	secure := func(trees ...zkconn.Tree) {
		for _, tree := range trees {
			if done[[2]string{tree.Address, tree.Path}] {
				continue
			}
			done[[2]string{tree.Address, tree.Path}] = true
			if report, err := tree.Secure(ctx, oldPassword); err != nil {
				errs = append(errs, fmt.Errorf("failed to secure %s in ZooKeeper %s: %w", tree.Path, tree.Address, err))
			} else {
				fmt.Fprintf(stdout, "%s: changed the ACL of %d of %s\n", tree.Path, report.Changed, human.Plural(report.Nodes, "node"))
			}
		}
	}
	// The deployment's own tree comes first. It holds the routes that were added at run time, and after a password change
	// it is unreadable until it has the new ACL.
	specs := f.RouteSpecs()
	if secure(trees.Coordination); len(errs) == 0 {
		stored, err := storedRoutes(ctx, &f)
		specs, errs = append(specs, stored...), append(errs, err)
	}
	for i := range specs {
		one, err := f.ForRoute(&specs[i])
		if err == nil {
			trees, err = one.ZooKeeperTrees()
		}
		if err != nil {
			errs = append(errs, config.PrefixEach(err, "route "+specs[i].Name+": "))
			continue
		}
		secure(trees.InUse()...)
	}
	return errors.Join(errs...)
}

// storedRoutes reads the routes that were added at run time from the coordination backend.
func storedRoutes(ctx context.Context, f *config.File) ([]control.RouteSpec, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	d := backend.NewDeployment(process.Config{}, f, hclog.NewNullLogger())
	defer d.Close()
	catalog, err := d.Connect(ctx, f, backend.Roles{Controller: true})
	if err != nil {
		return nil, err
	}
	stored, err := coordination.ReadRoutes(ctx, catalog)
	return stored.Routes, err
}
