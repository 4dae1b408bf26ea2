package testkit

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Timeout is the limit for everything that a test waits for. Its only purpose is to end a test that would hang, so it is
// far above what a slow machine needs. To show that something does not wait for a timer, set that timer to an hour.
const Timeout = 2 * time.Minute

// pollTimeout is longer in `make test-long`, where one condition can wait for the copy of several gigabytes.
func pollTimeout() time.Duration { return Size(Timeout, 5*Timeout) }

// Polling starts fast, because most conditions hold within milliseconds. It slows down to leave the CPU to the processes
// that the test waits for.
const (
	firstPollInterval = time.Millisecond
	maxPollInterval   = 100 * time.Millisecond
)

// Await calls check until it returns nil. After Timeout, or longer in `make test-long`, it fails the test with the last
// error. It calls check on the test's goroutine, so check may fail the test. It also works in a testing/synctest bubble.
func Await(t testing.TB, check func() error) {
	t.Helper()
	require.NoError(t, poll(check), "still failing after %v", pollTimeout())
}

// AwaitTrue is like Await, for a condition without an error. The message has the format of package require.
func AwaitTrue(t testing.TB, condition func() bool, msgAndArgs ...any) {
	t.Helper()
	err := poll(func() error {
		if condition() {
			return nil
		}
		return errors.New("the condition is still false after " + pollTimeout().String())
	})
	require.NoError(t, err, msgAndArgs...)
}

// Receive returns the next value of a channel. It fails the test after Timeout.
func Receive[T any](t testing.TB, from <-chan T, msgAndArgs ...any) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(Timeout):
		require.FailNow(t, "nothing was received within "+Timeout.String(), msgAndArgs...)
	}
	return value
}

// Sleep waits for a duration, or until ctx is canceled. It is only for the duration of a fault, and to pace a load.
// Otherwise wait for a condition.
func Sleep(ctx context.Context, duration time.Duration) {
	select {
	case <-time.After(duration):
	case <-ctx.Done():
	}
}

func poll(check func() error) error {
	deadline := time.Now().Add(pollTimeout())
	interval := firstPollInterval
	for {
		err := check()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		<-time.After(interval)
		interval = min(interval+interval/4, maxPollInterval)
	}
}
