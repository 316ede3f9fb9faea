// Package compose runs the same Compose files with a real Docker engine and with Warren.
//
// TestProbe compares what a program can see under each key of the specification. It fails for a difference that the
// help topic "differences" does not list, and for an entry there that is no difference any more. The other tests have
// real programs do their jobs under Warren. To run one of those alone: -run TestPrograms/modbus. They expect what
// Docker does; after changing an expectation, check that with ENGINE=docker.
//
// TestDays compares the commands. It runs the days that internal/day draws under both, with Docker as the oracle.
package compose
