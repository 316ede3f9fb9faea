package why

import "warren.io/warren/internal/policy"

// Conditions of a service that is a migration, as release 0.2.4 exported them.
const ConditionMigrating, ConditionInterrupted = policy.ConditionMigrating, policy.ConditionInterrupted

// The rules that release 0.2.4 exported. Warren itself calls them in package policy, which documents them.
var (
	AwaitsTurn      = policy.AwaitsTurn
	ExitedEarly     = policy.ExitedEarly
	IsBetweenRounds = policy.IsBetweenRounds
	IsCurrent       = policy.IsCurrent
	IsEvicted       = policy.IsEvicted
	IsGivenUp       = policy.IsGivenUp
	IsMigrating     = policy.IsMigrating
	IsMigration     = policy.IsMigration
	IsOnProbation   = policy.IsOnProbation
	IsOneShot       = policy.IsOneShot
	IsPreempted     = policy.IsPreempted
	UpdateOptions   = policy.UpdateOptions
)
