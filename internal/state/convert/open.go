package convert

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

var (
	// errUnreadable marks state that no retry can convert.
	errUnreadable = errors.New("it cannot be read")
	// ErrInUse means that older state cannot be converted, because processes of the older release still use it.
	ErrInUse = fmt.Errorf("it has format 1, which this release converts to format %d only while no process uses it",
		format.Current)
)

// Open returns when the state has the current format and stores its number. It waits while the backend is unavailable. An
// error means that the state must not be used, or that ctx has ended. Several processes may call it at the same time.
func (p Place) Open(ctx context.Context, log hclog.Logger) error {
	others := witness{}
	return p.retry(ctx, log, func() error { return p.convert(ctx, log, others) })
}

// Await is like Check, but waits while the backend is unavailable.
func (p Place) Await(ctx context.Context, log hclog.Logger) error {
	return p.retry(ctx, log, func() error {
		_, err := p.check(ctx)
		return err
	})
}

func (p Place) retry(ctx context.Context, log hclog.Logger, try func() error) error {
	var inUseSince time.Time
	logged := false
	for pause := backoff.New(100*time.Millisecond, time.Second); ; {
		err := try()
		if err == nil {
			return nil
		}
		err = fmt.Errorf("cannot use the state in %s: %w", p.Name, err)

		inUse := errors.Is(err, ErrInUse)
		if inUse && inUseSince.IsZero() {
			inUseSince = time.Now()
		}
		stillInUse := inUse && time.Since(inUseSince) > max(2*p.SessionTimeout, witnessTime)
		if stillInUse || format.IsNewer(err) || errors.Is(err, errUnreadable) || ctx.Err() != nil {
			return err
		}

		if !logged && !errors.Is(err, offsets.ErrConflict) { // a conflict means that another process converts too
			logged = true
			log.Warn("failed to check the format of the state; retrying", "error", err)
		}
		if pause.Wait(ctx) != nil {
			return err
		}
	}
}

// convert makes one attempt. It stores the number last, so the next attempt finishes an interrupted one.
func (p Place) convert(ctx context.Context, log hclog.Logger, others witness) error {
	current, err := p.check(ctx)
	if err != nil || current {
		return err
	}
	directions, err := p.read(ctx)
	if err != nil {
		return err
	}
	format2Runs := others.seesFormat2(directions)
	writes, err := p.plan(ctx, directions, format2Runs)
	if err != nil {
		return err
	}

	if len(writes) > 0 && !format2Runs {
		if err = p.requireStopped(ctx); err != nil {
			return err
		}
	}
	for _, write := range writes {
		if err = write(ctx); err != nil {
			return err
		}
	}

	number := []byte(strconv.Itoa(format.Current))
	if err = swap(ctx, p.Number, nil, number); err != nil {
		return err
	}
	if len(writes) > 0 {
		log.Info("converted the state", "state", p.Name, "from_format", 1, "to_format", format.Current)
	}
	return nil
}

// plan returns the writes of the conversion, in order.
func (p Place) plan(ctx context.Context, directions []direction, format2Runs bool) ([]func(context.Context) error, error) {
	var writes []func(context.Context) error
	for _, d := range directions {
		rule := keepRunning
		if hasFormat1Tables(d.stored) && !format2Runs {
			rule = endRunning
		}
		converted, err := convertDirection(ctx, route.ParseStorageKey(d.key).Direction, d.stored, rule)
		if err != nil {
			return nil, fmt.Errorf("%w: route %s: %w", errUnreadable, d.key, err)
		}
		for _, changes := range stages(d.stored, converted) {
			writes = append(writes, func(ctx context.Context) error { return d.store.SwapRaw(ctx, d.stored, changes) })
		}
	}

	if p.Catalog == nil {
		return writes, nil
	}
	catalog, err := p.Catalog.Read(ctx)
	if err != nil {
		return nil, err
	}
	if converted := Routes(catalog); !bytes.Equal(converted, catalog) {
		writes = append(writes, func(ctx context.Context) error { return swap(ctx, p.Catalog, catalog, converted) })
	}
	return writes, nil
}

// requireStopped returns ErrInUse while a process runs. A process of format 1 would not notice the conversion, and would
// store values that nothing converts.
func (p Place) requireStopped(ctx context.Context) error {
	if p.Running == nil {
		return nil
	}
	running, err := p.Running(ctx)
	if err != nil {
		return fmt.Errorf("list the processes that use it: %w", err)
	}
	if len(running) == 0 {
		return nil
	}
	slices.Sort(running)
	return fmt.Errorf("%w; stop all processes of the earlier release (%s), and try again "+
		"(see docs/guides/operations.md#upgrade)", ErrInUse, human.FirstNames(running))
}

// stages divides the differences between two states, so that a crash between any two writes loses nothing. The copies of
// the originals come first. A document is replaced or deleted only after all that is derived from it has been stored.
func stages(old, next offsets.Raw) []offsets.Raw {
	originals := offsets.NewRaw()
	derived := offsets.NewRaw()
	replaced := offsets.NewRaw()
	deleted := offsets.NewRaw()
	for name, text := range next.Documents {
		switch {
		case bytes.Equal(old.Documents[name], text):
		case isOriginal(name):
			originals.Documents[name] = text
		case isDerived(name):
			derived.Documents[name] = text
		default:
			replaced.Documents[name] = text
		}
	}
	for partition, text := range next.Checkpoints {
		if !bytes.Equal(old.Checkpoints[partition], text) {
			replaced.Checkpoints[partition] = text
		}
	}
	for name := range old.Documents {
		if next.Documents[name] == nil {
			deleted.Documents[name] = nil
		}
	}

	isEmpty := func(stage offsets.Raw) bool { return len(stage.Documents)+len(stage.Checkpoints) == 0 }
	return slices.DeleteFunc([]offsets.Raw{originals, derived, replaced, deleted}, isEmpty)
}

// swap replaces a value if it is still old.
func swap(ctx context.Context, value Value, old, next []byte) error {
	return value.Update(ctx, func(stored []byte) ([]byte, error) {
		if !bytes.Equal(stored, old) && !bytes.Equal(stored, next) {
			return stored, offsets.ErrConflict
		}
		return next, nil
	})
}
