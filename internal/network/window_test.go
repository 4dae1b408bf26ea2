package network

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPutBlocksOnFullWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow[int](2)
		require.True(t, w.Put(1))
		require.True(t, w.Put(2))
		third := make(chan bool)
		go func() { third <- w.Put(3) }()
		synctest.Wait()
		select {
		case <-third:
			require.Fail(t, "Put did not block on a full window")
		default:
		}
		first, ok := w.First()
		require.True(t, ok)
		require.Equal(t, 1, first)
		w.Pop()
		require.True(t, <-third)
		require.Zero(t, w.Idle())
		w.Pop()
		w.Pop()
		_, ok = w.First()
		require.False(t, ok)
		time.Sleep(time.Minute)
		require.Equal(t, time.Minute, w.Idle())
		w.AwaitEmpty()
	})
}

func TestWindowCloseWakesAllWaiters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow[int](1)
		require.True(t, w.Put(1))
		put, empty := make(chan bool, 1), make(chan struct{})
		go func() { put <- w.Put(2) }()
		go func() {
			w.AwaitEmpty()
			close(empty)
		}()
		synctest.Wait()
		w.Close()
		require.False(t, <-put)
		<-empty
	})
}
