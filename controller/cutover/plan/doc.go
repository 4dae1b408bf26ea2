// Package plan is the engine that stores plans and runs their steps. It knows no Kafka cluster and no particular step.
//
// A plan is a list of idempotent steps for some topics. Each topic has its own progress, which is the name of its next
// step. The engine attempts a step for all topics that are at it, and stores the plan when topics advance or end:
//
//	result of an attempt          step that does not commit            step that commits
//	no error and no blocker       the topics advance                   the topics advance
//	a finding delays topics       only the other topics advance        only the other topics advance
//	an error, or a blocker        retry; TimedOut after the deadline   retry without a limit
//	a finding that fails          Failed                               retry without a limit
//
// If the leader dies, the next leader repeats the stored step from its beginning. Only a step that does not commit can
// be canceled.
//
// A release may insert a step. A running plan then runs it for the topics that are at an earlier step. A plan that has
// an unfinished step which the release does not know is not run. It shows that error, and can be canceled.
package plan
