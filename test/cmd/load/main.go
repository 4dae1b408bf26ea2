// Command load writes numbered records to an existing topic.
//
//	go run ./test/cmd/load -bootstrap HOST:PORT -topic T -records 1000000 -codec lz4
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) error {
	flags := flag.NewFlagSet("load", flag.ContinueOnError)
	var o kafkatest.LoadOptions
	bootstrap := flags.String("bootstrap", "127.0.0.1:9092", "bootstrap addresses, separated by commas")
	flags.StringVar(&o.Topic, "topic", "bench", "topic")
	flags.IntVar(&o.Records, "records", 1_000_000, "records to write")
	flags.IntVar(&o.First, "first", 0, "number of the first record")
	flags.IntVar(&o.ValueBytes, "size", 1000, "value size in bytes")
	flags.StringVar(&o.Codec, "codec", "lz4", "none, gzip, snappy, lz4 or zstd")
	flags.IntVar(&o.BatchBytes, "batch", 64<<10, "batch size in bytes before compression")
	flags.IntVar(&o.Keys, "keys", 0, "number of distinct keys; 0 for a unique key per record, -1 for no keys")
	flags.IntVar(&o.Headers, "headers", 0, "headers per record")
	flags.IntVar(&o.TxnRecords, "transaction", 0, "records per transaction; 0 disables transactions")
	flags.IntVar(&o.AbortEvery, "abort-every", 0, "abort every nth transaction; 0 aborts none")
	flags.IntVar(&o.Rate, "rate", 0, "records per second; 0 for unlimited")
	if err := flags.Parse(args); err != nil {
		return err
	}
	began := time.Now()
	res, err := kafkatest.Generate(ctx, strings.Split(*bootstrap, ","), o)
	_, _ = fmt.Fprintf(stdout, "committed=%d aborted=%d seconds=%.1f\n", res.Committed, res.Aborted, time.Since(began).Seconds())
	return err
}
