package sim

// knownViolations are the rules of TestProjects that do not hold yet. It only logs their violations.
var knownViolations = map[limitRule]bool{
	tasksWithinGrants: true, // by an admin, in a team without a Project
	tasksAreConfined:  true,
}
