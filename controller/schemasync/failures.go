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
	state   State // of the version that the write concerns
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

// add stores a failure that a repetition would probably not change.
func (f *failures) add(key any, state State, reason string) {
	f.store(key, failure{state: state, reason: reason, delay: rejectionDelay})
}

// addTemporary stores a failure that is retried in the next round, and then with exponential backoff.
func (f *failures) addTemporary(key any, reason string) {
	last, _ := f.get(key)
	f.store(key, failure{state: Pending, reason: reason, delay: min(max(time.Second, 2*last.delay), rejectionDelay)})
}

func (f *failures) store(key any, next failure) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byKey == nil {
		f.byKey = map[any]failure{}
	}
	next.retryAt = time.Now().Add(next.delay)
	f.byKey[key] = next
}

// note stores the result of a write. It returns an error that concerns the whole registry, and not only that write.
func (f *failures) note(key any, err error) error {
	switch {
	case err == nil:
		f.forget(key)
	case rejected(err):
		f.add(key, Failed, err.Error())
	case statusOf(err) == http.StatusInternalServerError: // some registries reject single schemas in this way
		f.addTemporary(key, err.Error())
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
