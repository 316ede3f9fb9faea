// Package check examines whether a machine can be a node, before and after it has joined, and says how to mend what is wrong. It changes nothing,
// and contacts only the managers that it is given and the nodes that this one knows.
package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/datadisk"
	"warren.io/warren/runtime/host/network/netif"
)

// Config is what a node is, or will be, started with.
type Config struct {
	DataDir, RunDir       string
	Listen, MetricsListen string
	MeshPort              int
	Containerd            string // the socket of one that is not built in
	// TaskNetwork and ServiceNetwork are "" unless they were given.
	TaskNetwork, ServiceNetwork string
	// Manager has to answer, if it is set. Of Managers, and those that the node knows, one is enough.
	Manager  string
	Managers []string
	Built    time.Time // when this program was; zero if unknown
	// VolumePool is as in the configuration of a node.
	VolumePool meta.Bytes
	// ReleaseKeys is the file with the public keys whose releases the node runs.
	ReleaseKeys string
	// BypassFirewall is as in the configuration of a node.
	BypassFirewall host.Bypass
}

// examination is a Config with what the node on this machine knows.
type examination struct {
	Config
	identity membership.Identity // zero before the first start
	running  *runningNode        // nil if it does not
}

// Run examines this machine.
func Run(ctx context.Context, c Config) Report {
	e := &examination{Config: c}
	node := e.readNode(ctx)
	if e.identity.MayBeCopy(membership.ReadHardware()) {
		node = append(node, warning(membership.CopyWarning).try(membership.CopyRemedy))
	}
	if e.identity.IsReplaced() {
		node = append(node, failed(membership.ReplacedProblem).try(membership.ReplacedRemedy))
	}
	node = append(node, releaseKeys(c.ReleaseKeys)...)
	managers, clocks := e.managers(ctx)
	found := slices.Concat(
		named("kernel", e.kernel()), named("cgroups", controlGroups("/")), named("disk", disk(c.DataDir, c.Containerd == "")),
		named("disk", e.volumePool()), named("disk", encryption(c.DataDir)),
		named("clock", clock(time.Now(), c.Built, isSynchronized(), clocks)), named("ports", e.ports()), named("networks", e.networks()),
		named("firewall", e.firewall()), named("node", node), named("managers", managers), named("peers", e.peers(ctx)))
	return newReport(append(found, named("node", e.otherProblems(found))...))
}

// otherProblems returns what only the running node can know, such as a setting that is not in force.
func (e *examination) otherProblems(found []Finding) (out []Finding) {
	if e.running == nil {
		return nil
	}
	for _, problem := range e.running.problems {
		isSame := func(f Finding) bool { return f.Result == Failed && strings.Contains(problem, f.Message) }
		if !slices.ContainsFunc(found, isSame) {
			out = append(out, warning("%s", problem).try("warrenctl why node/%s", e.identity.Name))
		}
	}
	return out
}

// readNode reads the identity of the node, and asks it how it is.
func (e *examination) readNode(ctx context.Context) (out []Finding) {
	err := membership.CheckDisks(e.DataDir)
	if missing, ok := errors.AsType[*datadisk.MissingError](err); ok {
		return []Finding{failed("%s", missing.Problem()).try("%s", missing.Remedy())}
	}
	if e.identity, err = membership.ReadIdentity(e.DataDir); errors.Is(err, fs.ErrNotExist) {
		return []Finding{skipped("there is none in %s yet", e.DataDir)}
	} else if err != nil {
		return []Finding{failed("its identity cannot be read: %v", err).try("warrenctl help backup")}
	}
	if e.Listen == "" {
		e.Listen, _, _ = netif.ParseNodeAddress(e.identity.Listen, e.identity.Advertise)
	}
	if e.running, err = askNode(ctx, e.RunDir); err != nil {
		return []Finding{warning("%s does not answer: %v", e.identity.Name, err).try("systemctl start warren")}
	}
	for _, c := range e.running.info.Ready {
		if !c.OK {
			out = append(out, failed("%s is not ready: %s: %s", e.identity.Name, c.Name, c.Message).try("warrenctl why node/%s", e.identity.Name))
		}
	}
	return or(out, ok("%s runs and is ready", e.identity.Name))
}

// inCluster reports whether there are other nodes, or will be.
func (e *examination) inCluster() bool {
	if e.running != nil && len(e.running.others) > 0 {
		return true
	}
	return e.Manager != "" || len(e.Managers)+len(e.identity.Managers) > 0 || e.apiPort() != 0
}

// clusterNetworks returns the networks of tasks and services, and whether they are more than a guess.
func (e *examination) clusterNetworks() (tasks, services netip.Prefix, known bool) {
	spec := v1.ClusterSpec{TaskNetwork: e.TaskNetwork, ServiceNetwork: e.ServiceNetwork}
	if e.running != nil && e.running.cluster != nil {
		spec = e.running.cluster.Spec
	}
	tasks, _ = netip.ParsePrefix(cmp.Or(spec.TaskNetwork, v1.DefaultTaskNetwork))
	services, _ = netip.ParsePrefix(cmp.Or(spec.ServiceNetwork, v1.DefaultServiceNetwork))
	return tasks, services, spec.TaskNetwork != ""
}

func named(check string, all []Finding) []Finding {
	for i := range all {
		all[i].Check = check
	}
	return all
}

// or returns the findings, or another one if there are none.
func or(all []Finding, otherwise Finding) []Finding {
	if len(all) == 0 {
		return []Finding{otherwise}
	}
	return all
}

func ok(format string, args ...any) Finding      { return finding(OK, format, args) }
func skipped(format string, args ...any) Finding { return finding(Skipped, format, args) }
func warning(format string, args ...any) Finding { return finding(Warning, format, args) }
func failed(format string, args ...any) Finding  { return finding(Failed, format, args) }

func finding(r Result, format string, args []any) Finding {
	return Finding{Result: r, Message: fmt.Sprintf(format, args...)}
}

func (f Finding) try(format string, args ...any) Finding {
	f.Remedy = fmt.Sprintf(format, args...)
	return f
}

// failedIf makes a warning a failure.
func (f Finding) failedIf(fatal bool) Finding {
	if fatal {
		f.Result = Failed
	}
	return f
}
