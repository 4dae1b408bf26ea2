package convert_test

import (
	"context"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/state/convert"
)

func TestStateOfFormat2GetsOnlyTheNumber(t *testing.T) {
	t.Parallel()
	s := newStored(t)
	s.setCheckpoint(forward, "orders", `"fingerprint":"1:ab","mode":{"seed":true},"producer_start":{"offset":7}`)
	s.set("offsets/default/checkpoints/damaged/0", "{")
	s.setRows(forward, "schemas", map[string]string{"registry": `{"separated":true,"reserved_id":1000000}`})
	s.setRows(forward, "cutover-plans", map[string]string{"p1": `{"state":"running","data":{"accept":["not_checked"]}}`})
	s.set("catalog", `{"v":1,"routes":[{"name":"x","source":"a","target":"b"}],"uses":{"x":"unlisted"}}`)
	want := s.all()
	want["format"] = "2"

	place := convert.InStore(s)
	place.Running = func(context.Context) ([]string, error) { return []string{"host"}, nil }
	require.NoError(t, openPlace(t.Context(), place))
	require.Equal(t, want, s.all())
}

func TestNewerStateIsRefusedAndUnchanged(t *testing.T) {
	t.Parallel()
	for key, value := range map[string]string{
		"format":                                "3",
		"offsets/default/checkpoints/orders/0":  `{"v":2}`,
		"offsets/default/documents/topics-07":   `{"v":2}`,
		"offsets/removed/documents/anything-00": `{"rows":{},"v":2}`,
	} {
		for name, before := range map[string]func(stored){"without a number": func(stored) {}, "with a number": stored.open} {
			t.Run(key+" "+name, func(t *testing.T) {
				t.Parallel()
				s := inFormat1(t)
				before(s)
				s.set(key, value)
				want := s.all()

				err := openPlace(t.Context(), convert.InStore(s))
				require.True(t, format.IsNewer(err), "%v", err)
				require.ErrorContains(t, err, "format 2")
				require.ErrorContains(t, err, s.dir)
				require.NotRegexp(t, "corrupt|damaged", strings.ReplaceAll(err.Error(), s.dir, ""))
				require.Equal(t, want, s.all())
			})
		}
	}
}

// crashing stores single keys, and ends the process before the write that follows the last allowed one.
type crashing struct {
	kv.Store

	allowed int
	crash   context.CancelFunc
}

func (c *crashing) Update(ctx context.Context, keys []string, change kv.Change) error {
	for _, key := range keys {
		if c.allowed == 0 {
			c.crash()
			return ctx.Err()
		}
		c.allowed--
		if err := c.Store.Update(ctx, []string{key}, change); err != nil {
			return err
		}
	}
	return nil
}

func TestConversionSurvivesACrashAfterEachWrite(t *testing.T) {
	t.Parallel()
	whole := inFormat1(t)
	whole.open()
	for writes := 0; ; writes++ {
		s := inFormat1(t)
		ctx, crash := context.WithCancel(t.Context())
		err := openPlace(ctx, convert.InStore(&crashing{Store: s, allowed: writes, crash: crash}))
		crash()
		if err == nil {
			require.Greater(t, writes, 10)
			return
		}
		require.NotContains(t, s.all(), "format")
		s.open()
		require.Equal(t, whole.all(), s.all(), "after %d writes", writes)
	}
}

func TestProcessesConvertAtTheSameTime(t *testing.T) {
	t.Parallel()
	alone := inFormat1(t)
	alone.open()
	s := inFormat1(t)
	errs := make([]error, 4)
	var processes sync.WaitGroup
	for i := range errs {
		processes.Go(func() { errs[i] = openPlace(t.Context(), convert.InStore(s)) })
	}
	processes.Wait()
	require.Equal(t, make([]error, 4), errs)
	require.Equal(t, alone.all(), s.all())
}

func TestConversionKeepsTheOriginals(t *testing.T) {
	t.Parallel()
	s := inFormat1(t)
	before := s.all()
	s.open()
	after := s.all()

	maps.DeleteFunc(before, func(key, value string) bool { return !strings.Contains(key, "/documents/") || after[key] == value })
	require.NotEmpty(t, before)
	for key, value := range before {
		require.Equal(t, value, after[strings.Replace(key, "/documents/", "/documents/format-1-", 1)], key)
	}
	require.JSONEq(t, `{"fingerprint":"","producer_start":{"offset":7,"leader_epoch":2}}`, s.row(reverse, "format-1-checkpoints", "orders/0"))
}

func TestStateOfFormat1IsNotConvertedWhileItIsInUse(t *testing.T) {
	t.Parallel()
	// open starts a process while another one is a member for some time.
	open := func(s stored, member time.Duration) error {
		until := time.Now().Add(member)
		place := convert.InStore(s)
		place.SessionTimeout = 10 * time.Second
		place.Running = func(context.Context) ([]string, error) {
			if time.Now().Before(until) {
				return []string{"old-host"}, nil
			}
			return nil, nil
		}
		return openPlace(s.t.Context(), place)
	}

	synctest.Test(t, func(t *testing.T) {
		s := inFormat1(t)
		want := s.all()
		err := open(s, time.Hour)
		require.ErrorIs(t, err, convert.ErrInUse)
		require.ErrorContains(t, err, "old-host")
		require.Equal(t, want, s.all())

		require.NoError(t, open(s, 10*time.Second), "a process that was killed stays a member for one session")

		s = inFormat1(t)
		s.setRows(forward, "recovery-point", map[string]string{"route": `{}`})
		require.ErrorIs(t, open(s, time.Hour), convert.ErrInUse, "the deployment has returned to format 1")

		time.AfterFunc(10*time.Second, func() { s.setRows(forward, "recovery-point", map[string]string{"route": `{"assignment":1}`}) })
		require.NoError(t, open(s, time.Hour), "the leader has format 2")
	})
}

func TestDamagedDocumentIsLeftToItsReader(t *testing.T) {
	t.Parallel()
	for _, table := range []string{"gaps", "keys", "schemas", "cutover-plans", "target-topics"} {
		for _, damaged := range []string{`{"v":1,"ro`, `{"v":1,"rows":null}`, `{"v":1,"rows":{"key":7}}`} {
			s := inFormat1(t)
			key := "offsets/default/documents/" + table + "-00"
			s.set(key, damaged)
			s.open()
			require.Equal(t, damaged, s.all()[key])
			require.Contains(t, s.records(forward), "orders")
		}
	}
}

func TestUnreadablePromotionsAreRefused(t *testing.T) {
	t.Parallel()
	s := inFormat1(t)
	s.set("offsets/default/documents/cutovers-00", "{")
	want := s.all()
	require.Regexp(t, "format 1.*format 2; restore a backup", openPlace(t.Context(), convert.InStore(s)))
	require.Equal(t, want, s.all())
}
