//go:build e2e

package cluster

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestFailoverTimes prints how long a database is away after a power cut or a partition, WARREN_FAILOVER_TIMES times
// for each setting. Then the standby becomes the leader and loses its power, which must not stop the database.
func TestFailoverTimes(t *testing.T) {
	rounds, err := strconv.Atoi(os.Getenv("WARREN_FAILOVER_TIMES"))
	if err != nil {
		t.Skip("this is a measurement; set WARREN_FAILOVER_TIMES to the number of rounds")
	}
	for _, c := range []struct {
		name, lease, downAfter string
		released               []string
		faults                 []nodeFault
	}{
		{name: "default"},
		{name: "lease", lease: "6s"},
		{name: "downAfter", lease: "6s", downAfter: "7s"},
		{name: "partitions", lease: "6s", faults: nodeFaults[1:]},
		{name: "mixed", lease: "6s", released: []string{"a"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := startFailoverSite(t, c.released)
			if c.lease != "" {
				s.witness.Ctl("patch", "volume/notes-db", "-p", fmt.Sprintf(`{"spec": {"standby": {"leaseDuration": %q}}}`, c.lease))
			}
			if c.downAfter != "" {
				s.witness.Ctl("patch", "cluster/"+v1.ClusterName, "-p", fmt.Sprintf(`{"spec": {"downAfter": %q}}`, c.downAfter))
			}
			if c.faults == nil {
				c.faults = nodeFaults[:1]
			}
			for _, fault := range slices.Repeat(c.faults, rounds) {
				s.outlastLease()
				s.logTimeline(s.failOver(fault))
			}
			s.passLeadToStandby()
			s.outlastLease()
			s.loseStandby()
		})
	}
}

// logTimeline prints the stages of a failover in seconds after its cause, from the events and the client's rows.
func (s *failoverSite) logTimeline(cause time.Time) {
	stages := map[string]time.Time{}
	rows, moved := s.clerk.Acknowledged(), s.status().Standby.Failover.Time
	first := slices.IndexFunc(rows, moved.Before)
	stages["first row"], stages["sixth row"] = rows[first], rows[first+5]
	for _, task := range harness.TasksOn(s.active.ReadyTasks(), s.active.Name) {
		stages["process"] = task.Status.StartedAt
	}
	for _, e := range harness.Items[v1.Event](s.witness, "events") {
		if at := e.Status.Last; at.After(cause) && at.Before(rows[first+5]) {
			stages[e.Spec.About.Kind+" "+e.Spec.Reason] = at
		}
	}
	names := slices.SortedFunc(maps.Keys(stages), func(a, b string) int { return stages[a].Compare(stages[b]) })
	for i, name := range names {
		names[i] = fmt.Sprintf("%.2f %s", stages[name].Sub(cause).Seconds(), name)
	}
	s.T.Log(strings.Join(names, ", "))
}

// outlastLease returns when rows are written although all present leases have ended.
func (s *failoverSite) outlastLease() {
	end := time.Now().Add(v1.LeaseWait(v1.StandbyLease))
	s.await("rows are written after a lease", func() bool {
		times := s.clerk.Acknowledged()
		return times[len(times)-1].After(end)
	})
}

// passLeadToStandby restarts warren on the database's node until the standby leads.
func (s *failoverSite) passLeadToStandby() {
	for m := s.active; s.witness.AwaitQuorum(s.Nodes...) != s.standby; s.awaitArmed() {
		s.outlastLease()
		before := m.ReadyTasks()
		m.Warren("stop").Must()
		m.AwaitExit()
		m.Start("run")
		s.outlastLease()
		s.CheckUntouched("after a restart of warren", before, m.ReadyTasks())
	}
}

// loseStandby takes the power of the standby for good.
func (s *failoverSite) loseStandby() {
	before := s.active.ReadyTasks()
	s.T.Logf("power cut on the standby, %s", nameAndLead(s.standby))
	s.standby.CutPower()
	s.outlastLease()
	s.CheckUntouched("without the standby", before, s.active.ReadyTasks())
}

func nameAndLead(m *harness.Node) string {
	if metrics := m.Get("/metrics").Body; strings.Contains(metrics, "\netcd_server_is_leader 1") {
		return m.Name + " (the leader)"
	}
	return m.Name
}
