// Command bench compares Causeway with other mirrors on real Kafka brokers and writes the results to
// docs/performance.md, which also explains the method. `make bench-kafka` runs it.
//
//	go run ./test/bench [-parts volume,wan,replicas,hot,filter,latency,gateway,gateway-latency,spill,purgatory,handover,cluster] [-pairs 5] [-records N] [-quick] [-out FILE]
//
// It starts the brokers and mirrors itself, and stops them and removes its temporary directory on exit. Each mirror is
// measured from outside, as a separate process. For the spill and the purgatory, it runs their Go benchmarks.
package main
