package main

import (
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/go-zookeeper/zk"
	"golang.org/x/sync/errgroup"
)

const (
	treeSession = 30 * time.Second
	// treeReads is the number of concurrent reads.
	treeReads = 32
	// burstEnds is the pause that separates two bursts of checkpoint writes. Writes that are closer together count as
	// one commit.
	burstEnds = 500 * time.Millisecond
)

// tree reads the znodes of a Helix cluster, and the offset znodes of the consumer group with the same name.
type tree struct {
	conn *zk.Conn
	name string
}

func openTree(address, name string) (*tree, error) {
	conn, _, err := zk.Connect([]string{address}, treeSession, zk.WithLogger(silent{}))
	if err != nil {
		return nil, fmt.Errorf("connect to zookeeper: %w", err)
	}
	return &tree{conn: conn, name: name}, nil
}

func (t *tree) close() { t.conn.Close() }

// silent keeps the ZooKeeper client's logs out of the report. Failures are returned as errors.
type silent struct{}

func (silent) Printf(string, ...any) {}

// stamp identifies the last write to a znode.
type stamp struct {
	zxid int64
	at   time.Time
}

// nodes maps znode paths to their last write.
type nodes map[string]stamp

// topics returns the topics that have an ideal state.
func (t *tree) topics() ([]string, error) {
	names, _, err := t.conn.Children("/" + t.name + "/IDEALSTATES")
	if err != nil {
		return nil, fmt.Errorf("list ideal states: %w", err)
	}
	slices.Sort(names)
	return names, nil
}

// states returns the ideal state, external view and current state znodes of all topics.
func (t *tree) states() (nodes, error) {
	directories := []string{"/" + t.name + "/IDEALSTATES", "/" + t.name + "/EXTERNALVIEW"}
	instances := "/" + t.name + "/INSTANCES"
	workers, _, err := t.conn.Children(instances)
	if err != nil {
		return nil, fmt.Errorf("list instances: %w", err)
	}
	for _, worker := range workers {
		at := path.Join(instances, worker, "CURRENTSTATES")
		sessions, _, err := t.conn.Children(at)
		if err != nil {
			return nil, fmt.Errorf("list sessions of %s: %w", worker, err)
		}
		for _, session := range sessions {
			directories = append(directories, path.Join(at, session))
		}
	}
	var paths []string
	for _, directory := range directories {
		names, _, err := t.conn.Children(directory)
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", directory, err)
		}
		for _, name := range names {
			paths = append(paths, path.Join(directory, name))
		}
	}
	return t.stamps(paths)
}

// checkpoints returns the existing checkpoint znodes of the topics.
func (t *tree) checkpoints(topics []string) (nodes, error) {
	var paths []string
	for _, topic := range topics {
		for p := range scalePartitions {
			paths = append(paths, fmt.Sprintf("/consumers/%s/offsets/%s/%d", t.name, topic, p))
		}
	}
	return t.stamps(paths)
}

func (t *tree) stamps(paths []string) (nodes, error) {
	read := make([]stamp, len(paths))
	var g errgroup.Group
	g.SetLimit(treeReads)
	for i, at := range paths {
		g.Go(func() error {
			there, stat, err := t.conn.Exists(at)
			if err != nil {
				return fmt.Errorf("stat %s: %w", at, err)
			}
			if there {
				read[i] = stamp{stat.Mzxid, time.UnixMilli(stat.Mtime)}
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	found := nodes{}
	for i, s := range read {
		if s.zxid != 0 {
			found[paths[i]] = s
		}
	}
	return found, nil
}

// changedIn counts the topics whose znodes were written or deleted between two snapshots.
func (n nodes) changedIn(later nodes) int {
	topics := map[string]bool{}
	for at, s := range n {
		if later[at].zxid != s.zxid {
			topics[path.Base(at)] = true
		}
	}
	return len(topics)
}

// writtenIn counts the znodes that were written between two snapshots.
func (n nodes) writtenIn(later nodes) int {
	count := 0
	for at, s := range later {
		if s.zxid > n[at].zxid {
			count++
		}
	}
	return count
}

// busy returns the time spent writing the znodes: the sum of the durations of all write bursts.
func (n nodes) busy() time.Duration {
	var times []time.Time
	for _, s := range n {
		times = append(times, s.at)
	}
	slices.SortFunc(times, time.Time.Compare)
	sum := time.Duration(0)
	for i := 1; i < len(times); i++ {
		if interval := times[i].Sub(times[i-1]); interval < burstEnds {
			sum += interval
		}
	}
	return sum
}
