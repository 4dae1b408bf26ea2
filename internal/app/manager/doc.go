// Package manager implements the program causeway-manager. It only reads the options of uReplicator's manager. The
// process is a controller of a federated deployment; see internal/ureplicator/federation.
package manager
