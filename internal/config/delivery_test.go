package config

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestAtLeastOnceRejectsSettingsThatNeedAProducerID(t *testing.T) {
	t.Parallel()
	require.Empty(t, validateAll(func(f *File) { f.Route.Delivery = route.AtLeastOnce }))
	for key, change := range map[string]func(*File){
		"route.preserve_offsets": func(f *File) { f.Route.PreserveOffsets = true },
		"route.loops":            func(f *File) { f.Route.Loops = LoopsDrop },
	} {
		require.Empty(t, validateAll(change))
		require.Contains(t, validateAll(func(f *File) { change(f); f.Route.Delivery = route.AtLeastOnce }), key)
	}
}

func TestUnknownTargetCodecIsRejected(t *testing.T) {
	t.Parallel()
	require.Contains(t, validateAll(func(f *File) { f.Route.TargetCodecs = []string{"gzip", "zip"} }), "route.target_codecs[1]")
}
