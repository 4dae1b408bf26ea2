package cluster

import "github.com/rcrowley/go-metrics"

// noHistograms is a registry for sarama's own metrics, which nothing reads. Its histograms are empty, because the real
// ones take about 100 KB for each connection.
type noHistograms struct{ metrics.Registry }

// GetOrRegister implements metrics.Registry.
func (r noHistograms) GetOrRegister(name string, metric any) any {
	if _, isHistogram := metric.(func() metrics.Histogram); isHistogram {
		return metrics.NilHistogram{}
	}
	return r.Registry.GetOrRegister(name, metric)
}
