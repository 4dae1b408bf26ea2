package spill

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Position is the source side of a committed checkpoint. The spill directory has one for each partition of the worker, so
// that a process can spill while it cannot read the state. It decides only what is fetched to disk, never what is sent.
type Position struct {
	Topic       string         `json:"topic"`
	Partition   int32          `json:"partition"`
	Origin      string         `json:"origin"` // see Manager.NewPartition
	Offset      route.Offset   `json:"offset"`
	LeaderEpoch int32          `json:"leader_epoch"`
	SourceMarks route.LogMarks `json:"source_marks,omitzero"`
}

// Source returns the source partition.
func (p Position) Source() route.Partition {
	return route.Partition{Topic: p.Topic, Partition: p.Partition}
}

// positionsPath returns the path of the positions file. It is in a subdirectory, because the files of the spill
// directory itself count as spilled bytes.
func positionsPath(dir string) string { return filepath.Join(dir, "resume", "positions.json") }

func readPositions(dir string) ([]Position, error) {
	text, err := os.ReadFile(positionsPath(dir))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var positions []Position
	if err := format.Decode(text, &positions); err != nil {
		return nil, fmt.Errorf("read %s: %w", positionsPath(dir), err)
	}
	return positions, nil
}

// Positions returns the positions that this process or an earlier one has saved last. It does no I/O.
func (m *Manager) Positions() map[route.Partition]Position {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make(map[route.Partition]Position, len(m.positions))
	for _, p := range m.positions {
		all[p.Source()] = p
	}
	return all
}

// SavePositions replaces the saved positions, and keeps the slice. It writes nothing if they are unchanged. Calls must not
// overlap.
func (m *Manager) SavePositions(positions []Position) error {
	slices.SortFunc(positions, func(a, b Position) int { return a.Source().Compare(b.Source()) })
	m.mu.Lock()
	unchanged := slices.Equal(positions, m.positions)
	m.mu.Unlock()
	if unchanged {
		return nil
	}

	text, err := json.Marshal(positions)
	if err != nil {
		return err
	}
	path := positionsPath(m.cfg.Spill.Dir)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := program.ReplaceFile(path, text); err != nil {
		return err
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.positions = positions
	return nil
}
