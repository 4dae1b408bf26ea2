package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

const (
	keysTopic     = "keys-table"
	scannedMetric = "causeway_keys_scanned_records_total"
)

// keys measures the memory of a key comparison, and its effect on the data path.
func (l *testEnv) keys(ctx context.Context) (rep *report, err error) {
	count := l.records(5_000_000, 500_000)
	records := l.records(4_000_000, 200_000)
	defer func() { err = errors.Join(err, l.source.clean(ctx, keysTopic), l.target.clean(ctx, keysTopic)) }()
	written := time.Now()
	if err = errors.Join(l.source.writeKeys(ctx, count, written), l.target.writeKeys(ctx, count, written)); err != nil {
		return nil, err
	}

	// With `start: latest`, no record of the target finds a partner in the first scan, so the table of keys stays full.
	_, fullPeak, err := l.measureKeys(ctx, keysRun{start: "latest", memory: "64MiB", scanned: count})
	if err != nil {
		return nil, err
	}
	took, peak, err := l.measureKeys(ctx, keysRun{start: "target", memory: "64MiB", scanned: 2 * count})
	if err != nil {
		return nil, err
	}

	rep = newReport(fmt.Sprintf("Both clusters have a compacted partition with %s keys, which the mirror takes over and compares. "+
		"With `worker.memory: 64MiB`, that takes %.0f s and at most %.0f MB of resident memory, or %.0f MB if the table of keys is full. "+
		"With the default memory, the mirror then copies %s records of %d bytes in 8 partitions, `during` or `after` the comparison.",
		thousands(float64(count)), took.Seconds(), peak, fullPeak, thousands(float64(records)), valueSize))
	s, err := l.runCase(ctx, benchCase{
		name: "copy", job: l.job("beside-keys", 8, "lz4", records), batch: 64 << 10, pairs: min(l.opts.pairs, 4), target: l.target,
		candidates: []candidate{l.besideKeys(ctx, "during", 1), l.besideKeys(ctx, "after", 2*count)},
		compare:    [][2]string{{"during", "after"}},
	})
	rep.add(s)
	return rep, err
}

// writeKeys creates keysTopic. Its records depend only on the arguments.
func (s *kafkaCluster) writeKeys(ctx context.Context, count int64, last time.Time) error {
	if _, err := s.adm.CreateTopic(ctx, 1, 1, map[string]*string{"cleanup.policy": new("compact")}, keysTopic); err != nil {
		return fmt.Errorf("create topic: %w", err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Bootstrap()...), kgo.DefaultProduceTopic(keysTopic),
		kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.ProducerBatchMaxBytes(64<<10))
	if err != nil {
		return err
	}
	defer client.Close()

	var produced kgo.FirstErrPromise
	for n := range count {
		client.Produce(ctx, &kgo.Record{
			Key:       fmt.Appendf(nil, "key-%d", n),
			Value:     fmt.Appendf(nil, "%050d", n),
			Timestamp: last.Add(time.Duration(n-count) * time.Millisecond),
		}, produced.Promise())
	}
	return produced.Err()
}

// keysRun describes a mirror without a checkpoint for keysTopic, whose partition is therefore suspect.
type keysRun struct {
	start, memory string
	scanned       int64 // startKeys returns when the comparison has read this many records
}

func (l *testEnv) measureKeys(ctx context.Context, run keysRun) (took time.Duration, peak float64, err error) {
	r, err := l.newJobRun(l.job("unused", 1, "lz4", 0))
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	mirror, _, err := l.startKeys(ctx, r, run)
	if err != nil {
		return 0, 0, err
	}
	used, err := usageOf(mirror.Pid())
	return time.Since(began), used.peak, errors.Join(err, mirror.Kill())
}

// besideKeys returns a candidate that adds the topic of the job when the comparison has read some records.
func (l *testEnv) besideKeys(ctx context.Context, name string, scanned int64) candidate {
	return candidate{name: name, start: func(r jobRun) (*kafkad.Process, error) {
		mirror, api, err := l.startKeys(ctx, r, keysRun{start: "target", memory: "256MiB", scanned: scanned})
		if err != nil {
			return nil, err
		}
		if _, err = sendText(ctx, http.MethodPost, api+"/api/v1/topics", fmt.Sprintf(`{"topic":%q}`, r.topic)); err != nil {
			return nil, errors.Join(err, mirror.Kill())
		}
		return mirror, nil
	}}
}

func (l *testEnv) startKeys(ctx context.Context, r jobRun, run keysRun) (mirror *kafkad.Process, api string, err error) {
	free, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, "", err
	}
	address := free.Addr().String()
	config := filepath.Join(r.dir, "causeway.yaml")
	text := fmt.Sprintf("route: {topics: {include: [%s], rules: [{match: %s, rename: %s}]}}\n", keysTopic, r.topic, r.targetTopic())
	if err = errors.Join(free.Close(), os.WriteFile(config, []byte(text), 0o600)); err != nil {
		return nil, "", err
	}
	mirror, err = launch("causeway", r.dir, l.program("causeway"), "run", "--config", config,
		"--source", strings.Join(r.from, ","), "--target", strings.Join(r.to, ","), "--start", run.start,
		"--memory", run.memory, "--state", filepath.Join(r.dir, "state"), "--listen", address, "--log-level", "warn")
	if err != nil {
		return nil, "", err
	}

	api = "http://" + address
	err = untilEvery(ctx, 250*time.Millisecond, l.opts.limit, func() (bool, error) {
		metrics, _ := sendText(ctx, http.MethodGet, api+"/metrics", "") // the process does not listen at first
		_, rest, _ := strings.Cut(metrics, "\n"+scannedMetric)
		line, _, _ := strings.Cut(rest, "\n")
		scanned, _ := strconv.ParseFloat(line[strings.LastIndex(line, " ")+1:], 64)
		return int64(scanned) >= run.scanned, nil
	})
	if err != nil {
		return nil, "", errors.Join(fmt.Errorf("wait for the comparison: %w", err), mirror.Kill())
	}
	return mirror, api, nil
}

// sendText sends an HTTP request, and returns the body of the response.
func sendText(ctx context.Context, method, url, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusCreated {
		return "", fmt.Errorf("%s %s: %s: %s", method, url, resp.Status, text)
	}
	return string(text), err
}
