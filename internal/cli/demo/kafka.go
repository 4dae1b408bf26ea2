package demo

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafkad"
)

const (
	// brokerHeap is the JVM heap size of a demo broker.
	brokerHeap = "256m"
	// brokerRequestTimeout limits one request to a starting broker.
	brokerRequestTimeout = 10 * time.Second
)

// realClusters are two single-node Kafka clusters in KRaft mode.
type realClusters struct {
	source, target *realBroker
	keep           bool // the directory will be reused, so the brokers must shut down cleanly
}

// realBroker is a Kafka broker in a child process.
type realBroker struct {
	*kafkad.Process

	address string
}

// kafkaInstall finds Java and the Kafka jars. It uses KAFKA_HOME if that is set, and otherwise the jars that `make
// kafka` downloaded. The error lists everything that is missing and how to fix it.
func kafkaInstall() (in kafkad.Install, release string, err error) {
	var errs []error
	home := os.Getenv("JAVA_HOME")
	if in.Java, err = kafkad.JDK(home, "java"); err == nil && home != "" && filepath.Dir(in.Java) != filepath.Join(home, "bin") {
		errs = append(errs, config.InvalidValue("--kafka: JAVA_HOME", home, "has no bin/java; set it to the directory of a Java runtime, or unset it to use "+in.Java))
	}
	if err != nil {
		errs = append(errs, errors.New("--kafka: java was not found in JAVA_HOME or PATH; install a Java runtime (17 or later for Kafka 4)"))
	}
	if home = os.Getenv("KAFKA_HOME"); home != "" {
		if in.Libs, release, err = kafkad.Installed(home); err != nil {
			errs = append(errs, config.InvalidValue("--kafka: KAFKA_HOME", home, err.Error()+"; set it to the directory of a Kafka installation, or unset it and run `make kafka`"))
		}
		return in, release, errors.Join(errs...)
	}
	cache, err := kafkad.Cache(os.Getenv("CAUSEWAY_KAFKA_HOME"))
	if err == nil {
		in.Libs, release, err = kafkad.Fetched(cache)
	}
	if err != nil {
		errs = append(errs, fmt.Errorf("--kafka: %w; run `make kafka` to download Kafka, or set KAFKA_HOME to the directory of a Kafka installation", err))
	}
	return in, release, errors.Join(errs...)
}

// startReal starts two real Kafka clusters in subdirectories of dir. It returns when they are ready and have their
// topics. Set "keep" if the directory will be reused. The caller must close the result even after an error.
func startReal(ctx context.Context, in kafkad.Install, dir string, endless, keep bool) (*realClusters, error) {
	c := &realClusters{keep: keep}
	configs := map[string]string{}
	if endless {
		configs = retention()
	}
	both, starting := errgroup.WithContext(ctx)
	start := func(name string, id int, result **realBroker, topics []Topic) {
		both.Go(func() (err error) {
			if *result, err = startBroker(starting, in, filepath.Join(dir, name), id); err == nil {
				err = (*result).createTopics(starting, topics, configs)
			}
			if err != nil {
				return fmt.Errorf("failed to start the %s cluster: %w", name, err)
			}
			return nil
		})
	}
	start("source", 1, &c.source, Topics())
	var targetTopics []Topic
	// In an endless demo, create the topics on the target too, so that they get a short retention. In a demo with a
	// fixed duration, the mirror creates the target topics.
	if endless {
		targetTopics = Topics()
	}
	start("target", 2, &c.target, targetTopics)
	err := both.Wait()
	if ctx.Err() != nil {
		err = errors.New("interrupted while the brokers were starting")
	}
	return c, err
}

// retention returns the topic configs for endlessRetention. Brokers delete whole segments, so segments must roll often.
func retention() map[string]string {
	return map[string]string{
		"retention.ms": strconv.FormatInt(endlessRetention.Milliseconds(), 10),
		"segment.ms":   strconv.FormatInt(endlessRetention.Milliseconds()/5, 10),
	}
}

// startBroker starts a broker in dir, which an earlier demo may have used. If another process takes one of the ports
// first, it retries with new ports. After an error, it returns the broker if its process must still be stopped.
func startBroker(ctx context.Context, in kafkad.Install, dir string, id int) (*realBroker, error) {
	for try := 1; ; try++ {
		b, err := prepareBroker(ctx, in, dir, id)
		if err != nil {
			return nil, err
		}
		if err = b.Launch(); err != nil {
			return nil, err
		}
		if err = b.Until(ctx, b.checkReady); err == nil || ctx.Err() != nil || try == kafkad.StartTries || !b.FailedTransiently() {
			return b, err
		}
		if err = b.Kill(); err != nil {
			return nil, err
		}
	}
}

// prepareBroker writes the broker's configuration, and formats its log directory on first use.
func prepareBroker(ctx context.Context, in kafkad.Install, dir string, id int) (*realBroker, error) {
	data, properties := filepath.Join(dir, "data"), filepath.Join(dir, "server.properties")
	if err := os.MkdirAll(data, 0o700); err != nil {
		return nil, fmt.Errorf("failed to create the broker's directory: %w", err)
	}
	ports, err := kafkad.FreePorts(2)
	if err != nil {
		return nil, err
	}
	address, controller := kafkad.Loopback(ports[0]), kafkad.Loopback(ports[1])
	conf := kafkad.Small(data, 1)
	maps.Copy(conf, kafkad.KRaft(id, fmt.Sprintf("%d@%s", id, controller), 1))
	maps.Copy(conf, map[string]string{
		"listeners":                       "PLAINTEXT://" + address + ",CONTROLLER://" + controller,
		"advertised.listeners":            "PLAINTEXT://" + address,
		"listener.security.protocol.map":  "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"log.retention.check.interval.ms": strconv.FormatInt((endlessRetention / 10).Milliseconds(), 10),
	})
	if err = os.WriteFile(properties, kafkad.Render(conf), 0o600); err != nil {
		return nil, fmt.Errorf("failed to write the broker configuration: %w", err)
	}
	if _, err = os.Stat(filepath.Join(data, "meta.properties")); err != nil {
		clusterID := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "causeway-demo--%d", id))
		if err = in.Format(ctx, dir, properties, clusterID); err != nil {
			return nil, err
		}
	}
	args, err := in.Broker(dir, brokerHeap, properties)
	return &realBroker{Process: &kafkad.Process{Name: filepath.Base(dir) + " broker", Dir: dir, Args: args}, address: address}, err
}

// checkReady succeeds when the broker lists itself in a Metadata response. While a broker is still fenced by the KRaft
// controller, it returns an empty broker list and rejects CreateTopics and InitProducerId requests.
func (b *realBroker) checkReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.address))
	if err != nil {
		return fmt.Errorf("failed to request metadata: %w", err)
	}
	defer client.Close()
	partition, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	switch {
	case err != nil:
		return fmt.Errorf("failed to request metadata: %w", err)
	case len(partition.Brokers) == 0:
		return errors.New("the broker is fenced")
	}
	return nil
}

// createTopics creates the missing topics and waits until the broker lists them. It retries for two reasons. The KRaft
// controller may not have registered the broker yet. A new topic also reaches the broker's metadata with a delay.
func (b *realBroker) createTopics(ctx context.Context, topics []Topic, configs map[string]string) error {
	return b.Until(ctx, func(ctx context.Context) error {
		return b.administer(ctx, func(ctx context.Context, admin *cluster.Admin) error {
			var errs []error
			for _, t := range topics {
				err := admin.CreateTopic(ctx, cluster.TopicSpec{Name: t.Name, Partitions: t.Partitions, ReplicationFactor: 1, Configs: configs})
				if err != nil && cluster.Classify(err) != cluster.Exists {
					errs = append(errs, fmt.Errorf("failed to create topic %s: %w", t.Name, err))
				}
			}
			if err := errors.Join(errs...); err != nil {
				return err
			}
			there, err := admin.Topics(ctx)
			for _, t := range topics {
				if err == nil && there[t.Name].Partitions != t.Partitions {
					err = fmt.Errorf("topic %s is not listed yet", t.Name)
				}
			}
			return err
		})
	})
}

func (b *realBroker) administer(ctx context.Context, do func(context.Context, *cluster.Admin) error) error {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	admin := cluster.NewAdmin(cluster.Config{Name: b.Name, Bootstrap: []string{b.address}}, hclog.NewNullLogger())
	return errors.Join(do(ctx, admin), admin.Close())
}

func (c *realClusters) addresses() (source, target []string) {
	return []string{c.source.address}, []string{c.target.address}
}

// applyRetention does nothing: brokers apply retention themselves.
func (*realClusters) applyRetention(context.Context) {}

func (c *realClusters) killSource() error { return c.source.Kill() }

// close stops both brokers. It skips the clean shutdown if their data will not be reused.
func (c *realClusters) close() error {
	var both errgroup.Group
	for _, b := range []*realBroker{c.source, c.target} {
		switch {
		case b == nil:
		case c.keep:
			both.Go(b.Stop)
		default:
			both.Go(b.Kill)
		}
	}
	return both.Wait()
}
