package producer

import (
	"cmp"
	"slices"
	"time"
)

const (
	minInFlightBytes    = 4 << 20 // lower bound of the in-flight limit, in bytes
	minInFlightRequests = 64      // lower bound of the in-flight limit, in requests
	maxQueueTime        = 500 * time.Millisecond
	requestQueue        = 50 * time.Millisecond
	windowSlots         = 10 // number of throughput samples, each covering windowTime
	windowTime          = 200 * time.Millisecond
	latencyKept         = 64
	minTripTTL          = 10 * time.Second // lifetime of the measured minimum round-trip time; the network path may change
	longThrottle        = time.Second      // a throttle time that makes the connection send less at once
	minQuotaBytes       = 16 << 10         // lower bound of window.quotaBytes
)

// window measures a connection's throughput and latency, and derives the in-flight limits from them. It is guarded by
// link.mu.
type window struct {
	minTrip     time.Duration
	minTripAt   time.Time
	sampleStart time.Time
	acked       int64
	responses   int64
	rates       [windowSlots]float64 // bytes per second in recent samples
	counts      [windowSlots]float64 // requests per second in recent samples
	at          int
	latencies   [latencyKept]time.Duration
	counted     int
	quotaBytes  int // if it is not 0, the limit of a request and of the bytes in flight; see observeThrottle
}

// observeThrottle limits how far the connection exceeds a quota. A broker throttles every client of the user for as long
// as the excess takes at the rate of the quota. A full window would delay each write to the state topic by many seconds.
func (w *window) observeThrottle(bytes int, throttle time.Duration) {
	if throttle >= longThrottle {
		w.quotaBytes = max(cmp.Or(w.quotaBytes, bytes)/2, minQuotaBytes)
	} else if w.quotaBytes > 0 && throttle == 0 {
		w.quotaBytes += bytes / 16
		if w.quotaBytes > minInFlightBytes {
			w.quotaBytes = 0
		}
	}
}

// observe records the size and round-trip time of a completed request. The argument "alone" is true if no other request
// was in flight when this request was sent. Only such a request may raise the minimum round-trip time. The round trips
// of other requests include queueing time. Using them would raise the in-flight limit and make the queue even longer.
func (w *window) observe(now time.Time, bytes int64, trip time.Duration, alone bool) {
	w.acked += bytes
	w.responses++
	w.latencies[w.counted%latencyKept] = trip
	w.counted++
	if w.minTrip == 0 || trip < w.minTrip || alone && w.stale(now) {
		w.minTrip = trip
		w.minTripAt = now
	}
	if w.sampleStart.IsZero() {
		w.sampleStart = now
	}
	if d := now.Sub(w.sampleStart); d >= windowTime {
		w.at = (w.at + 1) % windowSlots
		w.rates[w.at] = float64(w.acked) / d.Seconds()
		w.counts[w.at] = float64(w.responses) / d.Seconds()
		w.sampleStart = now
		w.acked = 0
		w.responses = 0
	}
}

// stale reports whether the measured minimum round-trip time has expired. The sender then sends one request with no
// others in flight, to measure it again.
func (w *window) stale(now time.Time) bool { return w.minTrip > 0 && now.Sub(w.minTripAt) > minTripTTL }

// limit returns the in-flight limit in bytes. It is twice the bandwidth-delay product, so that throughput can grow. It
// allows at most 500 ms of queueing, because a longer queue only adds latency.
func (w *window) limit() int64 {
	rate := slices.Max(w.rates[:])
	need := min(2*rate*w.minTrip.Seconds(), rate*(w.minTrip+maxQueueTime).Seconds())
	return max(int64(need), minInFlightBytes)
}

// maxRequests returns the in-flight limit in requests. With small batches, the byte limit alone would allow a long
// queue, and one partition that is catching up would delay all others.
func (w *window) maxRequests() int {
	return max(int(slices.Max(w.counts[:])*(2*w.minTrip+requestQueue).Seconds()), minInFlightRequests)
}

// median returns the median of recent response times, or 0 if there are none.
func (w *window) median() time.Duration {
	n := min(w.counted, latencyKept)
	if n == 0 {
		return 0
	}
	kept := w.latencies
	slices.Sort(kept[:n])
	return kept[n/2]
}
