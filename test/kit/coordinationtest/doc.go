// Package coordinationtest is the conformance suite of the coordination backends. It tests the controller's and the
// worker's interfaces together.
package coordinationtest
