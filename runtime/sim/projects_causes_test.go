package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// teamCauses are what happens to a team. One that is listed twice is drawn twice as often.
var teamCauses = []func(*teamSite, string){
	(*teamSite).deploy, (*teamSite).deploy, (*teamSite).deployAsAdmin, (*teamSite).scale, (*teamSite).undo, (*teamSite).remove,
	(*teamSite).shrinkBadly, (*teamSite).shrinkBadly, (*teamSite).limitLate, (*teamSite).runJob, (*teamSite).schedule, (*teamSite).editSchedule,
	(*teamSite).changeSettings, (*teamSite).changeSettings, (*teamSite).lockOut, (*teamSite).disturb, (*teamSite).disturb,
	(*teamSite).raceForHost, (*teamSite).raceForPort, (*teamSite).raceForCeiling, (*teamSite).raceWithRevocation,
}

// need is something that takes a grant: how a workload asks for it, and the entry of spec.grants.
type need struct{ field, grant string }

var (
	secretInEnv = need{"env: [{name: PASSWORD, secret: smtp, key: password}]", "secrets: [smtp]"}
	needs       = []need{
		secretInEnv,
		{"mounts: [{secret: smtp, path: /smtp, onChange: Signal}]", secretInEnv.grant},
		{"mounts: [{volume: archive, path: /archive}]", "volumes: [archive]"},
		{"mounts: [{hostPath: /srv/common, path: /common, readOnly: true}]", "hostPaths: [/srv/common]"},
		{"networks: [backbone]", "networks: [backbone]"},
		{"capabilities: {add: [SYS_TIME]}", "capabilities: [SYS_TIME]"},
		{"privileged: true", "allow: [Privileged]"},
	}
)

func allGrants() (grants []string) {
	for _, n := range needs {
		grants = append(grants, n.grant)
	}
	return slices.Compact(grants)
}

// shape is a version of a workload. Its memory is in MiB, and 0 for no limit.
type shape struct {
	image            string
	replicas, memory int
	needs            need
	more             string
}

func oneOf[T any](s *teamSite, all ...T) T { return all[s.rng.IntN(len(all))] }

func (s *teamSite) someShape(images ...string) shape {
	sh := shape{image: oneOf(s, images...), replicas: oneOf(s, 1, 1, 2, 3), memory: oneOf(s, 0, 16, 16, 32, 32, 64, 128)}
	if s.chance(600) {
		sh.needs = oneOf(s, needs...)
	}
	return sh
}

func (s *teamSite) someVersion() shape {
	return s.someShape("good", "good", "good", "good", "ends-soon", "never-ready", "crashes-on-probation")
}

func (s *teamSite) someService(team string) string { return team + oneOf(s, "-web", "-web", "-api") }

func (s *teamSite) someCeiling() int { return oneOf(s, 0, 64, 128, 128, 256) }

// somebody returns the team or, at times, the admin.
func (s *teamSite) somebody(team string) string { return oneOf(s, team, team, team, "") }

// do sends a request that may well be refused.
func (s *teamSite) do(r request) { _ = s.send(r) }

func (s *teamSite) template(sh shape) string {
	s.versions++
	fields := []string{fmt.Sprintf(`image: "%s:%d"`, sh.image, s.versions), sh.needs.field, sh.more}
	if sh.memory > 0 {
		fields = append(fields, fmt.Sprintf("resources: {limits: {memory: %dMi}}", sh.memory))
	}
	return strings.Join(slices.DeleteFunc(fields, func(f string) bool { return f == "" }), ", ")
}

func (s *teamSite) service(by, team, name string, sh shape) request {
	size := fmt.Sprintf("replicas: %d", sh.replicas)
	if sh.replicas == 2 && s.chance(300) {
		size = "mode: Global"
	}
	return s.write(by, team, fmt.Sprintf("Service %s {%s, %s, readiness: {tcp: {port: 80}}, update: {progressDeadline: 40s, %s}}", name,
		s.template(sh), size, oneOf(s, "order: Auto", "order: Auto", "order: StopFirst", "failureAction: Pause", "parallelism: 3")))
}

func (s *teamSite) settings(team string, grants []string, ceiling int) request {
	return s.write("", "", fmt.Sprintf("Project %s {limits: {memory: %dMi}, grants: {%s}}", team, ceiling, strings.Join(grants, ", ")))
}

func (s *teamSite) deploy(team string) {
	s.do(s.service(team, team, s.someService(team), s.someVersion()))
}

func (s *teamSite) deployAsAdmin(team string) {
	s.do(s.service("", team, s.someService(team), s.someVersion()))
}

// edit changes a service, if it exists.
func (s *teamSite) edit(by, name, what string, change func(*v1.Service)) {
	if svc := s.check.services[name]; svc != nil {
		svc = meta.CloneOf(svc)
		change(svc)
		s.do(request{by, what, []store.Op{store.UpdateOp(svc)}})
	}
}

func (s *teamSite) scale(team string) {
	name, n := s.someService(team), s.rng.IntN(5)
	s.edit(s.somebody(team), name, fmt.Sprintf("scales %s to %d", name, n), func(svc *v1.Service) { svc.Spec.Replicas = &n })
}

// undo returns to any earlier revision.
func (s *teamSite) undo(team string) {
	name := s.someService(team)
	revisions := slices.DeleteFunc(stored[*v1.Revision](s.judge), func(r *v1.Revision) bool { return r.Spec.Service != name })
	if len(revisions) > 0 {
		r := oneOf(s, revisions...)
		s.edit(s.somebody(team), name, fmt.Sprintf("returns %s to %s", name, r.Spec.Template.Image), r.Spec.Restore)
	}
}

func (s *teamSite) remove(team string) {
	key := oneOf(s, meta.Key{Kind: "Service", Name: s.someService(team)}, meta.Key{Kind: "CronJob", Name: team + "-report"},
		meta.Key{Kind: "Ingress", Name: team})
	s.do(request{team, "deletes " + key.String(), []store.Op{{Verb: store.Delete, Key: key, Guard: store.Any}}})
}

// shrinkBadly fills the ceiling with one service, makes room with a smaller version that may fail, and uses that room.
func (s *teamSite) shrinkBadly(team string) {
	const small = 16
	room := max(s.judge.room(team, team+"-web", team+"-api"), 2*small)
	s.do(s.service(team, team, team+"-web", shape{image: oneOf(s, "good", "good", "never-ready"), replicas: 1, memory: room}))
	s.pass(s.upTo(30 * time.Second))
	s.do(s.service(team, team, team+"-web", shape{image: oneOf(s, "ends-soon", "never-ready", "crashes-on-probation"),
		replicas: oneOf(s, 1, 1, room/small), memory: small}))
	s.pass(s.upTo(30 * time.Second))
	s.do(s.service(team, team, team+"-api", shape{image: "good", replicas: 1, memory: room - small}))
}

// limitLate gives a ceiling to a project that runs without limits, and whose first version with limits fails.
func (s *teamSite) limitLate(team string) {
	name := s.someService(team)
	s.do(s.settings(team, allGrants(), 0))
	s.do(s.service(team, team, name, shape{image: "good", replicas: 1}))
	s.pass(s.upTo(time.Minute))
	s.do(s.settings(team, allGrants(), 256))
	s.do(s.service(team, team, name, shape{image: oneOf(s, "ends-soon", "crashes-on-probation"), replicas: 4, memory: 16}))
}

func (s *teamSite) runJob(team string) {
	sh := s.someShape("work", "work", "failing-work")
	s.do(s.write(s.somebody(team), team, fmt.Sprintf("Job %s-job%d {%s, parallelism: %d, backoffLimit: 2}", team, s.versions, s.template(sh), sh.replicas)))
}

func (s *teamSite) cronJob(by, team string, sh shape) request {
	return s.write(by, team, fmt.Sprintf(`CronJob %s-report {schedule: "@every 60s", concurrencyPolicy: %s,%s jobTemplate: {%s, backoffLimit: 2}}`,
		team, oneOf(s, "Allow", "Forbid", "Forbid", "Replace"), oneOf(s, "", "", "", " node: n001,"), s.template(sh)))
}

func (s *teamSite) schedule(team string) {
	s.do(s.cronJob(s.somebody(team), team, s.someShape("work", "work", "failing-work")))
}

// editSchedule makes a CronJob smaller while its job runs, and uses the room.
func (s *teamSite) editSchedule(team string) {
	const small = 4
	room := max(s.judge.room(team, team+"-api"), 2*small)
	s.do(s.cronJob(team, team, shape{image: "work", memory: room}))
	s.pass(time.Minute + s.upTo(20*time.Second))
	s.do(s.cronJob(team, team, shape{image: "work", memory: small}))
	s.do(s.service(team, team, team+"-api", shape{image: "good", replicas: 1, memory: room - small}))
}

// changeSettings gives and takes grants, and moves the ceiling.
func (s *teamSite) changeSettings(team string) {
	if key := (meta.Key{Kind: "Project", Name: team}); s.chance(150) {
		s.do(request{"", "deletes " + key.String(), []store.Op{{Verb: store.Delete, Key: key, Guard: store.Any}}})
		return
	}
	s.do(s.settings(team, slices.DeleteFunc(allGrants(), func(string) bool { return s.chance(400) }), s.someCeiling()))
}

// lockOut takes all grants from a team that uses one, and changes the password.
func (s *teamSite) lockOut(team string) {
	ceiling := s.judge.ceiling(team)
	sh := shape{image: "good", replicas: 1, memory: 16, needs: oneOf(s, needs[0], needs[1], oneOf(s, needs...))}
	s.do(s.settings(team, allGrants(), ceiling))
	if s.chance(300) {
		sh.image = "work"
		s.do(s.cronJob(team, team, sh))
	} else {
		s.do(s.service(team, team, s.someService(team), sh))
	}
	s.pass(s.upTo(oneOf(s, 200*time.Millisecond, 30*time.Second)))
	s.do(s.settings(team, nil, ceiling))
	s.pass(s.upTo(oneOf(s, 0, 10*time.Second)))
	s.changePassword()
}

// changePassword stores the Secret like admission does, but with a fixed MAC key, so that equal seeds have equal histories.
func (s *teamSite) changePassword() {
	s.versions++
	c := v1.Content{Values: v1.Values{"password": fmt.Append(nil, s.versions)}, MAC: []byte("key")}
	secret := meta.New[v1.Secret]("smtp")
	if old, err := s.store.Get(context.Background(), secret.Key()); err == nil {
		secret = old.Clone().(*v1.Secret)
	}
	secret.Spec.Keys, secret.Spec.Content.Plain = c.Keys(), c.Encode()
	secret.Metadata.Generation++
	r := request{"", "changes the password", []store.Op{store.UpdateOp(secret)}}
	if err := s.conclude(r, func() error { _, err := s.store.Commit(context.Background(), r.ops...); return err }); err != nil {
		s.fail("user: %v", err)
	}
}

// disturb gives the controllers a reason to start something by themselves.
func (s *teamSite) disturb(string) {
	switch node := s.rng.IntN(len(s.nodes)); s.rng.IntN(5) {
	case 0:
		s.tell("the leader is replaced")
		s.managers.ReplaceLeader()
	case 1:
		s.tell("a process on %s crashes", s.nodes[node].name)
		s.Crash(node, 1)
	case 2:
		s.tell("%s is off for a while", s.nodes[node].name)
		s.Reboot(node, s.upTo(2*time.Minute))
	default:
		s.changePassword()
	}
}

func (s *teamSite) raceForHost(string) {
	s.versions++
	ingress := func(team string) request {
		return s.write(team, team, fmt.Sprintf("Ingress %s {rules: [{host: h%d.example.org, path: /%[1]s, service: %[1]s-web, port: 80}]}", team, s.versions))
	}
	s.sendBoth(ingress(teams[0]), ingress(teams[1]))
}

func (s *teamSite) raceForPort(string) {
	sh := shape{image: "good", replicas: 1, memory: 4, more: fmt.Sprintf("ports: [{port: 80, hostPort: %d, publish: Host}]", 8000+s.versions)}
	s.sendBoth(s.service(teams[0], teams[0], teams[0]+"-api", sh), s.service(teams[1], teams[1], teams[1]+"-api", sh))
}

func (s *teamSite) raceForCeiling(team string) {
	sh := shape{image: "good", replicas: 1, memory: max(s.judge.room(team, team+"-web", team+"-api")*2/3, 16)}
	s.sendBoth(s.service(team, team, team+"-web", sh), s.service(team, team, team+"-api", sh))
}

func (s *teamSite) raceWithRevocation(team string) {
	s.do(s.settings(team, allGrants(), s.judge.ceiling(team)))
	sh := shape{image: "good", replicas: 1, memory: 32, needs: oneOf(s, needs...)}
	s.sendBoth(s.service(team, team, s.someService(team), sh), s.settings(team, nil, s.someCeiling()))
}
