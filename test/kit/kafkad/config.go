package kafkad

import "strconv"

// Small returns server.properties settings for a broker that shares its machine: few threads, small buffers, small
// internal topics and no automatic topic creation. log is the data directory, and replicas is the replication factor.
func Small(log string, replicas int) map[string]string {
	n, minISR := strconv.Itoa(replicas), strconv.Itoa(max(1, replicas-1))
	return map[string]string{
		"log.dirs":                         log,
		"auto.create.topics.enable":        "false",
		"default.replication.factor":       n,
		"group.initial.rebalance.delay.ms": "0",
		// Internal topics get full replication but few partitions, because each partition costs files and startup time.
		"offsets.topic.replication.factor":         n,
		"offsets.topic.num.partitions":             "3",
		"transaction.state.log.replication.factor": n,
		"transaction.state.log.min.isr":            minISR,
		"transaction.state.log.num.partitions":     "3",
		// By default, the log cleaner alone allocates 128 MiB at startup.
		"num.network.threads":            "2",
		"num.io.threads":                 "4",
		"background.threads":             "2",
		"log.cleaner.dedupe.buffer.size": "8388608",
		"log.cleaner.io.buffer.size":     "524288",
	}
}

// KRaft returns the additional settings for a node that is both broker and controller. voters lists all controllers as
// comma-separated id@host:port. The caller configures the listeners, and must name the controller listener CONTROLLER.
func KRaft(id int, voters string, replicas int) map[string]string {
	return map[string]string{
		"process.roles":             "broker,controller",
		"node.id":                   strconv.Itoa(id),
		"controller.listener.names": "CONTROLLER",
		"controller.quorum.voters":  voters,
		"share.coordinator.state.topic.replication.factor": strconv.Itoa(replicas),
		"share.coordinator.state.topic.min.isr":            strconv.Itoa(max(1, replicas-1)),
		"share.coordinator.state.topic.num.partitions":     "3",
	}
}
