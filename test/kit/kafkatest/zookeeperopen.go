package kafkatest

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

// OpenZooKeeper starts a server outside a test, in a new directory under root. The caller must call Close.
func OpenZooKeeper(ctx context.Context, root string) (*ZooKeeper, error) {
	archive, err := classArchiveFor(ctx, Kafka3)
	if err != nil {
		return nil, err
	}
	return openZooKeeper(ctx, root, archive)
}

// Close kills the server and closes its proxy. It does not delete the data.
func (z *ZooKeeper) Close() error { return z.close() }

// Counters returns the numeric metrics reported by the server's `mntr` command, by name.
func (z *ZooKeeper) Counters(ctx context.Context) (map[string]float64, error) {
	response, err := z.sendCommand(ctx, "mntr")
	if err != nil {
		return nil, fmt.Errorf("read zookeeper metrics: %w", err)
	}
	counters := map[string]float64{}
	for line := range strings.Lines(response) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "\t")
		if n, err := strconv.ParseFloat(value, 64); err == nil { // skip non-numeric values
			counters[name] = n
		}
	}
	return counters, nil
}
