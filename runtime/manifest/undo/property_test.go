package undo

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// randomChange returns three revisions of services that depend on each other and share Secrets, Configs and an Ingress,
// and evidence about them. Each revision passes the checks of apply.
func randomChange(seed uint64) Input {
	rng := rand.New(rand.NewPCG(seed, 0))
	oneIn := func(n int) bool { return rng.IntN(n) == 0 }
	in := Input{Good: Objects{}, Failed: Objects{}, Wanted: Objects{}}
	revisions := []Objects{in.Good, in.Failed, in.Wanted}
	for i := range 2 + rng.IntN(6) {
		svc := meta.New[v1.Service](fmt.Sprint("s", i))
		svc.Spec.Restart.Policy = v1.RestartOnFailure
		for other := range i {
			on := v1.Dependency{Service: fmt.Sprint("s", other)}
			if oneIn(5) {
				on.Condition = v1.DependsCompleted
			}
			if oneIn(3) {
				svc.Spec.DependsOn = append(svc.Spec.DependsOn, on)
			}
		}
		for version, objects := range revisions {
			if oneIn(1 + version*version) {
				svc.Spec.Image = fmt.Sprint("app:", version)
				svc.Spec.Ports = []v1.ServicePort{{Port: 80 + rng.IntN(2), Protocol: v1.TCP}}
				m := v1.Mount{Config: fmt.Sprint("c", rng.IntN(2)), Key: []string{"", "a", "b", "c"}[rng.IntN(4)]}
				if oneIn(2) {
					m.Secret, m.Config = m.Config, ""
				}
				svc.Spec.Mounts = []v1.Mount{m}
			}
			objects[svc.Key()] = svc.Clone()
		}
		evidence := []*[]meta.Key{&in.Faulty, &in.Touched, &in.Troubled, nil, nil}[rng.IntN(5)]
		if evidence != nil && !sameManifest(in.Good[svc.Key()], in.Failed[svc.Key()]) {
			*evidence = append(*evidence, svc.Key())
		}
	}
	content := map[value]string{}
	for version, objects := range revisions {
		door := meta.New[v1.Ingress]("door")
		for _, key := range Keys(objects) {
			svc := objects[key].(*v1.Service)
			door.Spec.Rules = append(door.Spec.Rules, v1.IngressRule{Host: key.Name, Service: key.Name, Port: svc.Spec.Ports[0].Port})
			use := svc.Spec.SourceUses()[0]
			v := value{use.From, cmp.Or(use.Key, "a")}
			if content[v] == "" || oneIn(5) {
				content[v] = fmt.Sprint(version)
			}
			setValue(objects, v, content[v])
		}
		objects[door.Key()] = door
	}
	return in
}

// setValue also creates the source.
func setValue(objects Objects, v value, text string) {
	if v.source.Kind == v1.SecretKind.Name {
		secret := cmp.Or(objects[v.source], meta.Object(meta.New[v1.Secret](v.source.Name))).(*v1.Secret)
		meta.SetEntry(&secret.Spec.StringData.Values, v.name, text)
		objects[v.source] = secret
		return
	}
	config := cmp.Or(objects[v.source], meta.Object(meta.New[v1.Config](v.source.Name))).(*v1.Config)
	meta.SetEntry(&config.Spec.Data, v.name, text)
	objects[v.source] = config
}

// outcome judges a plan by its objects alone.
type outcome struct {
	Input
	Plan
}

func (o outcome) isNew(key meta.Key) bool { return !sameManifest(o.Objects[key], o.Good[key]) }

func (o outcome) isOld(key meta.Key) bool { return !sameManifest(o.Objects[key], o.Wanted[key]) }

func (o outcome) isForced(key meta.Key) bool {
	return slices.Contains(o.Touched, key) || slices.ContainsFunc(migrationsOf(o.Wanted[key]), o.isForced)
}

// passesApply makes the checks of apply on an empty cluster. Only admission would miss an object that is referred to.
func (o outcome) passesApply() error {
	var plan manifest.Plan
	for _, key := range Keys(o.Objects) {
		plan.Steps = append(plan.Steps, manifest.Step{Key: key, Action: manifest.Created, To: o.Objects[key]})
		if missing, found := first(NeedsOf(o.Objects[key]), func(need meta.Key) bool { return o.Objects[need] == nil }); found {
			return fmt.Errorf("%s lacks %s", key, missing)
		}
	}
	if findings := manifest.Check(plan, manifest.Options{}, func(*meta.Kind) []meta.Object { return nil }); len(findings) > 0 {
		return fmt.Errorf("apply finds %v", findings)
	}
	return nil
}

// keepsValues checks that a service has the values of its later version, unless an earlier one cannot do without them.
func (o outcome) keepsValues(key meta.Key) error {
	source := referencesOf(o.Wanted[key])[0]
	for _, v := range changedValues(source, o.Objects[source], o.Wanted[source]) {
		if reads(o.Wanted[key], v) && HasValue(o.Wanted[source], v.name) {
			return fmt.Errorf("%s runs on its data with an earlier %v", key, v)
		}
	}
	return nil
}

func (o outcome) check() error {
	if err := o.passesApply(); err != nil {
		return err
	}
	for _, key := range Keys(o.Wanted) {
		if key.Kind != v1.ServiceKind.Name { // the others follow the services, in parts
			continue
		}
		if err := o.keepsValues(key); err != nil && slices.Contains(o.Touched, key) {
			return err
		}
		// What has its data answers for what lies behind it.
		needs := slices.DeleteFunc(o.Wanted.reachable(key, o.isForced), isSource)
		if old, found := first(needs, o.isOld); found && o.isNew(key) && !o.isForced(key) {
			return fmt.Errorf("%s is newer than %s", key, old)
		}
		var step v1.UndoStep
		if i := slices.IndexFunc(o.Steps, func(s v1.UndoStep) bool { return s.Object == key }); i >= 0 {
			step = o.Steps[i]
		}
		switch {
		case slices.Contains(o.Faulty, key) && o.isNew(key):
			return fmt.Errorf("%s has failed, and stays", key)
		case slices.Contains(o.Touched, key) && o.isOld(key):
			return fmt.Errorf("%s runs old code on its data", key)
		case o.isNew(key) && !step.Stays, o.isOld(key) && (step.Stays || step.Reason == ""):
			return fmt.Errorf("%s is not as its step says: %v", key, step)
		}
	}
	return nil
}

func TestPlanProperties(t *testing.T) {
	for seed := range uint64(300) {
		in := randomChange(seed)
		check := func(what string, in Input, plan Plan) {
			if err := (outcome{in, plan}).check(); err != nil {
				t.Fatalf("seed %d, %s: %v\nsteps: %q", seed, what, err, plan.Steps)
			}
		}
		check("a failure after the next commit", in, New(in))

		early := in
		early.Wanted = in.Failed
		rollback := New(early)
		check("a rollback", early, rollback)
		if kept := Diff(in.Good, rollback.Objects); len(in.Touched) == 0 && len(kept) > 0 {
			t.Fatalf("seed %d: %q stay without any data", seed, kept)
		}
		if len(in.Faulty) == 0 {
			continue
		}
		next := Input{Good: rollback.Objects, Failed: in.Failed, Wanted: in.Wanted, Faulty: in.Faulty[:1]}
		if rest, ok := LeaveOut(next); ok {
			check("the next commit", next, rest)
		}
	}
}
