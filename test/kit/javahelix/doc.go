// Package javahelix runs Java Helix for tests. Each Java process hosts any number of controllers, participants and admin
// clients of Helix 0.6.8, which uReplicator uses, or Helix 1.4.3.
//
// The jars of both releases are downloaded once from Maven Central (see Libs). The program in the java directory is
// compiled once against each release and stored in the same cache. Each process is a kafkad.Process, so it does not
// outlive the test binary, and a test can kill, stop and pause it.
//
// The test and the Java process exchange lines of tab-separated fields over a loopback connection; java/Peer.java
// describes the protocol. Participants report each transition as it happens, so that a test can check the order later.
//
// One goroutine per process reads the connection. Close waits for it.
//
// Only tests and the programs under test/ import this package. It imports only test/kit/kafkad, test/kit/kafkatest and
// test/kit/testkit from Causeway, so that a bug in Causeway's Helix implementation cannot affect it.
package javahelix
