//go:build e2e

package cluster

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/postgres"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/policy/health"
)

const (
	failoverMaxLoss = time.Minute
	failoverTime    = time.Minute // also without a delegation, and on a busy machine
)

// failoverSite is PostgreSQL on two machines, with a client on the witness.
type failoverSite struct {
	*harness.Cluster
	active, standby, witness *harness.Node
	volumes                  []string
	clerk                    *postgres.Clerk
	lost                     map[int]bool // rows that earlier failovers have accounted for
}

// TestDatabaseFailsOver takes the power or the network of the database's node, WARREN_FAILOVER_ROUNDS times. There are
// never two writers, the database serves again without a command, and it lacks no row older than the reported copy.
func TestDatabaseFailsOver(t *testing.T) {
	t.Parallel()
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("WARREN_FAILOVER_ROUNDS"), "4"))
	if err != nil {
		t.Fatal(err)
	}
	s := startFailoverSite(t, nil)
	for round := range rounds {
		s.failOver(nodeFaults[(round+round/len(nodeFaults))%len(nodeFaults)]) // shifted, so that each meets both nodes
	}
	s.loseManagers()
	s.await("the leases are delegated", func() bool { return s.status().Standby.Writer.Delegation > 0 })
	s.loseStandby()
}

type nodeFault struct {
	name       string
	inject     func(*testbed.Host) error
	endsWarren bool
}

var nodeFaults = []nodeFault{
	{"power cut", (*testbed.Host).Reboot, true},
	{"cable cut", (*testbed.Host).Cut, false},
	{"nothing sent", (*testbed.Host).DropOutgoing, false},
	{"nothing received", (*testbed.Host).DropIncoming, false},
}

// startFailoverSite takes the releases of the machines that do not run this build.
func startFailoverSite(t *testing.T, released []string) *failoverSite {
	t.Helper()
	return startFailoverSiteWith(t, released, func(a *harness.Node) { startDatabase(a, "a") }, "notes-db")
}

// startFailoverSiteWith takes a function that starts the database on the node a, and the volumes of that.
func startFailoverSiteWith(t *testing.T, released []string, start func(a *harness.Node), volumes ...string) *failoverSite {
	t.Helper()
	root, c := postgres.UnpackImage(t), harness.New(t)
	w, a, b := c.Add("w"), c.Add("a"), c.Add("b")
	for _, m := range c.Nodes {
		if slices.Contains(released, m.Name) {
			m.BinDir = harness.LastRelease(t)
		}
	}
	a.StartCluster()
	b.JoinAs("manager", a)
	w.JoinAs("manager", a)
	a.AwaitQuorum(a, b, w)
	a.AwaitNodes(v1.NodeReady, "a", "b", "w")
	a.Ctl("patch", "node/w", "-p", `{"spec": {"managerMode": "Witness"}}`)
	a.Ctl("image", "import", postgres.Image)
	start(a)
	for _, name := range volumes {
		a.Ctl("patch", "volume/"+name, "-p",
			fmt.Sprintf(`{"spec": {"standby": {"every": "10s", "failover": "Automatic", "maxLoss": %q}}}`, failoverMaxLoss))
	}
	s := &failoverSite{Cluster: c, active: a, standby: b, witness: w, volumes: volumes, lost: map[int]bool{}}
	s.clerk = postgres.StartClerk(t, w.Host, root)
	t.Cleanup(func() {
		for _, name := range volumes {
			if t.Failed() {
				t.Logf("status of volume %s: %+v", name, w.VolumeStatus(name))
			}
		}
	})
	s.awaitRows()
	s.awaitArmed()
	return s
}

func (s *failoverSite) status() v1.VolumeStatus { return s.witness.VolumeStatus("notes-db") }

func (s *failoverSite) runsDatabase(m *harness.Node) bool {
	all, err := m.Processes(testbed.Task)
	if err != nil {
		s.T.Fatal(err)
	}
	return slices.ContainsFunc(all, func(p testbed.Process) bool {
		return len(p.Args) > 0 && strings.Contains(p.Args[0], "postgres")
	})
}

// await waits for a condition, and watches for two writers meanwhile.
func (s *failoverSite) await(what string, ok func() bool) {
	s.T.Helper()
	s.Await(what, func() bool {
		// The standby comes first: the database may go there between the two looks, but not come back.
		if s.runsDatabase(s.standby) && s.runsDatabase(s.active) {
			s.T.Fatalf("PostgreSQL runs on both nodes while waiting until %s", what)
		}
		return ok()
	})
}

func (s *failoverSite) awaitRows() {
	s.T.Helper()
	before := len(s.clerk.Acknowledged())
	s.await("rows are written", func() bool { return len(s.clerk.Acknowledged()) > before+5 })
}

func (s *failoverSite) awaitArmed() {
	s.T.Helper()
	for _, name := range s.volumes {
		s.await(s.standby.Name+" can take over "+name, func() bool {
			st := s.witness.VolumeStatus(name)
			return st.Standby.Node == s.standby.Name && st.Standby.OnTime() && health.CanFailOver(&v1.Volume{Status: st})
		})
	}
	s.witness.AwaitQuorum(s.Nodes...)
	s.awaitRows()
}

// failOver returns when the fault began.
func (s *failoverSite) failOver(fault nodeFault) time.Time {
	t, failed, name := s.T, s.active, nameAndLead(s.active)
	before, began := s.status().Standby, time.Now()
	promised, _ := before.CopyTime(began)
	if err := fault.inject(failed.Host); err != nil {
		t.Fatal(err)
	}
	s.await("the standby runs the database after: "+fault.name, func() bool { return s.runsDatabase(s.standby) })
	started := time.Since(began)
	s.active, s.standby = s.standby, failed
	s.awaitRows()
	outage := time.Since(began)
	if outage > failoverTime {
		t.Errorf("%s: the outage took %s, want at most %s", fault.name, outage, failoverTime)
	}

	copied := s.status().Standby.Failover.CopyTime
	if began.Sub(copied) > failoverMaxLoss {
		t.Errorf("%s at %s: the copy is from %s, beyond maxLoss", fault.name, began, copied)
	}
	lost := s.checkRows(slices.MaxFunc([]time.Time{promised, copied}, time.Time.Compare))
	t.Logf("%s on %s: started after %.1fs, served again after %.1fs; the copy was %.1fs old, and lacked %d rows",
		fault.name, name, started.Seconds(), outage.Seconds(), began.Sub(copied).Seconds(), lost)

	if fault.endsWarren {
		failed.Start("run")
	} else if err := failed.Heal(); err != nil {
		t.Fatal(err)
	}
	s.awaitArmed()
	for _, name := range s.volumes {
		kept := v1.DataID(name+"-diverged", s.witness.VolumeStatus(name).Standby.Failover.Turn)
		s.await(kept+" is kept, and can be deleted", func() bool {
			return s.witness.Try("volume", "rm", "--kept", kept).OK()
		})
	}
	return began
}

// checkRows fails the test if a row has gone missing that was acknowledged before a time. It counts the later ones.
func (s *failoverSite) checkRows(safeUntil time.Time) (lost int) {
	s.T.Helper()
	times, missing := s.clerk.Acknowledged(), ""
	query := fmt.Sprintf("select generate_series(0, %d) except select id from sales", len(times)-1)
	s.await("the database answers a query", func() bool {
		tasks := harness.TasksOn(s.active.ReadyTasks(), s.active.Name)
		if len(tasks) == 0 {
			return false
		}
		r := s.active.Try("exec", tasks[0].Metadata.Name, "psql", "-At", "-c", query)
		missing = r.Out
		return r.OK()
	})
	for word := range strings.FieldsSeq(missing) {
		switch id, err := strconv.Atoi(word); {
		case err != nil:
			s.T.Fatal(err)
		case s.lost[id]:
		case times[id].Before(safeUntil):
			s.T.Fatalf("row %d of %s is missing, but the copy was reported as of %s", id, times[id], safeUntil)
		default:
			s.lost[id] = true
			lost++
		}
	}
	return lost
}

// loseManagers keeps the managers from each other for two leases, and leaves the mesh alone.
func (s *failoverSite) loseManagers() {
	nft := func(commands string) {
		for _, m := range s.Nodes {
			m.Run(commands, "nft", "-f", "-").Must()
		}
	}
	before := s.active.ReadyTasks()
	nft("table inet managers { chain input { type filter hook input priority -10; iifname != lo tcp dport 7070 drop; }; }\n")
	s.await("the managers have no leader", func() bool {
		return strings.Contains(s.active.Get("/metrics").Body, "\netcd_server_has_leader 0")
	})
	end := time.Now().Add(2 * v1.StandbyLease)
	s.await("rows are written after two leases", func() bool {
		times := s.clerk.Acknowledged()
		return times[len(times)-1].After(end)
	})
	nft("delete table inet managers\n")
	s.awaitArmed()
	s.CheckUntouched("without managers", before, s.active.ReadyTasks())
	s.checkRows(time.Now())
}
