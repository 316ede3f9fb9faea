package day

import (
	"path"
	"slices"
)

// A day avoids these cases, in which no command of Docker's does what Warren does. Each is in help differences or help compose:
//   - A change of a directory replaces the tasks of all services that mount it, also of those that the command leaves out.
//   - start and restart refuse to run with files that are out of date.
//   - An update of a dependency with restart: true replaces the running tasks that Docker restarts in place.
//   - An anonymous volume is that of its service and path, whatever was mounted there in between.
//   - A server that runs for a while is forgiven its failures, so only scripts reach the limit of on-failure.

// history has what a day may have deployed, and what has been edited since.
type history struct {
	deployed []Service
	edited   []string
	binds    []Mount  // that the Compose file has ever had
	targets  []string // likewise, as SERVICE:PATH
	present  []string // the services that have a container for certain
}

// record takes in a step. It returns an up of the whole project in place of one to avoid.
func (h *history) record(s Step) Step {
	switch s.Kind {
	case EditProject:
		h.edited = append(h.edited, ComposeFile)
	case EditFile, RemoveFile, EditCode:
		h.edited = append(h.edited, s.File)
	case Down:
		h.present = slices.DeleteFunc(h.present, func(name string) bool { return s.Services == nil || s.Services[0] == name })
	}
	deploys := s.Kind == Up || s.Kind == Run
	isRefused := (s.Kind == Start || s.Kind == Restart) && (h.hasMountedEdits(s.Project) || h.lacksDependency(s.Project))
	if isRefused || deploys && h.changesOthers(s) {
		s = Step{Kind: Up, Project: s.Project, Profile: profile, Flags: []string{"-d", "--remove-orphans"}, KeepsTheirs: s.KeepsTheirs}
		h.deployed, deploys = nil, true
	}
	if deploys {
		h.deployed = append(h.leftOut(s), s.applied()...)
		h.edited = slices.DeleteFunc(h.edited, s.Delivers)
		for _, service := range s.applied() {
			h.present = append(h.present, service.Name)
		}
	}
	return s
}

// lacksDependency reports whether Compose may miss a service whose health or result it waits for. It then gives up the
// other starts wherever they are.
func (h *history) lacksDependency(p Project) bool {
	isMissed := func(d Dependency) bool { return d.Condition != started && !slices.Contains(h.present, d.Service) }
	return slices.ContainsFunc(p.Services, func(s Service) bool { return slices.ContainsFunc(s.DependsOn, isMissed) })
}

// reusesTarget reports whether a new anonymous volume would be where a service has had a mount before.
func (h *history) reusesTarget(s Service, m Mount) bool {
	return m.Source == "" && slices.Contains(h.targets, s.Name+":"+m.Target)
}

func (h *history) hasMountedEdits(p Project) bool {
	return slices.ContainsFunc(slices.Concat(h.deployed, p.Services), func(s Service) bool { return slices.ContainsFunc(h.edited, s.Mounted) })
}

func (h *history) leftOut(s Step) []Service {
	return slices.DeleteFunc(slices.Clone(h.deployed), func(was Service) bool {
		return slices.ContainsFunc(s.applied(), func(is Service) bool { return is.Name == was.Name })
	})
}

func (h *history) changesOthers(s Step) bool {
	return slices.ContainsFunc(h.edited, func(file string) bool {
		return s.Delivers(file) && slices.ContainsFunc(h.leftOut(s), func(other Service) bool { return other.Uses(file) })
	})
}

// changesKind reports whether a new mount would make a volume of a directory that is deployed as an upload, or as a part
// of another directory.
func (h *history) changesKind(m Mount) bool {
	isKnown := func(was Mount) bool { return was.Source == m.Source && (m.ReadOnly || !was.ReadOnly) }
	overlaps := func(was Mount) bool {
		a, b := path.Clean(was.Source), path.Clean(m.Source)
		return isWithin(a, b) || isWithin(b, a)
	}
	return m.isDirectory() && !slices.ContainsFunc(h.binds, isKnown) && slices.ContainsFunc(h.binds, overlaps)
}

func (h *history) recordMounts(p Project) {
	for _, s := range p.Services {
		for _, m := range s.Mounts {
			h.targets = append(h.targets, s.Name+":"+m.Target)
			if m.isDirectory() && !slices.Contains(h.binds, m) {
				h.binds = append(h.binds, m)
			}
		}
	}
}
