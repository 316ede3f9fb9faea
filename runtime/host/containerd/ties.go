package containerd

import (
	"strconv"
	"strings"

	"warren.io/warren/runtime/host"
)

const (
	labelDependsOn    = labelPrefix + "depends-on"    // services, with commas
	labelPIDOf        = labelPrefix + "pid-of"        // the task whose PID namespace it is in
	labelOwnerAttempt = labelPrefix + "owner-attempt" // the attempt whose IPC or PID namespace it is in
)

// ties are the part of a record that is about other tasks.
type ties struct {
	dependsOn    []string
	pidOf        string
	ownerAttempt int // 0 unless it has joined a namespace
}

func newTies(t host.Task) ties {
	out := ties{dependsOn: t.DependsOn}
	if t.Namespaces.PID {
		out.pidOf = t.Namespaces.Owner
	}
	return out
}

func (t ties) addLabels(l map[string]string) {
	if len(t.dependsOn) > 0 {
		l[labelDependsOn] = strings.Join(t.dependsOn, ",")
	}
	if t.pidOf != "" {
		l[labelPIDOf] = t.pidOf
	}
	if t.ownerAttempt > 0 {
		l[labelOwnerAttempt] = strconv.Itoa(t.ownerAttempt)
	}
}

func readTies(l map[string]string) ties {
	t := ties{pidOf: l[labelPIDOf]}
	t.ownerAttempt, _ = strconv.Atoi(l[labelOwnerAttempt]) // most containers have none
	if names := joinLabel(l, labelDependsOn); names != "" {
		t.dependsOn = strings.Split(names, ",")
	}
	return t
}
