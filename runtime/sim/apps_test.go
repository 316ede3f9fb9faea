package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
)

// bug is what is wrong with a version of an application.
type bug string

const (
	crashesAtStart bug = "crashes at its start"
	exitsZero      bug = "exits 0 at its start"
	neverAnswers   bug = "never answers"
	hangsSoon      bug = "hangs after 20s"
	crashesSoon    bug = "crashes after 40s"
	hangsLate      bug = "hangs after its probation"
	crashesLate    bug = "crashes in a loop after its probation"
	leaks          bug = "leaks memory"
	floods         bug = "floods its volume"
)

const (
	// lateBugTime is how long a version serves before a late bug breaks it for good.
	lateBugTime = v1.DefaultMonitor + 2*time.Minute
	// bank is outside the cluster. Applications can need it like a service.
	bank = "bank"
)

func (b bug) isLate() bool { return b == hangsLate || b == crashesLate }

// app is one version of an application: its manifest, and what its processes do.
type app struct {
	name    string
	version int
	bug     bug

	// A process migrates the data of this name to its schema when it starts, and exits if the data is newer.
	data   string
	schema int
	// needs is a service or the bank. Without it a process exits or, with waits, stops answering.
	needs string
	waits bool
	// oneShot exits 0 after its migration.
	oneShot    bool
	writes     int64 // what it adds to its volume each second
	stopTime   time.Duration
	imageDelay time.Duration // how long after the release its image can be pulled

	renamed   bool // its service has another name, and its data has not
	volume    bool // it writes to a volume of its name
	hostPath  bool // it writes to a directory of its node
	unchecked bool // it has no readiness check
	liveness  bool
	replicas  int // at least 1
	priority  int
	dependsOn []v1.Dependency
	change    func(*v1.Service) // of its manifest; may be nil
}

func (a app) image() string { return fmt.Sprintf("%s:%d", a.name, a.version) }

const renamedSuffix = "-renamed"

func (a app) service() string {
	if a.renamed {
		return a.name + renamedSuffix
	}
	return a.name
}

// appOf returns the name of the application that a service runs.
func appOf(service string) string { return strings.TrimSuffix(service, renamedSuffix) }

func (a app) String() string {
	var traits []string
	add := func(has bool, format string, args ...any) {
		if has {
			traits = append(traits, fmt.Sprintf(format, args...))
		}
	}
	add(a.bug != "", "%s", a.bug)
	add(a.renamed, "as %s", a.service())
	add(a.data != "", "schema %d of %s", a.schema, a.data)
	add(a.imageDelay > 0, "image %s late", a.imageDelay)
	if a.version == 1 {
		add(a.needs != "" && a.waits, "hangs without %s", a.needs)
		add(a.needs != "" && !a.waits, "exits without %s", a.needs)
		for _, d := range a.dependsOn {
			add(true, "dependsOn %s", d.Service)
		}
		add(a.volume, "volume")
		add(a.hostPath, "host path")
		add(a.unchecked, "no check")
		add(a.liveness, "liveness check")
		add(a.replicas > 1, "%d replicas", a.replicas)
		add(a.priority != 0, "priority %d", a.priority)
		add(a.stopTime > 0, "stops in %s", a.stopTime)
	}
	if len(traits) == 0 {
		return a.image()
	}
	return fmt.Sprintf("%s (%s)", a.image(), strings.Join(traits, ", "))
}

// objects returns the manifest of an application beside the others of its release.
func (a app) objects(others map[string]*build) []meta.Object {
	s := Service(a.service(), a.image(), max(a.replicas, 1), nil)
	all := []meta.Object{s}
	s.Spec.Priority = a.priority
	s.Spec.DependsOn = slices.Clone(a.dependsOn)
	for i, on := range a.dependsOn {
		if other := others[on.Service]; other != nil {
			s.Spec.DependsOn[i].Service = other.service()
		}
	}
	s.Spec.StopGracePeriod = new(meta.Duration(a.stopTime + 10*time.Second))
	if a.oneShot {
		s.Spec.Restart.Policy = v1.RestartOnFailure
	} else {
		s.Spec.Ports = []v1.ServicePort{{Port: 80}}
	}
	if !a.unchecked && !a.oneShot {
		s.Spec.Readiness = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
	}
	if a.liveness {
		s.Spec.Liveness = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
	}
	if a.volume {
		s.Spec.Mounts = []v1.Mount{{Volume: a.name, Path: "/data"}}
		all = append(all, meta.New[v1.Volume](a.name))
	}
	if a.hostPath {
		s.Spec.Mounts = append(s.Spec.Mounts, v1.Mount{HostPath: "/srv/" + a.name, Path: "/files"})
		s.Spec.Update = &v1.Update{FailureAction: v1.Rollback} // there is no snapshot of it
	}
	if a.change != nil {
		a.change(s)
	}
	return all
}

// build is a version that was released.
type build struct {
	app
	site       *appSite
	released   time.Time
	servedFor  time.Duration // in total
	starts     int
	firstStart time.Time
}

// appSite is a site that runs applications. It knows from its machines which of them serve, and never from a status.
type appSite struct {
	// losesImages lets downloads ahead succeed, so that imageDelay hits the tasks, as on a node that was off.
	losesImages bool
	*site
	builds  map[string]*build    // by image
	wanted  map[string]*build    // by service
	names   []string             // of the services, sorted
	tasks   map[string]*build    // what each task runs
	started map[string]*build    // what each service has started last
	cameUp  map[string]time.Time // when a process of each service last answered from its start
	schemas map[string]int       // of all data
	away    map[string]time.Time // when the outage of a service, the bank or git ends
	commit  *Commit              // the head of the repository, also while git is away
	story   []string
	shipped map[string][]meta.Object // by the name of the release
	// neighbours are what the services take that are no part of the shop, by name.
	neighbours map[string]fake.Use
	// onSecond is called each second; it may be nil.
	onSecond func()
}

func newAppSite(seed uint64, way string) *appSite {
	s := &appSite{
		site:    newSite(seed, way),
		builds:  map[string]*build{},
		wanted:  map[string]*build{},
		tasks:   map[string]*build{},
		started: map[string]*build{},
		cameUp:  map[string]time.Time{},
		schemas: map[string]int{},
		away:    map[string]time.Time{},

		shipped:    map[string][]meta.Object{},
		neighbours: map[string]fake.Use{},
	}
	for _, n := range s.nodes {
		n.machine.Behavior = s.behaviorOf
		n.machine.MemorySize, n.machine.DiskSize = memorySize, diskSize
	}
	s.tick()
	return s
}

// tell adds a line to the story that a failed test prints.
func (s *appSite) tell(format string, args ...any) {
	s.story = append(s.story, fmt.Sprintf("%8s  %s", s.now.Sub(start).Round(time.Second), fmt.Sprintf(format, args...)))
}

// ship releases new versions. The other applications stay in the manifests as they are.
func (s *appSite) ship(apps ...app) error {
	for _, a := range apps {
		b := &build{app: a, site: s, released: s.now}
		s.builds[a.image()] = b
		s.wanted[a.name] = b
		s.tell("release %d by %s: %s", s.releases+1, s.way, a)
	}
	s.names = meta.SortedKeys(s.wanted)
	var objects []meta.Object
	for _, name := range s.names {
		objects = append(objects, s.wanted[name].objects(s.wanted)...)
	}
	for _, o := range objects {
		o.SetDefaults()
	}
	err := s.submit(objects, nil)
	s.shipped[fmt.Sprint(s.releases)] = objects
	s.commit = s.Head
	s.serveGit()
	return err
}

// outage makes the bank, git (byGit) or the processes of a service stop answering for a time.
func (s *appSite) outage(name string, d time.Duration) {
	s.tell("%s is away for %s", name, d)
	s.away[name] = s.now.Add(d)
}

func (s *appSite) isAway(name string) bool { return s.now.Before(s.away[name]) }

func (s *appSite) serveGit() {
	s.Head = s.commit
	if s.isAway(byGit) {
		s.Head = nil
	}
}

func (s *appSite) tick() {
	s.serveGit()
	for _, n := range s.nodes {
		n.machine.RunPrograms()
	}
	for _, name := range s.names {
		if b := s.ask(name); b != nil {
			b.servedFor += time.Second
		}
	}
	if s.onSecond != nil {
		s.onSecond()
	}
	s.timers.set(s.now.Add(time.Second), s.tick)
}

// ask sends requests through the packet rules of the nodes, and returns the newest version that answers, or nil.
func (s *appSite) ask(name string) (newest *build) {
	for _, entry := range s.nodes {
		for _, rule := range entry.machine.Services {
			if appOf(rule.Name) != name || entry.severed > 0 {
				continue
			}
			for _, to := range rule.Backends {
				if n := s.byName[to.Node]; n.severed > 0 || !n.machine.Answers(to.Task) {
					continue
				}
				if b := s.tasks[to.Task]; newest == nil || b.version > newest.version {
					newest = b
				}
			}
		}
	}
	return newest
}

// serving returns a condition: these versions answer, like till:2.
func (s *appSite) serving(images ...string) func() error {
	return func() error {
		for _, image := range images {
			if want := s.builds[image]; s.ask(want.name) != want {
				return fmt.Errorf("%s does not serve\n%s", image, strings.Join(s.story, "\n"))
			}
		}
		return nil
	}
}

func (s *appSite) behaviorOf(t host.Task) fake.Behavior {
	if use, ok := s.neighbours[t.Service]; ok {
		return fake.Behavior{Use: use}
	}
	b := s.builds[t.Template.Image]
	if b == nil {
		return fates(t)
	}
	if t.Name == fake.PrefetchName {
		return fake.Behavior{NoImage: !s.losesImages && s.now.Before(b.released.Add(b.imageDelay))}
	}
	if s.tasks[t.Name] == nil && b.unchecked { // nobody can know yet that it will not answer
		s.cameUp[b.name] = s.now
	}
	s.tasks[t.Name] = b
	return fake.Behavior{Program: b, Use: b.use(), StopTime: b.stopTime, ImageArrives: b.released.Add(b.imageDelay)}
}

func (s *appSite) recordStart(b *build) {
	if s.started[b.name] != b && s.releases > 1 {
		s.tell("%s starts", b.image())
	}
	if b.starts == 0 && b.unchecked { // its image may have come long after its task
		s.cameUp[b.name] = s.now
	}
	if b.starts == 0 {
		b.firstStart = s.now
	}
	s.started[b.name] = b
	b.starts++
}

func (s *appSite) reaches(name string) bool {
	if name == "" || name == bank {
		return !s.isAway(name)
	}
	return s.ask(name) != nil
}

func (s *appSite) readsData(b *build) bool { return b.schema >= s.schemas[b.data] }

// Run implements fake.Program.
func (b *build) Run(uptime time.Duration) fake.Activity {
	s := b.site
	if uptime == 0 {
		s.recordStart(b)
	}
	connected := s.reaches(b.needs)
	switch {
	case b.bug == exitsZero:
		return fake.Succeed
	case b.bug == crashesAtStart, !connected && !b.waits:
		return fake.Fail
	case b.bug == neverAnswers, !connected, s.isAway(b.name):
		return fake.Hang
	case !s.readsData(b):
		return fake.Fail
	}
	if b.data != "" {
		s.schemas[b.data] = b.schema
	}
	late := b.servedFor >= lateBugTime
	switch {
	case b.oneShot && uptime >= 2*time.Second:
		return fake.Succeed
	case b.oneShot:
		return fake.Hang
	case b.bug == hangsSoon && uptime >= soonHang, b.bug == hangsLate && late:
		return fake.Hang
	case b.bug == crashesSoon && uptime >= 40*time.Second, b.bug == crashesLate && late:
		return fake.Fail
	}
	if uptime == 0 {
		s.cameUp[b.name] = s.now
	}
	return fake.Answer
}

// soonHang is how long a process with the bug hangsSoon answers.
const soonHang = 20 * time.Second
