package day

import (
	"fmt"
	"slices"
	"strings"
)

// Kind is the kind of a step.
type Kind string

// These are commands of Compose, edits by the user, and what a running program does.
const (
	Up      Kind = "up"
	Down    Kind = "down"
	Restart Kind = "restart"
	Stop    Kind = "stop"
	Start   Kind = "start"
	Run     Kind = "run"

	EditProject Kind = "edit the Compose file"
	EditFile    Kind = "edit a file"
	RemoveFile  Kind = "remove a file"
	EditCode    Kind = "edit the code"

	Write  Kind = "a task writes"
	Remove Kind = "a task removes"
	Exit   Kind = "a task exits"
	Crash  Kind = "a task crashes"
)

// Step is one thing that happens in a day.
type Step struct {
	Kind    Kind
	Project Project // as it is after the step

	Profile  string
	Flags    []string
	Services []string // that the command names, or the one whose program gets the order
	Orders   []string
	// KeepsTheirs chooses a task's version of a file that the user has changed, too.
	KeepsTheirs bool

	File, Text string // of an edit; in one of the Compose file, Text says what changes
}

// Args returns the arguments of a command.
func (s Step) Args() []string {
	var profile []string
	if s.Profile != "" {
		profile = []string{"--profile", s.Profile}
	}
	return slices.Concat(profile, []string{string(s.Kind)}, s.Flags, s.Services, s.Orders)
}

func (s Step) String() string {
	switch s.Kind {
	case EditProject:
		return fmt.Sprintf("%s: %s", s.Kind, s.Text)
	case EditFile, RemoveFile, EditCode:
		return fmt.Sprintf("%s: %s", s.Kind, s.File)
	case Write, Remove, Exit, Crash:
		return fmt.Sprintf("%s: %s: %s", s.Kind, s.Services[0], s.Orders[0])
	}
	args := s.Args()
	for i, arg := range args {
		if strings.Contains(arg, " ") {
			args[i] = "'" + arg + "'"
		}
	}
	return "compose " + strings.Join(args, " ")
}

// IsFor reports whether a command names a service, or names none and the service's profile is active.
func (s Step) IsFor(service Service) bool {
	if s.Services != nil {
		return slices.Contains(s.Services, service.Name)
	}
	return service.Profile == "" || service.Profile == s.Profile
}

// Reached returns the services that an up or a run is for, and what they depend on.
func (s Step) Reached() (reached []Service) {
	var wanted []string
	for _, service := range slices.Backward(s.Project.Services) {
		if !s.IsFor(service) && !slices.Contains(wanted, service.Name) {
			continue
		}
		reached = append(reached, service)
		for _, d := range service.DependsOn {
			if !slices.Contains(s.Flags, "--no-deps") {
				wanted = append(wanted, d.Service)
			}
		}
	}
	return reached
}

// applied is Reached without the service of a run, which stays as it is.
func (s Step) applied() []Service {
	return slices.DeleteFunc(s.Reached(), func(service Service) bool { return s.Kind == Run && service.Name == s.Services[0] })
}

// Delivers reports whether an up or a run brings the edits of a file to the tasks.
func (s Step) Delivers(file string) bool {
	return slices.ContainsFunc(s.Reached(), func(service Service) bool { return service.Uses(file) })
}
