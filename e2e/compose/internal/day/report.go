package day

// Image has the actor at /actor, and ImageFile.
const (
	Image     = "warren.io/actor:1"
	ImageFile = "/var/data/index"
)

// Check is the argument with which the actor is its own health check. Look is the order that it answers with its files.
// The other orders are "write PATH TEXT", "remove PATH" and "exit CODE".
const (
	Check = "check"
	Look  = "look"
)

// Fails is the order of a script that fails.
const Fails = "exit 1"

// Report is what an actor sends when it starts, and after each order.
type Report struct {
	// These are set at the start. Orders are the actor's arguments, which the test sends back one by one.
	Project, Service, Setting string
	Orders                    []string

	Files map[string]string
	Error string
}
