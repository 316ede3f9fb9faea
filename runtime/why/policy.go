package why

import (
	"warren.io/warren/runtime/internal/imagechoice"
	"warren.io/warren/runtime/internal/policy"
	"warren.io/warren/runtime/internal/volume/ties"
)

// The names and values that the rules below use.
const (
	AnnotationReturnsTo                      = policy.AnnotationReturnsTo
	ConditionMigrating, ConditionInterrupted = policy.ConditionMigrating, policy.ConditionInterrupted
	Untied, TieFollows, TieHolds             = ties.None, ties.Follows, ties.Holds
)

// The rules of the packages policy and ties, which document them, for code outside runtime.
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
	LacksRoom       = policy.LacksRoom
	ReturnsTo       = policy.ReturnsTo
	TiesOf          = ties.Of
	UpdateOptions   = policy.UpdateOptions
)

// The rule for the content of tags, which package imagechoice documents, for code outside runtime.
type (
	ImageChange  = imagechoice.Change
	ImageChoice  = imagechoice.Choice
	ImageHistory = imagechoice.History
)

// The functions that go with that rule.
var (
	ImagesOf = imagechoice.ImagesOf
	TagOf    = imagechoice.TagOf
)
