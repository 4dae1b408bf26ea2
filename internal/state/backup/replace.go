package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/state/convert"
)

// This file decides whether a new backup may replace an earlier one. A route that has continued after the loss of its
// state is complete again, but only the earlier file has the topics, routes and settings that nobody has added again.

// Replacement describes what would be lost if a new backup replaced a file.
type Replacement struct {
	// Lacks names one thing that only the file has, or is empty.
	Lacks string
	// StateLost is set if a route has lost its state since the file was written.
	StateLost bool

	suffix string
}

// CompareWithFile compares the routes of a new backup with the backup in a file. Nothing would be lost if the file does
// not exist, or is not a backup.
func CompareWithFile(ctx context.Context, path string, now []state.Snapshot) (Replacement, error) {
	var replacement Replacement
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		return replacement, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return replacement, err
	}

	for objects := json.NewDecoder(bytes.NewReader(text)); ; {
		var object json.RawMessage
		if objects.Decode(&object) != nil {
			return replacement, nil //nolint:nilerr // the rest of the file is not a backup
		}
		earlier, err := convert.Backup(ctx, object)
		if format.IsNewer(err) {
			return Replacement{Lacks: "state of a newer release", suffix: suffixOf(info.ModTime())}, nil
		}
		if err != nil || earlier.Version == 0 {
			return replacement, nil //nolint:nilerr // the rest of the file is not a backup
		}
		replacement.suffix = suffixOf(earlier.Time)
		i := slices.IndexFunc(now, func(s state.Snapshot) bool { return s.ID() == earlier.ID() })
		if i < 0 {
			replacement.Lacks = "route " + earlier.ID().String()
		} else {
			replacement.compare(&earlier, &now[i])
		}
	}
}

func suffixOf(written time.Time) string { return "." + written.UTC().Format("20060102T150405.000Z") }

// compare adds the differences between two backups of a route. A store never loses a checkpoint or a document, and a
// route keeps its producer ID, unless the state is lost.
func (r *Replacement) compare(earlier, now *state.Snapshot) {
	checkpoints := checkpointsOf(now.Store)
	known := map[string]bool{}
	for p := range checkpoints {
		known[p.Topic] = true
	}
	for _, name := range now.Excluded {
		known[name] = true
	}
	for i := range now.Topics {
		known[now.Topics[i].Topic] = true
	}
	for i := range earlier.Topics {
		if name := earlier.Topics[i].Topic; !known[name] { // on ZooKeeper, an operator may also have removed the topic
			r.Lacks = fmt.Sprintf("topic %s of route %s", name, now.ID())
			r.StateLost = r.StateLost || len(known) == 0
		}
	}

	if earlier.Store == nil {
		return
	}
	for p := range checkpointsOf(earlier.Store) {
		if !checkpoints[p] {
			r.Lacks = fmt.Sprintf("the checkpoint of %s of route %s", p, now.ID())
			r.StateLost = true
		}
	}
	if now.Store != nil {
		producerID := earlier.Store.Route.ProducerID
		otherProducer := producerID >= 0 && producerID != now.Store.Route.ProducerID
		r.StateLost = r.StateLost || otherProducer || len(earlier.Store.Documents) > len(now.Store.Documents)
	}
}

// Keep copies a file to a name with the time of its backup, if something would be lost without it. It returns that name,
// or "". The file stays in place, so that a failure to replace it changes nothing.
func (r Replacement) Keep(path string) (string, error) {
	if r.Lacks == "" && !r.StateLost {
		return "", nil
	}
	kept := path + r.suffix
	if _, err := os.Stat(kept); err == nil { // an earlier attempt has made the copy, and may have replaced the file
		return kept, nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return kept, program.ReplaceFile(kept, text)
}
