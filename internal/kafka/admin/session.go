package admin

import (
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/rcrowley/go-metrics"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// adminTimeout is how long the controller may take to apply a change. The response can arrive slightly later.
const adminTimeout = 20 * time.Second

// session is one sarama client with the connections it opened.
type session struct {
	admin  sarama.ClusterAdmin // nil until connect succeeded
	client sarama.Client       // the client that admin uses
	dialer *cluster.Dialer
}

// connect creates the sarama client. If it fails, no client remains open. See Client.SetBootstrapTopic for topic.
func (s *session) connect(cfg cluster.Config, topic string) error {
	client, err := newSaramaClient(cfg.Bootstrap, saramaConfig(cfg, s.dialer), topic)
	if err != nil {
		return explainConnect(cfg.Bootstrap, err)
	}
	clusterAdmin, err := sarama.NewClusterAdminFromClient(client)
	if err != nil {
		return errors.Join(fmt.Errorf("find controller: %w", err), client.Close())
	}
	s.admin = clusterAdmin
	s.client = client
	return nil
}

// newSaramaClient returns a client that knows the brokers. sarama cannot send a Metadata request without topics. It
// requests the given topic, or all topics if the name is empty.
func newSaramaClient(bootstrap []string, settings *sarama.Config, topic string) (sarama.Client, error) {
	if topic == "" {
		return sarama.NewClient(bootstrap, settings)
	}
	normal := settings.Metadata
	// The topic may have been deleted or denied when sarama looks for a new controller, so that lookup lists all topics.
	defer func() {
		settings.Metadata.Full = normal.Full
		settings.Metadata.Retry.Max = normal.Retry.Max
	}()
	settings.Metadata.Full = false
	settings.Metadata.Retry.Max = 0 // a missing topic is no reason to wait and retry

	client, err := sarama.NewClient(bootstrap, settings)
	if err != nil {
		return nil, err
	}
	if err := client.RefreshMetadata(topic); err != nil && len(client.Brokers()) == 0 {
		_ = client.Close() // nothing is buffered
		return nil, err
	}
	return client, nil
}

// close closes the client. It aborts the connections first, because sarama would otherwise wait for in-flight requests.
func (s *session) close() {
	s.dialer.Abort()
	if s.admin != nil {
		_ = s.admin.Close() // the connections are already closed
	}
}

// saramaConfig converts cfg to a sarama configuration. The dialer handles TLS and SASL, so sarama and the data path use
// the same code and share their tokens and tickets. sarama's own Kerberos login would send two requests to the KDC for
// every connection, and could not be canceled.
func saramaConfig(cfg cluster.Config, dialer *cluster.Dialer) *sarama.Config {
	out := sarama.NewConfig()
	out.ClientID = cfg.EffectiveClientID()
	out.MetricRegistry = noHistograms{out.MetricRegistry}
	out.RackID = cfg.ClientRack
	out.Net.Proxy.Enable = true
	out.Net.Proxy.Dialer = dialer
	out.Admin.Timeout = adminTimeout
	out.Admin.Retry.Max = 3
	out.Metadata.RefreshFrequency = 0 // no background refresh; calls fetch metadata as needed
	out.Metadata.Retry.Max = 1
	out.Metadata.AllowAutoTopicCreation = false
	return out
}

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

// newestVersion returns the newest version of a request that a broker supports, or -1 if it supports none.
func newestVersion(broker *sarama.Broker, key kmsg.Key) (int16, error) {
	versions, err := broker.ApiVersions(&sarama.ApiVersionsRequest{})
	if err != nil {
		return -1, err
	}
	for _, api := range versions.ApiKeys {
		if api.ApiKey == key.Int16() {
			return api.MaxVersion, nil
		}
	}
	return -1, nil
}
