package kafkatest

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// config returns the broker's server.properties: a small footprint, fast failure detection, and the test's overrides.
func (b *Broker) config() map[string]string {
	c := b.cluster
	conf := kafkad.Small(filepath.Join(b.Dir, "data"), c.replicas())
	maps.Copy(conf, map[string]string{
		"inter.broker.listener.name":   "PLAINTEXT",
		"replica.lag.time.max.ms":      "3000",
		"controlled.shutdown.enable":   "true",
		"group.min.session.timeout.ms": "500",
		"log.cleaner.backoff.ms":       "200", // the default checks compacted topics only every 15 s
		// Leadership moves only when a broker fails or a test requests it.
		"auto.leader.rebalance.enable":                                "false",
		"unclean.leader.election.enable":                              "false",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
	})
	listeners := []string{"PLAINTEXT://" + b.Addr()}
	advertised := slices.Clone(listeners)
	protocols := []string{"PLAINTEXT:PLAINTEXT"}
	if b.proxy != nil {
		listeners = append(listeners, "PROXIED://"+kafkad.Loopback(b.proxiedPort))
		advertised = append(advertised, "PROXIED://"+b.proxy.Addr())
		protocols = append(protocols, "PROXIED:PLAINTEXT")
	}
	if c.opts.Secure {
		listeners = append(listeners, "SECURE://"+b.secureAddr())
		advertised = append(advertised, "SECURE://"+b.advertisedSecureAddr())
		protocols = append(protocols, "SECURE:SASL_SSL")
		maps.Copy(conf, c.secureConfig())
	}
	sessionMillis := "4000"
	if c.opts.LongSessions {
		sessionMillis = "60000"
	}
	if c.useZooKeeper() {
		maps.Copy(conf, map[string]string{
			"broker.id":                       strconv.Itoa(b.id),
			"zookeeper.connect":               c.zk.Addr(),
			"zookeeper.session.timeout.ms":    sessionMillis,
			"zookeeper.connection.timeout.ms": "60000",
		})
	} else {
		protocols = append(protocols, "CONTROLLER:PLAINTEXT")
		maps.Copy(conf, kafkad.KRaft(b.id, c.voters(), c.replicas()))
		if slices.Contains(c.controllers(), b) {
			listeners = append(listeners, "CONTROLLER://"+kafkad.Loopback(b.controllerPort))
		} else {
			conf["process.roles"] = "broker"
		}
		conf["broker.session.timeout.ms"] = sessionMillis
		conf["broker.heartbeat.interval.ms"] = "500"
	}
	conf["listeners"] = strings.Join(listeners, ",")
	conf["advertised.listeners"] = strings.Join(advertised, ",")
	conf["listener.security.protocol.map"] = strings.Join(protocols, ",")
	maps.Copy(conf, c.opts.Config)
	return conf
}

// controllers returns the KRaft nodes that are also controllers. A quorum of two would not survive the loss of either
// node, so only broker 0 of two brokers is a controller.
func (c *Cluster) controllers() []*Broker {
	if len(c.brokers) == 2 {
		return c.brokers[:1]
	}
	return c.brokers
}

// voters returns the value of controller.quorum.voters.
func (c *Cluster) voters() string {
	var list []string
	for _, b := range c.controllers() {
		list = append(list, fmt.Sprintf("%d@%s", b.id, kafkad.Loopback(b.controllerPort)))
	}
	return strings.Join(list, ",")
}
