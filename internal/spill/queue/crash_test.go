package queue

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const childVariable = "CAUSEWAY_SPILL_CHILD"

// checkpoint returns the offset that is committed in a directory, or 0 if there is none.
func checkpoint(t *testing.T, dir string) route.Offset {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "checkpoint"))
	if os.IsNotExist(err) {
		return 0
	}
	require.NoError(t, err)
	n, err := strconv.ParseInt(string(text), 10, 64)
	require.NoError(t, err)
	return route.Offset(n)
}

func store(dir string, at route.Offset) error {
	return program.ReplaceFile(filepath.Join(dir, "checkpoint"), []byte(strconv.FormatInt(int64(at), 10)))
}

// Spilled items must survive a crash. A child process adds and removes queue items as fast as it can. The test
// repeatedly kills it and restarts it in the same directory. Every item that the child reported as spilled must be on
// disk and intact. The items must follow the committed checkpoint without a missing range.
func TestKilledProcessLosesNothingThatItSpilled(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	if os.Getenv(childVariable) != "" {
		spillUntilKilled(t)
		return
	}
	rounds := 12
	if testkit.Long() {
		rounds = 200
	}
	dir, killed := t.TempDir(), 0
	for round := range rounds {
		spilled, lines := killAfter(t, dir, 50+rand.IntN(400))
		killed += lines
		from := checkpoint(t, dir)
		r := &rig{t: t, cfg: small(filepath.Join(dir, "spill"))}
		r.open(from)
		require.GreaterOrEqual(t, r.queue.Stats().Next, spilled, "round %d", round)
		lost, end := r.take()
		require.Empty(t, lost)
		require.GreaterOrEqual(t, end, spilled)
		require.NotContains(t, r.kinds(), SetAside)
		require.NotContains(t, r.kinds(), Corrupt)
		if round%3 == 0 { // remove items only after every third restart, so that the other restarts reread the same items
			require.NoError(t, store(dir, end))
		}
		r.crash()
	}
	require.Greater(t, killed, 50*rounds/2)
}

// killAfter starts the child process and kills it after a number of output lines. It returns the last offset that the
// child reported as spilled.
func killAfter(t *testing.T, dir string, enough int) (spilled route.Offset, lines int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	child := exec.CommandContext(ctx, os.Args[0], "-test.run", "^"+t.Name()+"$")
	child.Dir, child.Env = dir, append(os.Environ(), childVariable+"=1")
	child.Stderr = os.Stderr
	out, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	scanner := bufio.NewScanner(out)
	for scanner.Scan() {
		position, ok := strings.CutPrefix(scanner.Text(), "spilled ")
		require.True(t, ok, "unexpected output of the child process: %s", scanner.Text())
		n, err := strconv.ParseInt(position, 10, 64)
		require.NoError(t, err)
		spilled = max(spilled, route.Offset(n))
		lines++
		if lines == enough {
			require.NoError(t, child.Process.Kill())
		}
	}
	require.Error(t, child.Wait())
	require.GreaterOrEqual(t, lines, enough)
	return spilled, lines
}

// spillUntilKilled is the body of the child process. It spills to its working directory, and simulates a target that is
// sometimes fast and sometimes down.
func spillUntilKilled(t *testing.T) {
	t.Helper()
	const dir = "."
	cfg := small("spill")
	cfg.Limits.MemoryCapacity = 0 // the default of package spill
	cfg.SyncInterval = 5 * time.Millisecond
	s, err := Open(cfg, Deps{})
	require.NoError(t, err)
	q, err := s.Queue(orders, origin, checkpoint(t, dir))
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(t.Context()) })
	running.Go(func() { // simulates the target, which consumes the items
		for round := 0; ; round++ {
			take, err := q.Take()
			if err != nil {
				panic(err)
			}
			for range 5 + rand.IntN(100) {
				item, err := take.Next()
				if err != nil {
					continue
				}
				source{}.same(panics{}, item)
			}
			if round%4 == 3 {
				take.Rollback()
				continue
			}
			if commitAll(take) != nil {
				panic("end")
			}
			<-time.After(time.Duration(rand.IntN(20)) * time.Millisecond)
		}
	})
	for n := 0; ; n++ {
		p := q.Put()
		items := source{}.items(q.Stats().Next, 1+rand.IntN(5))
		for _, i := range items {
			p.Add(i)
		}
		if err := p.Commit(); err != nil {
			panic(err)
		}
		if s := q.Stats(); s.Fresh == 0 && s.Overflow > 0 {
			fmt.Fprintln(os.Stdout, "spilled", s.Next)
		}
		if n%50 == 49 {
			at := q.Stats().Committed
			if err := store(dir, at); err != nil {
				panic(err)
			}
			if err := q.Trim(at); err != nil {
				panic(err)
			}
		}
	}
}

// panics is a require.TestingT that terminates the process, so that any goroutine can use it.
type panics struct{}

func (panics) Errorf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
func (panics) FailNow()                          { panic("FailNow") }

// The test starts child processes concurrently. Between fork and exec, each child has copies of all open file
// descriptors, including that of the lock file.
func TestCloseUnlocksTheDirectoryImmediately(t *testing.T) {
	t.Parallel()
	var starting sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	starting.Go(func() {
		for ctx.Err() == nil {
			_ = exec.CommandContext(ctx, os.Args[0], "-test.run", "^$").Run() // the result is irrelevant
		}
	})
	cfg := small(t.TempDir())
	for range 1000 {
		s, err := Open(cfg, Deps{})
		if err != nil {
			t.Error(err)
			break
		}
		require.NoError(t, s.Close())
	}
	cancel()
	starting.Wait()
}
