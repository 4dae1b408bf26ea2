package mirror

import (
	"math"
	"time"
)

const (
	minLaneBytes  = 2 << 20
	worthFetching = 1 << 20 // a fetch is always allowed if this many bytes of the partition's buffer are free
	meterWindow   = 100 * time.Millisecond
	// minAckAge is how long the lowest measured acknowledgement latency is remembered. A shorter time would let
	// queueing during a busy period inflate the value. A longer time would hide a real increase in network latency.
	minAckAge = 10 * time.Second
	// meanOver is the time constant of the exponential moving average that is reported as the throughput.
	meanOver = 2 * time.Second
)

// meter measures a partition's throughput and latency, to choose the size of its buffer. The bandwidth-delay product is
// rate × (fetch latency + minimum acknowledgement latency). The buffer holds twice that amount, plus one fetch
// response. The previous response is still in memory when the next fetch is sent, so without the extra space the fetch
// size could never grow.
//
// It is not safe for concurrent use. The lane's mutex guards it.
type meter struct {
	records, bytes int64 // total acknowledged
	windowStart    time.Time
	windowBytes    int64
	rate           float64 // bytes/s: a recent peak, because the buffer must hold bursts
	mean           float64 // bytes/s at lastAck, weighted exponentially
	fetch          time.Duration
	minAck         time.Duration
	minAckAt       time.Time
	lastAck        time.Time
	lastRaw        bool
}

func (m *meter) fetched(took time.Duration) {
	if m.fetch == 0 {
		m.fetch = took
		return
	}
	m.fetch += (took - m.fetch) / 8
}

// acked counts an acknowledged entry.
func (m *meter) acked(now time.Time, e *entry) {
	took := now.Sub(e.sent)
	m.records += int64(e.records)
	m.bytes += int64(len(e.batch))
	m.windowBytes += int64(len(e.batch))
	m.mean = m.meanAt(now) + float64(len(e.batch))/meanOver.Seconds()
	m.lastAck = now
	m.lastRaw = e.raw
	if m.minAck == 0 || took < m.minAck || now.Sub(m.minAckAt) > minAckAge {
		m.minAck = took
		m.minAckAt = now
	}
}

// bytesPerRecord returns the mean size of the acknowledged records, or 0 if there are none.
func (m *meter) bytesPerRecord() float64 {
	if m.records == 0 {
		return 0
	}
	return float64(m.bytes) / float64(m.records)
}

// meanAt returns the bytes per second of the last few seconds.
func (m *meter) meanAt(now time.Time) float64 {
	mean := m.mean * math.Exp(-max(0, now.Sub(m.lastAck).Seconds())/meanOver.Seconds())
	if mean < 1 {
		return 0 // the decay alone would never reach 0
	}
	return mean
}

// limit returns how many bytes may be buffered for the partition. The argument is the upper bound. The lower bound is
// minLaneBytes, and it takes precedence over the upper bound.
func (m *meter) limit(now time.Time, most int64) int64 {
	m.roll(now)
	need := int64(m.rate * (3*m.fetch + 2*m.minAck).Seconds())
	return min(max(need, minLaneBytes), max(most, minLaneBytes))
}

// roll updates the rates if the measurement window has ended.
func (m *meter) roll(now time.Time) {
	if m.windowStart.IsZero() {
		m.windowStart = now
	}
	if d := now.Sub(m.windowStart); d >= meterWindow {
		m.rate = max(float64(m.windowBytes)/d.Seconds(), m.rate*math.Pow(0.8, max(1, d.Seconds())))
		m.windowStart = now
		m.windowBytes = 0
	}
}
