// Command goclients runs franz-go and sarama clients. Package switchtest describes the commands and the events.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

func main() {
	run := runFranz
	if os.Args[1] == "sarama" {
		run = runSarama
		logSarama()
	}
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
		go func() {
			if err := run(ctx, c); err != nil {
				c.emit("failed", err)
			}
			c.emit("stopped", "")
		}()
	}
}

// client holds the name and the settings of a client.
type client map[string]string

func (c client) number(key string) int32 {
	n, _ := strconv.ParseInt(c[key], 10, 32) // package switchtest has formatted the number
	return int32(n)
}

func (c client) topics() []string        { return strings.Split(c["topics"], ",") }
func (c client) interval() time.Duration { return time.Second / time.Duration(c.number("rate")) }
func (c client) value(n int32) []byte    { return fmt.Appendf(nil, "%s:%d", c["name"], n) }

func (c client) emit(event string, detail any) {
	fmt.Println(c["name"], event, strings.ReplaceAll(fmt.Sprint(detail), "\n", " "))
}

func (c client) report(partition int32, value []byte, err error) {
	if err != nil {
		c.emit("error", err)
		return
	}
	fmt.Println(c["name"], "record", partition, string(value))
}

func (c client) tls() *tls.Config {
	pem, _ := os.ReadFile(c["ca"]) // the handshake fails without the file
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(pem)
	return &tls.Config{RootCAs: pool}
}

// produce calls send at the configured rate.
func (c client) produce(ctx context.Context, send func(partition int32, value []byte)) {
	for n, start := int32(0), time.Now(); ctx.Err() == nil; n++ {
		send(n%c.number("partitions"), c.value(n))
		time.Sleep(time.Until(start.Add(time.Duration(n) * c.interval())))
	}
}

// transactor is a transactional producer.
type transactor struct {
	begin, commit, abort func() error
	send                 func(partition int32, value []byte) error
	close                func()
}

// transact runs transactions. After an error it aborts, and if that fails too, it opens a new producer.
func (c client) transact(ctx context.Context, open func() (*transactor, error)) error {
	producer, err := open()
	if err != nil {
		return err
	}
	for n := int32(1); ctx.Err() == nil; n++ {
		if err = c.transaction(producer, n); err == nil {
			continue
		}
		c.emit("error", err)
		if producer.abort() == nil {
			c.emit("recovered", "abort")
			time.Sleep(c.interval())
			continue
		}
		producer.close()
		for producer, err = open(); err != nil; producer, err = open() { // sarama does not wait for an unavailable cluster
			c.emit("error", err)
			time.Sleep(c.interval())
		}
		c.emit("recovered", "init")
	}
	producer.close()
	return nil
}

func (c client) transaction(producer *transactor, n int32) error {
	if err := producer.begin(); err != nil {
		return err
	}
	for p := range c.number("partitions") {
		if err := producer.send(p, c.value(n)); err != nil {
			return err
		}
		time.Sleep(c.interval())
	}
	if n%c.number("abort_every") == 0 {
		return producer.abort()
	}
	if err := producer.commit(); err != nil {
		return err
	}
	for p := range c.number("partitions") {
		c.report(p, c.value(n), nil)
	}
	return nil
}
