package demo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/human"
)

// sourceLifetime is how long the source runs in a failover demo without a duration.
const sourceLifetime = 5 * time.Second

// playFailover takes the first two steps of a running story without a visitor, and prints a verdict.
func playFailover(ctx context.Context, s *story, after time.Duration) error {
	s.out.Printf("1. %s write to %s, and their consumer groups read there.",
		human.Plural(len(s.applications), "application"), sjc1)
	backoff.Sleep(ctx, after)
	if err := await(ctx, "group sync", func() bool { return s.current().Waiting == "" }); err != nil {
		return err
	}
	s.stopSource(ctx)
	s.out.Printf("2. %s was stopped. The applications have written %s there.",
		sjc1, human.Plural(s.totals().Written, "record"))

	s.out.Printf("3. causeway failover --to %s --yes", dca1)
	if err := s.cutOver(ctx, cutover.Request{Kind: cutover.Failover, To: dca1}); err != nil {
		return fmt.Errorf("the failover failed: %w", err)
	}
	s.out.Printf("4. The applications are restarted on %s.", dca1)
	if err := s.awaitNewRecords(ctx); err != nil {
		return err
	}

	totals := s.totals()
	s.out.Printf("verdict: the groups missed %s and repeated %s; %s has %s; %s stranded on %s",
		human.Plural(totals.Missed, "record"), human.Count(totals.Repeated),
		dca1, human.Plural(totals.Duplicates, "duplicate"), human.Count(totals.Stranded), sjc1)
	if totals.Missed > 0 || totals.Duplicates > 0 {
		return errors.New("the failover was not correct")
	}
	return nil
}
