// Command bench compares Causeway with other mirrors on real Kafka brokers and writes the results to
// docs/development/benchmarks.md, which also explains the method. `make bench-kafka` runs it.
//
//	go run ./test/bench [-parts volume,wan,old-records,replicas,hot,filter,loops,padding,compacted,keys,frozen,latency,gateway,gateway-latency,switch,switch-cost,spill,purgatory,schemas,pauses,assignment,cluster] [-pairs 5] [-records N] [-quick] [-out FILE]
//
// The command starts the brokers and mirrors itself. On exit, it stops them and removes its temporary directory. Each
// mirror runs as a separate process and is measured from outside. To measure spilling to disk, schema sync and the
// purgatory package, the command runs their Go benchmarks.
package main
