package config

import (
	"errors"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// AtLeastOnce reports whether the route writes without an idempotent producer.
func (f *File) AtLeastOnce() bool { return f.Route.Delivery == route.AtLeastOnce }

// validateDelivery validates route.delivery, and rejects the settings that need an idempotent producer.
func (f *File) validateDelivery() error {
	if !f.AtLeastOnce() {
		return OneOf("route.delivery (--delivery)", f.Route.Delivery, route.ExactlyOnce, route.AtLeastOnce)
	}
	var errs []error
	reject := func(key, value, why string) {
		errs = append(errs, InvalidValue(key, value, "cannot be combined with route.delivery: at-least-once, because "+why))
	}
	if f.Route.Loops == LoopsDrop {
		reject("route.loops", LoopsDrop, "the opposite route recognizes mirrored records by their producer ID")
	}
	if f.Route.PreserveOffsets {
		reject("route.preserve_offsets (--preserve-offsets)", "true", "a record that is stored twice shifts all later offsets")
	}
	return errors.Join(errs...)
}

// TargetCodecs parses route.target_codecs.
func (f *File) TargetCodecs() ([]batch.Codec, error) {
	known := []batch.Codec{batch.None, batch.Gzip, batch.Snappy, batch.Lz4, batch.Zstd}
	var codecs []batch.Codec
	for i, name := range f.Route.TargetCodecs {
		at := slices.IndexFunc(known, func(c batch.Codec) bool { return c.String() == name })
		if at < 0 {
			return nil, InvalidValue(fmt.Sprintf("route.target_codecs[%d] (--target-codecs)", i), name, "must be none, gzip, snappy, lz4 or zstd")
		}
		codecs = append(codecs, known[at])
	}
	return codecs, nil
}

func (f *File) validateTargetCodecs() error {
	_, err := f.TargetCodecs()
	return err
}
