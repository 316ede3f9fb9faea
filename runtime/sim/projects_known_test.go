package sim

// knownViolations are the rules of TestProjects that do not hold yet. It only logs their violations.
var knownViolations = map[limitRule]bool{
	tasksWithinGrants:  true,
	noNewValues:        true,
	tasksWithinCeiling: true,
	tasksHaveLimits:    true,

	tasksAreConfined: true,
}
