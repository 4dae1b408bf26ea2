package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/api"
)

// confirmTargets makes the workers check that the target still has the records of a topic ("" means all topics) that it
// acknowledged. It skips workers whose API has never responded.
func (c *crew) confirmTargets(ctx context.Context, workers map[string]bool, topic string) error {
	last := c.last.Load()
	if last == nil {
		return nil
	}
	addresses, err := c.directory.Workers(ctx)
	if err != nil {
		return fmt.Errorf("find the workers: %w", err)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(workersAtOnce)
	for id, at := range addresses {
		if _, responded := last.answered[id]; !responded || !workers[id] {
			continue
		}
		group.Go(func() error {
			if err := c.confirmTarget(ctx, at.Address, topic); err != nil {
				return fmt.Errorf("worker %s: %w", id, err)
			}
			return nil
		})
	}
	return group.Wait()
}

// confirmTarget runs a wait on one worker that allows any lag, so that only its other checks remain.
func (c *crew) confirmTarget(ctx context.Context, address, topic string) error {
	const timeout = workerTimeout * 4 / 5 // the worker must respond before the client gives up
	q := url.Values{"topic": {topic}, "lag": {strconv.FormatInt(math.MaxInt64, 10)}, "timeout": {timeout.String()}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address+"/api/v1/wait?"+q.Encode(), http.NoBody)
	if err != nil {
		return err
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	result := api.Waited{LagRecords: -1}
	_ = json.NewDecoder(io.LimitReader(resp.Body, mostAnswer)).Decode(&result) // the status alone is enough
	switch code := resp.StatusCode; {
	case code == http.StatusOK:
	case code == http.StatusNotFound, code == http.StatusRequestTimeout && result.LagRecords >= 0:
		// The worker does not run some partitions, such as paused ones. The controller has checked their states itself.
	default:
		return fmt.Errorf("%s (HTTP %d)", result.Message, code)
	}
	return nil
}
