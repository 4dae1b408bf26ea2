package schemasync

import (
	"net/http"
	"sync"
	"time"
)

// rejectionDelay is the time after which a rejected write is tried again.
const rejectionDelay = 5 * time.Minute

// failure is a write that has not had its effect.
type failure struct {
	state   State // Pending if the error is probably temporary
	reason  string
	delay   time.Duration
	retryAt time.Time
}

// failures keeps the rounds from repeating the writes that have failed. It is safe for concurrent use. The key names a write.
type failures struct {
	mu    sync.Mutex
	byKey map[any]failure
}

func (f *failures) get(key any) (failure, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	last, failed := f.byKey[key]
	return last, failed
}

// due reports whether a write may be tried now.
func (f *failures) due(key any) bool {
	last, _ := f.get(key)
	return !time.Now().Before(last.retryAt)
}

// add stores a failure. A temporary one is retried in the next round, and then with exponential backoff.
func (f *failures) add(key any, state State, reason string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delay := rejectionDelay
	if state == Pending {
		delay = min(max(time.Second, 2*f.byKey[key].delay), rejectionDelay)
	}
	if f.byKey == nil {
		f.byKey = map[any]failure{}
	}
	f.byKey[key] = failure{state: state, reason: reason, delay: delay, retryAt: time.Now().Add(delay)}
}

// record stores the result of a write. It returns an error that concerns the whole registry, and not only that write.
func (f *failures) record(key any, err error) error {
	switch {
	case err == nil:
		f.forget(key)
	case rejected(err):
		f.add(key, Failed, err.Error())
	case statusOf(err) == http.StatusInternalServerError: // some registries reject single schemas in this way
		f.add(key, Pending, err.Error())
	default:
		return err
	}
	return nil
}

func (f *failures) forget(key any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.byKey, key)
}

// retryNow makes all writes due.
func (f *failures) retryNow() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for key, last := range f.byKey {
		last.retryAt = time.Time{}
		f.byKey[key] = last
	}
}
