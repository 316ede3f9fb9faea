package lifecycle

// Driver has the process and the stored record of one container. All but Start can be repeated safely.
type Driver interface {
	// Start stores the Record, runs the process, and sets PID and Started. The end of the process is an Exit.
	Start() error
	// PreStop prepares the process for its stop signal. If the Record has such a hook, HookEnded follows.
	PreStop() error
	// Signal ends the hook, and sends the stop signal.
	Signal() error
	// Kill sends SIGKILL.
	Kill() error
	// Abandon gets rid of a process that Kill has not ended. No Exit follows.
	Abandon() error
	// Store writes the Record. If the disk is slow, it may publish the ResultState meanwhile. The cause of a stop need
	// not outlast a reboot.
	Store() error
	// Delete removes what Start has made, except for the record and the files that a task keeps between attempts.
	Delete() error
	// Remove removes the record and those files.
	Remove() error
}

// Verb is a method of Driver or Resource, or says that there is nothing to do.
type Verb string

// The values of Verb.
const (
	Idle    Verb = ""       // until an event, the Timer, or a change of the desired state or of a resource
	Forget  Verb = "forget" // nothing is left of the container
	Acquire Verb = "acquire"
	Adopt   Verb = "adopt" // all resources
	Release Verb = "release"
	Start   Verb = "start"
	PreStop Verb = "pre-stop"
	Signal  Verb = "signal"
	Kill    Verb = "kill"
	Abandon Verb = "abandon"
	Store   Verb = "store"
	Delete  Verb = "delete"
	Remove  Verb = "remove"
)

// Action is one call of a Driver or a Resource.
type Action struct {
	Verb     Verb
	Resource Kind // for Acquire and Release
}

func (a Action) String() string {
	if a.Resource == "" {
		return string(a.Verb)
	}
	return string(a.Verb) + " " + string(a.Resource)
}

var methods = map[Verb]func(Driver) error{
	Start: Driver.Start, PreStop: Driver.PreStop, Signal: Driver.Signal, Kill: Driver.Kill,
	Abandon: Driver.Abandon, Store: Driver.Store, Delete: Driver.Delete, Remove: Driver.Remove,
}

// Perform carries out an action for a container.
func (all Resources[D]) Perform(a Action, container D) error {
	switch r := all[a.Resource]; {
	case a.Verb == Acquire && r.Acquire != nil:
		return r.Acquire(container)
	case a.Verb == Release && r.Release != nil:
		return r.Release(container)
	case a.Verb == Adopt:
		for _, entry := range order {
			if adopt := all[entry.kind].Adopt; adopt != nil {
				adopt(container)
			}
		}
	case methods[a.Verb] != nil:
		return methods[a.Verb](container)
	}
	return nil
}
