// Package bundle implements `causeway support-bundle`. It reads the state of all routes and the profiles of one process
// from the REST API, and writes them to one archive.
//
// A bundle is needed most when something is broken, so a failed request is recorded in the archive and does not stop
// the collection. The API masks the secrets of the configuration. This package also masks all text that looks like a
// credential.
package bundle
