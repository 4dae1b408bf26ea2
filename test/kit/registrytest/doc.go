// Package registrytest is an in-memory fake of a Confluent-compatible schema registry.
//
// A [Registry] is an http.Handler. It also has methods that let a test prepare and inspect its contents without HTTP.
// It is deterministic and safe for concurrent use. It has no goroutines and no timers, so it also runs under a
// simulated clock and network.
//
// Real registries differ in ways that matter to a program that copies schemas. A [Product] names each difference.
// The directory testdata has recordings of the same 99 requests to three real registries. The two registries that can
// import have a second recording, about the modes of subjects, hard deletes and contexts. A test checks that the fake
// computes the same responses. Behaviour outside those requests follows a reading of the products' source code, and
// was not compared with a running registry.
//
// The fake does not model:
//
//   - Authentication, TLS, leader election, exporters, and replication lag between the nodes of a registry.
//   - The wording of error messages, the fields "guid" and "ts", and the server ID.
//   - Schema parsing. Avro and JSON schemas must be valid JSON. Only defaults of primitive Avro fields are validated.
//   - Complete formatting. Confluent also reorders the keys of an Avro schema. The Protobuf formatter is only accurate
//     for flat messages.
//   - Complete compatibility checks. Every level except NONE rejects one change: an Avro field that has no default and
//     is not in the latest version.
//   - The effect of config fields other than the compatibility level. "normalize" and "alias" are only stored.
//   - Confluent's inheritance of metadata from the previous version, and references to the version -1.
//   - The parameters latestOnly, deletedOnly, normalize and format, and pagination outside GET /schemas.
//   - The modes READONLY_OVERRIDE and FORWARD, and the context ".__GLOBAL".
//   - The creation of a context by a mode or config, which AxonOps does. Only a version creates a context.
//   - Differences in the decoding of paths. Every product of the fake decodes a subject name exactly once.
package registrytest
