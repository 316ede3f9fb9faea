package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/boundary"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// TestProjects lets two teams and an admin work on one site, and checks that the limits of warrenctl help teams hold
// whoever acts.
func TestProjects(t *testing.T) {
	each(t, func(seed uint64) error {
		s := newTeamSite(seed)
		s.live()
		return s.verdict()
	})
}

// teams are the projects that have limited users.
var teams = []string{"shop", "blog"}

// teamSite is a cluster with teams, and with a service of no team that uses what they may be granted.
type teamSite struct {
	*Cluster
	judge    *limitsJudge
	desks    [2]*desk
	story    []string
	versions int
}

// desk is the API of one manager. Like that, it shares only the store with the others.
type desk struct {
	link    *slowLink
	admin   store.Store
	tracker *boundary.Tracker
}

// slowLink leads from a manager to the store. It can keep a commit on its way, after all checks of the manager.
type slowLink struct {
	store.Store
	isSlow bool
	arrive func() error // the commit that is on its way, or nil
}

// Commit implements store.Store.
func (l *slowLink) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if !l.isSlow || len(ops) == 0 {
		return l.Store.Commit(ctx, ops...)
	}
	l.arrive = func() error {
		_, err := l.Store.Commit(ctx, ops...)
		return err
	}
	return 0, nil
}

// request is a write of a team's operator, or of the admin if team is empty.
type request struct {
	team, what string
	ops        []store.Op
}

const commonObjects = `
Volume archive {access: ManyWriters}
Service office {image: "office:1", mode: Global, mounts: [{secret: smtp, path: /smtp, onChange: Signal}]}`

func newTeamSite(seed uint64) *teamSite {
	s := &teamSite{Cluster: New(Config{Seed: seed, Nodes: 2, Managers: 3, Lag: 200 * time.Millisecond, StepTime: time.Second,
		FollowerLag: time.Second, LostAnswers: 10})}
	s.judge = newLimitsJudge(s)
	for i := range s.desks {
		link := &slowLink{Store: s.store}
		s.desks[i] = &desk{link, s.sets(link).Admit(link), &boundary.Tracker{Store: link}}
	}
	for _, n := range s.nodes {
		n.machine.Behavior = teamBehavior
	}
	s.Configure(func(c *v1.ClusterSpec) { c.Allow = []v1.Permission{v1.AllowPrivileged} })
	s.changePassword()
	text := commonObjects
	if s.chance(500) { // then only the teams' tasks bring the password to a node
		text = strings.Replace(text, "mode: Global", "replicas: 0", 1)
	}
	for _, team := range teams {
		text += fmt.Sprintf("\nUser %s-operator {role: operator, project: %[1]s, key: \"%064x\"}", team, team)
	}
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		if err := s.send(s.write("", "", line)); err != nil {
			s.fail("%s: %v", line, err)
		}
	}
	return s
}

func teamBehavior(t host.Task) fake.Behavior {
	switch name, _, _ := strings.Cut(t.Template.Image, ":"); name {
	case "crashes-on-probation":
		return fake.Behavior{Lives: 25 * time.Second, ExitCode: 1}
	case "work":
		return fake.Behavior{Lives: 100 * time.Second}
	case "failing-work":
		return fake.Behavior{Lives: 20 * time.Second, ExitCode: 1}
	default:
		return failures[name]
	}
}

func (s *teamSite) tell(format string, args ...any) {
	s.story = append(s.story, fmt.Sprintf("%8s ", s.now.Sub(start))+fmt.Sprintf(format, args...))
}

// write returns the request to store an object of a project, which is given as KIND NAME SPEC.
func (s *teamSite) write(by, project, line string) request {
	words := strings.SplitN(line, " ", 3)
	text := fmt.Sprintf("apiVersion: warren.io/v1\nkind: %s\nmetadata: {name: %s}\nspec: %s", words[0], words[1], words[2])
	docs, err := manifest.Reader{}.Parse(manifest.Text{Name: "team.yaml", Data: []byte(text)})
	if err != nil {
		s.fail("%s: %v", line, err)
		return request{}
	}
	o := manifest.Objects(docs)[0]
	if project != "" {
		o.Meta().Annotate(v1.AnnotationProject, project)
	}
	return request{by, "writes " + line, []store.Op{{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}}}
}

func (d *desk) commit(r request) error {
	to := d.admin
	if r.team != "" {
		to = boundary.View{Inner: d.admin, Tracker: d.tracker, Projects: []string{r.team}}
	}
	_, err := to.Commit(context.Background(), r.ops...)
	return err
}

// send has any manager handle a request.
func (s *teamSite) send(r request) error {
	return s.conclude(r, func() error { return s.desks[s.rng.IntN(len(s.desks))].commit(r) })
}

// sendBoth has two managers check a request each, before either is stored.
func (s *teamSite) sendBoth(late, early request) {
	s.tell("at two managers at once:")
	link := s.desks[0].link
	link.isSlow, link.arrive = true, nil
	err := s.desks[0].commit(late)
	link.isSlow = false
	_ = s.conclude(early, func() error { return s.desks[1].commit(early) }) // the story has a refusal
	_ = s.conclude(late, func() error {
		if link.arrive == nil {
			return err
		}
		return link.arrive()
	})
}

// conclude makes the commit of a request, and has it judged.
func (s *teamSite) conclude(r request, commit func() error) error {
	if len(r.ops) == 0 {
		return nil
	}
	s.judge.catchUp("")
	s.check.writer = nil
	err := commit()
	clear(s.check.authors)
	who, outcome := "the admin", ""
	if r.team != "" {
		who = r.team
	}
	if err != nil {
		first, _, _ := strings.Cut(err.Error(), "\n")
		outcome = "\n           REFUSED: " + first
	}
	s.tell("%s %s%s", who, r.what, outcome)
	s.publish()
	s.judge.catchUp(r.team)
	return err
}

func (s *teamSite) pass(d time.Duration) { _ = s.Run(d) } // the verdict has the error

// live tells the story. In the end all limits are lifted, and then nothing may be held back.
func (s *teamSite) live() {
	s.pass(5 * time.Second)
	for _, team := range teams {
		if s.chance(700) {
			s.do(s.settings(team, allGrants(), s.someCeiling()))
		}
		s.deploy(team)
	}
	for range 14 {
		team := teams[s.rng.IntN(4)/3] // most happens to one, so that causes meet
		teamCauses[s.rng.IntN(len(teamCauses))](s, team)
		s.pass(s.upTo([]time.Duration{time.Second, 20 * time.Second, time.Minute}[s.rng.IntN(3)]))
	}
	s.pass(time.Minute)
	s.checkWayForward()
}

// checkWayForward demands that a good version of each service runs once its project may have everything.
func (s *teamSite) checkWayForward() {
	var names []string
	for _, team := range teams {
		s.do(s.settings(team, allGrants(), 0))
		for _, name := range []string{team + "-web", team + "-api"} {
			if s.check.services[name] != nil {
				names = append(names, name)
				s.do(s.service(team, team, name, shape{image: "good", replicas: 1, memory: 32, needs: secretInEnv}))
			}
		}
	}
	var waiting string
	for end := s.now.Add(15 * time.Minute); s.now.Before(end) && s.err == nil; s.pass(5 * time.Second) {
		waiting = ""
		for _, name := range names {
			svc := s.check.services[name]
			isNew := func(t *v1.Task) bool { return serves(t) && t.Spec.Image == svc.Spec.Image }
			if !strings.HasPrefix(svc.Spec.Image, "good:") || s.check.count(name, isNew) == 0 {
				waiting = fmt.Sprintf("%s: %+v", name, svc.Status)
			}
		}
		if waiting == "" {
			return
		}
	}
	s.judge.violated(wayForward, "%s", waiting)
}

func (s *teamSite) verdict() error {
	problems := []error{s.err}
	if s.err != nil {
		problems = append(problems, errors.New(strings.Join(s.story, "\n")))
	}
	for _, rule := range meta.SortedKeys(s.judge.violations) {
		v := s.judge.violations[rule]
		problems = append(problems, fmt.Errorf("seed %d: not true that %s: %s\n%s", s.Seed, rule, v.what, strings.Join(s.story[:v.told], "\n")))
	}
	return errors.Join(problems...)
}
