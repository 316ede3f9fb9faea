// Package policy gives the controllers the rules of runtime/internal/policy and runtime/internal/volume/ties, which
// document them. Go lets no package outside runtime import those, so they come by way of why.
package policy

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/why"
)

// The names and values that the rules use.
const (
	AnnotationReturnsTo                      = why.AnnotationReturnsTo
	ConditionMigrating, ConditionInterrupted = why.ConditionMigrating, why.ConditionInterrupted
	ReasonExited                             = "Exited"
	Untied, TieFollows, TieHolds             = why.Untied, why.TieFollows, why.TieHolds
)

// The rules.
var (
	AwaitsTurn      = why.AwaitsTurn
	ExitedEarly     = why.ExitedEarly
	IsBetweenRounds = why.IsBetweenRounds
	IsCurrent       = why.IsCurrent
	IsEvicted       = why.IsEvicted
	IsGivenUp       = why.IsGivenUp
	IsMigrating     = why.IsMigrating
	IsMigration     = why.IsMigration
	IsOnProbation   = why.IsOnProbation
	IsOneShot       = why.IsOneShot
	IsPreempted     = why.IsPreempted
	LacksRoom       = why.LacksRoom
	ReturnsTo       = why.ReturnsTo
	TiesOf          = why.TiesOf
	UpdateOptions   = why.UpdateOptions
)

// IsScaledToZero reports whether a service is meant to have no tasks.
func IsScaledToZero(svc *v1.Service) bool { return svc.Spec.Replicas != nil && *svc.Spec.Replicas == 0 }
