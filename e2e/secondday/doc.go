// Package secondday tests an operator's second day: random sequences of ordinary steps on real nodes, through warrenctl and that of
// the last release, while clients write rows. A model says what must hold after each step:
//
//   - Every acknowledged row is there, unless the step has discarded it, and discarded rows are gone.
//   - No directory has had two writers.
//   - A failover loses no row older than the reported copy, and each standby is ready to take over again.
//   - What a command has reported as done can be observed.
//   - The unchanged manifest still applies, and undoes none of this.
//   - why calls a service healthy only if requests succeed.
//   - The app takes rows through its Ingress at a floating address, and CronJobs run, none twice.
//
// All day a witness compares the clients' requests with what the cluster reports and posts to a webhook: what has not
// served for a minute is called healthy nowhere and has been posted, and what serves is not posted as failed.
//
// TestPairsOnData takes two operations on data in a row, with a death between or right after them. What was reported
// complete must not be undone silently. Its steps have names like restore,promote,backup.
//
// A failure prints the commands so far, and how to repeat them:
//
//	SEED=7 STEPS=40 make test-e2e RUN='TestSecondDay$'
//	ONLY='^move/git/' STEPS=3 make test-e2e RUN='TestSecondDay$'   # only what matches STEP/APP/CLIENT
//
// The seed decides the steps, not their timing or where the scheduler puts a task.
//
// To add a verb, add a row to steps, or to longSteps, which only TestLongSecondDay takes. To add a way in or a kind of
// storage, add one to newApps.
package secondday
