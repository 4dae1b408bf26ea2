// Package hosted runs a migration towards Apache Kafka with the documented restrictions of a hosted service. Each
// profile imitates one service: broker plugins reject configs and deny cluster operations, and a proxy hides requests
// and configs. The package contains only tests.
//
// No hosted service takes part. The broker applies Apache Kafka's rules for sequence numbers, so these tests prove
// nothing about the rules of a service. One broker also cannot imitate a rule for the replication factor. Its only
// possible value stands for the value that the service requires.
//
// In a plain `go test`, only the profile msk-serverless runs, with short timers. `make test-long` runs all profiles with
// the default timers. -profiles selects profiles by a regular expression, and -v prints the output of each command:
//
//	go test ./test/nightly/hosted -v -profiles 'redpanda|warpstream'
package hosted
