// Package day draws a Compose project and a day with it from a seed, for TestDays to run under Docker and under Warren.
// It draws nothing whose outcome under Docker depends on timing.
package day

import (
	"fmt"
	"math/rand/v2"
	"path"
)

// Day is a project and what happens to it.
type Day struct {
	Project Project
	Steps   []Step
}

const (
	stepsPerDay = 14
	profile     = "tools"
)

// Draw returns the day of a seed.
func Draw(seed uint64) Day {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), project: Project{Name: fmt.Sprint("day", seed)}}
	for range 2 + g.IntN(3) {
		g.addService()
	}
	d := Day{Project: g.project}
	for g.step = 1; g.step <= stepsPerDay; g.step++ {
		g.recordMounts(g.project)
		g.project = g.project.clone()
		step := g.draw(g.nextKind(d.Steps))
		step.Project = g.project
		d.Steps = append(d.Steps, g.record(step))
	}
	return d
}

type generator struct {
	*rand.Rand
	history
	project  Project
	step     int
	services int // so far, including removed ones
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// nextKind prefers the steps that show the effect of the last one.
func (g *generator) nextKind(before []Step) Kind {
	if g.step == 1 {
		return pick(g, Up, Up, Up, Up, Up, Up, Up, Run)
	}
	if g.step == stepsPerDay {
		return Up
	}
	switch last := before[len(before)-1].Kind; {
	case g.oneIn(3):
	case last == Down:
		return Up
	case last == Stop, last == Exit, last == Crash:
		return pick(g, Start, Start, Up, Restart)
	case last == EditProject, last == EditFile, last == RemoveFile, last == EditCode:
		return pick(g, Up, Up, Up, Run, Write)
	}
	return pick(g, Up, Down, Down, Restart, Restart, Stop, Stop, Start, Run, Run, EditProject, EditProject, EditProject,
		EditFile, EditFile, EditFile, EditFile, RemoveFile, EditCode, Write, Write, Write, Write, Write, Remove, Exit, Crash, Crash)
}

func (g *generator) draw(kind Kind) Step {
	s, service := Step{Kind: kind}, pick(g, g.project.Services...)
	switch kind {
	case EditProject:
		s.Text = g.editProject()
	case EditFile, RemoveFile:
		s.File = g.userFile()
		if path.Ext(s.File) != "" { // it may be mounted by itself, and Docker would put a directory in its place
			s.Kind = EditFile
		}
		if s.Kind == EditFile {
			s.Text = userText(s.File, g.step)
		}
	case EditCode:
		s.File, s.Text = Code, userText(Code, g.step)
	case Write:
		s.Services, s.Orders = []string{service.Name}, []string{g.write(service)}
	case Remove:
		s.Services, s.Orders = []string{service.Name}, []string{"remove " + g.taskFile(service)}
	case Exit:
		s.Services, s.Orders = []string{service.Name}, []string{"exit 0"}
	case Crash:
		s.Services, s.Orders = []string{service.Name}, []string{"exit 2"}
	default:
		return g.command(kind, service)
	}
	return s
}

func (g *generator) command(kind Kind, service Service) Step {
	s := Step{Kind: kind, KeepsTheirs: g.oneIn(2)}
	sometimes := func(n int, flag string) {
		if g.oneIn(n) {
			s.Flags = append(s.Flags, flag)
		}
	}
	isFirstOrLast := g.step == 1 || g.step == stepsPerDay
	if kind == Run || !isFirstOrLast && g.oneIn(3) {
		s.Services = []string{service.Name}
	}
	if g.oneIn(3) {
		s.Profile = profile
	}
	switch {
	case kind == Run:
		s.Flags, s.Orders = []string{"--rm", "-T"}, []string{g.write(service), pick(g, "exit 0", "exit 0", "exit 7")}
		sometimes(4, "--no-deps")
	case kind == Up:
		s.Flags = []string{"-d"}
		sometimes(2, "--build")
		sometimes(4, "--remove-orphans")
		if s.Services != nil {
			sometimes(4, "--no-deps")
		}
	case kind == Down && s.Services == nil:
		sometimes(3, "-v")
		sometimes(3, "--remove-orphans")
	}
	return s
}

func (g *generator) write(s Service) string {
	return fmt.Sprintf("write %s by a task, %d", g.taskFile(s), g.step)
}

// names are those of the files that the user and the tasks change in a directory. They are few, so that the two meet.
var names = []string{"index", "index", "new", "sub/index"}

// taskFile returns a path in one of the service's mounts, or outside of them.
func (g *generator) taskFile(s Service) string {
	if len(s.Mounts) == 0 || g.oneIn(5) {
		return pick(g, "/tmp/new", ImageFile)
	}
	switch m := pick(g, s.Mounts...); {
	case m.isFile(): // under Warren, each replica would write a copy of its own
		return ImageFile
	case m.Source == ".":
		return path.Join(m.Target, pick(g, "", "site"), pick(g, names...))
	default:
		return path.Join(m.Target, pick(g, names...))
	}
}

// userFile returns a file of the project's directory, which some service mounts if any does.
func (g *generator) userFile() string {
	var files []string
	for _, s := range g.project.Services {
		for _, m := range s.Mounts {
			if m.isFile() {
				files = append(files, path.Clean(m.Source))
			} else if m.isBind() {
				files = append(files, path.Join(m.Source, pick(g, names...)))
			}
		}
	}
	if files == nil {
		return "site/index"
	}
	return pick(g, files...)
}

func (g *generator) editProject() (what string) {
	i := g.IntN(len(g.project.Services))
	s := &g.project.Services[i]
	isLast := i > 0 && i == len(g.project.Services)-1 // nothing depends on it
	switch choice := g.IntN(9); {
	case choice == 0, s.neverChanges:
		g.addService()
		return "add a service"
	case choice <= 2 && isLast:
		g.project.Services = g.project.Services[:i]
		return "remove " + s.Name
	case choice == 3:
		s.Restart, s.Setting = g.restartPolicy(*s), g.step // some changes of restart alone reach a task without replacing it
		return fmt.Sprintf("%s has restart: %q and the setting %d", s.Name, s.Restart, s.Setting)
	case choice == 4:
		g.addMount(s)
	case choice == 5 && len(s.Mounts) > 0:
		s.Mounts = s.Mounts[1:]
	case choice == 6 && len(s.Mounts) > 0:
		m := &s.Mounts[g.IntN(len(s.Mounts))]
		if m.ReadOnly = !m.ReadOnly; m.Source == "" || !canStart(s.Mounts) || g.changesKind(*m) {
			m.ReadOnly = !m.ReadOnly
		}
	default:
		s.Setting = g.step
		return fmt.Sprintf("%s has the setting %d", s.Name, s.Setting)
	}
	return fmt.Sprintf("%s has the volumes %s", s.Name, s.Mounts)
}
