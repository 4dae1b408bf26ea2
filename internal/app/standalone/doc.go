// Package standalone composes one controller and one worker in one process, over the local coordination backend.
//
// It contains no logic of its own: discovery, admin commands and the API are the controller's, and the data path is the
// worker's. Run owns all goroutines.
package standalone
