package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/cli/verify"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/offsets/bolt"
)

// exitIncomparable is the exit code of verify when the clusters could not be compared.
const exitIncomparable = 2

type verifyCommand struct {
	flags   settingFlags
	out     output
	from    string
	sample  float64
	timeout time.Duration
	stdout  io.Writer
	stderr  io.Writer
}

func newVerify(stdout, stderr io.Writer) *cobra.Command {
	v := &verifyCommand{stdout: stdout, stderr: stderr}
	cmd := &cobra.Command{
		Use: "verify", Short: "Compare both clusters record by record (exit code 0: equal, 1: different, 2: could not compare)", Args: argsFromUsage,
		Example: `  causeway verify --source kafka-a:9092 --target kafka-b:9092 --topics 'orders,payments\..*'`,
		RunE:    action(v.run),
	}
	v.flags.clusterFlags(cmd)
	v.out.flag(cmd)
	cmd.Flags().StringVar(&v.flags.state, "state", standaloneDefaults().Offsets.Dir, "state directory `DIR` of the standalone mirror, for --from checkpoint")
	cmd.Flags().StringVar(&v.from, "from", "earliest", "start `POSITION` of the comparison: earliest or checkpoint")
	cmd.Flags().Float64Var(&v.sample, "sample", 1, "fraction of each topic's partitions to compare; at least one partition is compared")
	cmd.Flags().DurationVar(&v.timeout, "timeout", 30*time.Second, "how long to wait for a record that is missing on the target")
	cmd.Flags().BoolVar(&v.flags.preserveOffsets, "preserve-offsets", false, "also require every record to have the same offset on both clusters")
	choices(cmd, "from", "earliest", "checkpoint")
	return cmd
}

func (v *verifyCommand) run(ctx context.Context) error {
	s, err := v.settings()
	if err != nil {
		return &exitError{exitIncomparable, err}
	}
	if s.Clustered() && len(v.flags.topics) == 0 {
		fmt.Fprintln(v.stderr, "only topics that match route.topics.include are compared; use --topics to compare topics that were added manually")
	}
	found, err := v.compare(ctx, &s)
	for _, warning := range found.Warnings {
		fmt.Fprintln(v.stderr, "warning: "+warning)
	}
	if err != nil {
		return &exitError{exitIncomparable, fmt.Errorf("could not compare: %w", err)}
	}
	if err := v.out.print(v.stdout, found, func(t *table) { t.row(found.String()) }); err != nil {
		return err
	}
	switch {
	case found.Difference != "" || len(found.AtRisk) > 0:
		return &exitError{exitFailure, nil}
	case !found.Equal:
		return &exitError{exitIncomparable, nil}
	}
	return nil
}

// settings loads the configuration and validates the flags of verify.
func (v *verifyCommand) settings() (config.File, error) {
	s, err := v.flags.loadAny()
	errs := []error{err, config.OneOf("--from", v.from, "earliest", "checkpoint"), config.Positive("--timeout", conf.Duration(v.timeout))}
	if !(v.sample > 0 && v.sample <= 1) {
		errs = append(errs, config.InvalidValue("--sample", fmt.Sprint(v.sample), "must be more than 0 and at most 1"))
	}
	if s.Clustered() && v.from == "checkpoint" {
		errs = append(errs, config.InvalidValue("--from", v.from, "works only in standalone mode, because a cluster stores its checkpoints in ZooKeeper or Kafka; use --from earliest"))
	}
	if s.Clustered() { // a configuration for cluster mode may list no topics, but verify needs them
		errs = append(errs, requireTopics(&s))
	}
	return s, errors.Join(errs...)
}

func (v *verifyCommand) compare(ctx context.Context, s *config.File) (found verify.Result, err error) {
	cfg := verify.Config{File: s, Timeout: v.timeout, Sample: v.sample}
	if v.from == "checkpoint" {
		// Check that the checkpoint file exists, because opening the store would create it.
		if _, err = os.Stat(filepath.Join(s.Offsets.Dir, bolt.FileName)); err != nil {
			return found, fmt.Errorf("no checkpoints in --state %s: %w", s.Offsets.Dir, err)
		}
		store, err := bolt.Open(s.Offsets.Dir)
		if err != nil {
			return found, fmt.Errorf("%w; stop the standalone mirror first", err)
		}
		defer store.Close()
		cfg.Checkpoints = store.Load
	}
	return verify.Run(ctx, cfg)
}
