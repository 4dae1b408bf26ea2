// Package storetest is the conformance test suite for implementations of offsets.Store. Only tests import it.
package storetest
