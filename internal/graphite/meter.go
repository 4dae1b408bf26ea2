package graphite

import (
	"math"
	"time"
)

// Meter derives the values of a uReplicator meter from a counter: the count, the per-second rate as moving averages
// over 1, 5 and 15 minutes, and the mean rate since the start. It is not safe for concurrent use.
type Meter struct {
	name    string
	read    func() float64
	start   time.Time
	at      time.Time
	last    float64
	rates   [3]float64
	started bool
}

// NewMeter returns a meter that starts at now. read returns the counter's current value.
func NewMeter(name string, now time.Time, read func() float64) *Meter {
	return &Meter{name: name, read: read, start: now, at: now}
}

// Samples reads the counter, updates the rates and returns the meter's values.
func (m *Meter) Samples(now time.Time) []Sample {
	count := m.read()
	if d := now.Sub(m.at).Seconds(); d > 0 {
		rate := (count - m.last) / d
		for i, minutes := range []float64{1, 5, 15} {
			if share := 1 - math.Exp(-d/60/minutes); m.started {
				m.rates[i] += share * (rate - m.rates[i])
			} else {
				m.rates[i] = rate
			}
		}
		m.at, m.last, m.started = now, count, true
	}
	mean := 0.0
	if d := now.Sub(m.start).Seconds(); d > 0 {
		mean = count / d
	}
	return []Sample{
		{m.name + ".count", count},
		{m.name + ".m1_rate", m.rates[0]},
		{m.name + ".m5_rate", m.rates[1]},
		{m.name + ".m15_rate", m.rates[2]},
		{m.name + ".mean_rate", mean},
	}
}
