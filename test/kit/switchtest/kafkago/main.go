// Command kafkago runs kafka-go clients. Package switchtest describes the commands and the events. The command is a
// separate module, so that only the test that needs kafka-go downloads and compiles it.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/scram"
)

func main() {
	stop := map[string]context.CancelFunc{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fields := strings.Split(lines.Text(), "\t")
		if fields[0] == "stop" {
			stop[fields[1]]()
			continue
		}
		c := client{"name": fields[1]}
		for _, pair := range fields[2:] {
			key, value, _ := strings.Cut(pair, "=")
			c[key] = value
		}
		ctx, cancel := context.WithCancel(context.Background())
		stop[fields[1]] = cancel
		go c.run(ctx)
	}
}

// client holds the name and the settings of a client. It needs a user, and has only one topic.
type client map[string]string

func (c client) number(key string) int {
	n, _ := strconv.Atoi(c[key]) // package switchtest has formatted the number
	return n
}

func (c client) emit(event string, detail any) {
	fmt.Println(c["name"], event, strings.ReplaceAll(fmt.Sprint(detail), "\n", " "))
}

func (c client) report(partition int, value []byte, err error) {
	if err != nil {
		c.emit("error", err)
		return
	}
	fmt.Println(c["name"], "record", partition, string(value))
}

func (c client) logger() kafka.Logger { return log.New(os.Stderr, c["name"]+" ", log.Lmicroseconds) }

func (c client) run(ctx context.Context) {
	login, err := scram.Mechanism(scram.SHA256, c["user"], c["password"])
	if err != nil {
		c.emit("failed", err)
		return
	}
	switch c["kind"] {
	case "default":
		c.produce(ctx, login, kafka.RequireNone)
	case "acknowledged":
		c.produce(ctx, login, kafka.RequireAll)
	case "manual":
		var readers sync.WaitGroup
		for partition := range c.number("partitions") {
			readers.Go(func() { c.consume(ctx, login, kafka.ReaderConfig{Partition: partition}) })
		}
		readers.Wait()
	default:
		// By default, each record waits for its own commit, which a small machine cannot keep up with.
		c.consume(ctx, login, kafka.ReaderConfig{GroupID: c["group"], CommitInterval: time.Second})
	}
	c.emit("stopped", "")
}

func (c client) produce(ctx context.Context, login sasl.Mechanism, acks kafka.RequiredAcks) {
	transport := &kafka.Transport{ClientID: c["name"], SASL: login}
	defer transport.CloseIdleConnections()
	writer := &kafka.Writer{
		Addr:         kafka.TCP(c["bootstrap"]),
		Topic:        c["topics"],
		Transport:    transport,
		RequiredAcks: acks,
		BatchSize:    1, // otherwise each write waits a second for more records
		Balancer:     kafka.BalancerFunc(func(message kafka.Message, _ ...int) int { return message.Partition }),
		ErrorLogger:  c.logger(),
	}
	defer writer.Close()
	for n := 0; ctx.Err() == nil; n++ {
		message := kafka.Message{Partition: n % c.number("partitions"), Value: fmt.Appendf(nil, "%s:%d", c["name"], n)}
		err := writer.WriteMessages(context.WithoutCancel(ctx), message)
		c.report(message.Partition, message.Value, err)
		time.Sleep(time.Second / time.Duration(c.number("rate")))
	}
}

func (c client) consume(ctx context.Context, login sasl.Mechanism, config kafka.ReaderConfig) {
	config.Brokers = []string{c["bootstrap"]}
	config.Topic = c["topics"]
	config.Dialer = &kafka.Dialer{ClientID: c["name"], Timeout: kafka.DefaultDialer.Timeout, SASLMechanism: login}
	config.MinBytes = c.number("fetch_min_bytes")
	config.MaxBytes = 1 << 20
	// MaxWait is also the deadline of the response, so a short wait would close connections on a busy machine.
	config.MaxWait = 3 * time.Second
	config.ErrorLogger = c.logger()
	reader := kafka.NewReader(config)
	defer reader.Close()
	for {
		message, err := reader.ReadMessage(ctx)
		if ctx.Err() != nil {
			return
		}
		c.report(message.Partition, message.Value, err)
	}
}
