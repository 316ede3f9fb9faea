package containerd

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/devices"
	"warren.io/warren/runtime/host/containerd/images"
	"warren.io/warren/runtime/host/containerd/ociarchive"
	"warren.io/warren/runtime/internal/machine/shortage"
)

// errInvalid marks a task that cannot run as it is written, on any node.
var errInvalid = ociarchive.ErrInvalid

// Labels on a container. With the container's own fields they are all that a restarted node knows about a task.
const (
	labelPrefix    = "warren.io/"
	labelCluster   = labelPrefix + "cluster"
	labelUID       = labelPrefix + "uid"
	labelAttempt   = labelPrefix + "attempt"
	labelFailures  = labelPrefix + "failures"
	labelEarlier   = labelPrefix + "earlier" // "true" for what runs in place of a change that was rolled back
	labelService   = labelPrefix + "service"
	labelDigest    = images.LabelDigest
	labelPlatforms = labelPrefix + "platforms"
	labelAddress   = labelPrefix + "address"
	labelSignal    = labelPrefix + "stop-signal"
	labelGrace     = labelPrefix + "grace"
	labelReadiness = labelPrefix + "readiness"    // the probe, in JSON
	labelStartup   = labelPrefix + "startup"      // the same
	labelLiveness  = labelPrefix + "liveness"     // the same
	labelPreStop   = labelPrefix + "pre-stop"     // the command, in JSON
	labelWithin    = labelPrefix + "within"       // the task whose network it is in; none on a task itself
	labelNetworkOf = labelPrefix + "network-of"   // another task whose network it is in
	labelShared    = labelPrefix + "host-network" // "true" in the network of the node
	labelBoot      = labelPrefix + "boot"         // the ID of the boot in which it was started
	labelDevices   = labelPrefix + "devices"      // their IDs, with commas
	labelHeld      = labelPrefix + "devices-held" // see devices.Pool.Held
	labelReplugged = labelPrefix + "replugged"    // see devices.Plugged.Sources; none until a device has changed
	labelSeen      = labelPrefix + "devices-seen" // see devices.Plugged.Seen; in JSON
	labelDisk      = labelPrefix + "disk-limit"   // bytes
	labelKeepFiles = labelPrefix + "keep-files"   // "true" if all attempts have the same root file system
	labelResult    = labelPrefix + "result"       // Exited or Failed; none while it runs
	labelReason    = labelPrefix + "reason"
	labelMessage   = labelPrefix + "message"
	labelExitCode  = labelPrefix + "exit-code"
	labelStarted   = labelPrefix + "started"
	labelExited    = labelPrefix + "exited"
	labelOOM       = labelPrefix + "oom-killed"
	labelEviction  = labelPrefix + "eviction" // in JSON
)

const (
	// maxLabel is how long containerd allows a label to be, name and value together.
	maxLabel = 4096
	// maxMessage keeps a message well below that.
	maxMessage   = 1024
	defaultGrace = 10 * time.Second
)

// record is one attempt of a task, as it is kept in the labels of its container.
type record struct {
	cluster           string
	uid               int64
	attempt, failures int
	earlier           bool
	service           string
	digest            string
	fallback          string // see host.State; it is not stored
	platforms         []string
	address           netip.Addr
	signal            string
	grace             time.Duration
	probes
	ties
	within      string
	networkOf   string
	hostNetwork bool
	boot        string
	rebooted    bool // the machine was off since; never stored
	devices     []string
	heldDevices []string
	replugged   []string
	seenDevices map[string]devices.Sighting
	diskLimit   int64 // 0 for none
	keepFiles   bool
	unmounted   []string // volumes of the image without a mount; never stored
	outcome
}

type probes struct {
	readiness, startup, liveness *v1.Readiness
	preStop                      []string
}

// outcome is how an attempt has ended.
type outcome struct {
	result          host.Phase // Exited, Failed, Rejected, or none while it runs; Rejected is never stored
	reason, message string
	exitCode        int
	started, exited time.Time
	oomKilled       bool
	eviction        *shortage.Eviction // nil unless a shortage has ended it
}

// newRecord returns the record of a new attempt.
func newRecord(cluster string, t host.Task) *record {
	r := &record{
		cluster: cluster, boot: images.BootID(), within: t.Within, networkOf: t.NetworkOf, hostNetwork: t.Template.HostNetwork,
		uid: t.UID, attempt: t.Attempt, failures: t.Failures, earlier: t.Earlier, service: t.Service, signal: "SIGTERM", grace: defaultGrace,
		probes:    probes{readiness: t.Template.Readiness, startup: t.Template.Startup, liveness: t.Template.Liveness},
		diskLimit: int64(t.Template.Resources.Limits.Disk), keepFiles: t.KeepFiles, ties: newTies(t),
	}
	if p := t.Template.StopGracePeriod; p != nil {
		r.grace = time.Duration(*p)
	}
	if s := t.Template.PreStop; s != nil && s.Exec != nil {
		r.preStop = s.Exec.Command
	}
	return r
}

// labels returns those of the user with those of the record.
func (r *record) labels(user map[string]string) map[string]string {
	l := maps.Clone(user)
	if l == nil {
		l = map[string]string{}
	}
	maps.DeleteFunc(l, func(k, v string) bool { return strings.HasPrefix(k, labelPrefix) || len(k)+len(v) > maxLabel })
	l[labelCluster] = r.cluster
	l[labelUID] = strconv.FormatInt(r.uid, 10)
	l[labelAttempt] = strconv.Itoa(r.attempt)
	l[labelFailures] = strconv.Itoa(r.failures)
	l[labelService] = r.service
	l[labelDigest] = r.digest
	l[labelPlatforms] = strings.Join(r.platforms, ",")
	l[labelSignal] = r.signal
	l[labelGrace] = r.grace.String()
	l[labelBoot] = r.boot
	for label, c := range map[string]*v1.Readiness{labelReadiness: r.readiness, labelStartup: r.startup, labelLiveness: r.liveness} {
		if probe, err := json.Marshal(c); err == nil && c != nil {
			l[label] = string(probe)
		}
	}
	if command, err := json.Marshal(r.preStop); err == nil && r.preStop != nil {
		l[labelPreStop] = string(command)
	}
	r.addLabels(l)
	if r.within != "" {
		l[labelWithin] = r.within
	}
	if r.networkOf != "" {
		l[labelNetworkOf] = r.networkOf
	}
	if len(r.devices) > 0 {
		l[labelDevices], l[labelHeld] = strings.Join(r.devices, ","), strings.Join(r.heldDevices, ",")
	}
	if len(r.replugged) > 0 {
		l[labelReplugged] = strings.Join(r.replugged, ",")
	}
	if seen, err := json.Marshal(r.seenDevices); err == nil && len(r.seenDevices) > 0 {
		l[labelSeen] = string(seen)
	}
	if r.hostNetwork {
		l[labelShared] = "true"
	}
	if r.earlier {
		l[labelEarlier] = "true"
	}
	if r.keepFiles {
		l[labelKeepFiles] = "true"
	}
	if r.diskLimit > 0 {
		l[labelDisk] = strconv.FormatInt(r.diskLimit, 10)
	}
	if r.address.IsValid() {
		l[labelAddress] = r.address.String()
	}
	if r.result != "" {
		maps.Copy(l, r.outcome.labels())
	}
	return splitLongLabels(l)
}

// labels returns those that are added when an attempt has ended.
func (o outcome) labels() map[string]string {
	l := map[string]string{
		labelResult:   string(o.result),
		labelReason:   o.reason,
		labelMessage:  strings.ToValidUTF8(o.message[:min(len(o.message), maxMessage)], ""),
		labelExitCode: strconv.Itoa(o.exitCode),
		labelOOM:      strconv.FormatBool(o.oomKilled),
	}
	if data, err := json.Marshal(o.eviction); err == nil && o.eviction != nil && len(labelEviction)+len(data) <= maxLabel {
		l[labelEviction] = string(data)
	}
	if !o.started.IsZero() {
		l[labelStarted] = o.started.UTC().Format(time.RFC3339Nano)
	}
	if !o.exited.IsZero() {
		l[labelExited] = o.exited.UTC().Format(time.RFC3339Nano)
	}
	return l
}

// readRecord reads the labels of a container.
func readRecord(l map[string]string) (*record, error) {
	r := &record{
		cluster: l[labelCluster], within: l[labelWithin], boot: l[labelBoot], service: l[labelService], digest: l[labelDigest], signal: l[labelSignal],
		networkOf: l[labelNetworkOf], ties: readTies(l),
		hostNetwork: l[labelShared] == "true", earlier: l[labelEarlier] == "true", keepFiles: l[labelKeepFiles] == "true",
		outcome: outcome{result: host.Phase(l[labelResult]), reason: l[labelReason], message: l[labelMessage], oomKilled: l[labelOOM] == "true"},
	}
	lists := map[string]*[]string{
		labelDevices: &r.devices, labelHeld: &r.heldDevices, labelReplugged: &r.replugged, labelPlatforms: &r.platforms,
	}
	for label, list := range lists {
		if text := joinLabel(l, label); text != "" {
			*list = strings.Split(text, ",")
		}
	}
	var err error
	parse := func(label string, into func(string) error) {
		if text := joinLabel(l, label); text != "" && err == nil {
			if e := into(text); e != nil {
				err = fmt.Errorf("label %s: %w", label, e)
			}
		}
	}
	parse(labelUID, func(s string) (e error) { r.uid, e = strconv.ParseInt(s, 10, 64); return })
	parse(labelAttempt, func(s string) (e error) { r.attempt, e = strconv.Atoi(s); return })
	parse(labelFailures, func(s string) (e error) { r.failures, e = strconv.Atoi(s); return })
	parse(labelGrace, func(s string) (e error) { r.grace, e = time.ParseDuration(s); return })
	parse(labelReadiness, func(s string) error { return json.Unmarshal([]byte(s), &r.readiness) })
	parse(labelStartup, func(s string) error { return json.Unmarshal([]byte(s), &r.startup) })
	parse(labelLiveness, func(s string) error { return json.Unmarshal([]byte(s), &r.liveness) })
	parse(labelPreStop, func(s string) error { return json.Unmarshal([]byte(s), &r.preStop) })
	parse(labelSeen, func(s string) error { return json.Unmarshal([]byte(s), &r.seenDevices) })
	parse(labelEviction, func(s string) error { return json.Unmarshal([]byte(s), &r.eviction) })
	parse(labelAddress, func(s string) (e error) { r.address, e = netip.ParseAddr(s); return })
	parse(labelDisk, func(s string) (e error) { r.diskLimit, e = strconv.ParseInt(s, 10, 64); return })
	parse(labelExitCode, func(s string) (e error) { r.exitCode, e = strconv.Atoi(s); return })
	parse(labelStarted, func(s string) (e error) { r.started, e = time.Parse(time.RFC3339Nano, s); return })
	parse(labelExited, func(s string) (e error) { r.exited, e = time.Parse(time.RFC3339Nano, s); return })
	if err == nil && l[labelUID] == "" {
		err = fmt.Errorf("label %s is missing", labelUID)
	}
	return r, err
}

// state returns the observed state of an attempt. phase is that of one that has not ended.
func (r *record) state(name string, phase host.Phase) host.State {
	devices := r.devices
	if r.result != "" {
		phase, devices = r.result, nil
	}
	return host.State{
		Name: name, Within: r.within, Cold: r.rebooted, UID: r.uid, Attempt: r.attempt, Failures: r.failures, Earlier: r.earlier, Phase: phase,
		Reason: r.reason, Message: r.message, ImageDigest: r.digest, Platforms: r.platforms, Address: r.address,
		StartedAt: r.started, ExitedAt: r.exited, ExitCode: r.exitCode, OOMKilled: r.oomKilled,
		Devices: devices, Unmounted: r.unmounted, ImageFallback: r.fallback,
	}
}

// splitLongLabels continues each of our labels that is too long in further ones. The command of a probe grows with each quote in it.
func splitLongLabels(l map[string]string) map[string]string {
	for name, text := range l {
		if len(name)+len(text) <= maxLabel || !strings.HasPrefix(name, labelPrefix) {
			continue
		}
		for part := 0; text != ""; part++ {
			at := min(len(text), maxLabel-len(labelPart(name, part)))
			for at < len(text) && !utf8.RuneStart(text[at]) {
				at--
			}
			l[labelPart(name, part)], text = text[:at], text[at:]
		}
	}
	return l
}

// joinLabel returns the value of a label with its continuation.
func joinLabel(l map[string]string, name string) string {
	text := l[name]
	for part := 1; l[labelPart(name, part)] != ""; part++ {
		text += l[labelPart(name, part)]
	}
	return text
}

func labelPart(name string, part int) string {
	if part == 0 {
		return name
	}
	return name + "." + strconv.Itoa(part)
}

// storeResult writes the result of the attempt into the labels of the container. If there is no container, it makes one that has nothing else.
func (c *container) storeResult(user map[string]string) {
	ctx, cancel := c.h.cleanupContext()
	defer cancel()
	store := c.h.client.ContainerService()
	old, err := store.Get(ctx, c.name)
	switch {
	case err == nil && sameAttempt(old.Labels, c.rec):
		var fields []string
		result := c.rec.outcome.labels()
		for k := range result {
			fields = append(fields, "labels."+k)
		}
		_, err = store.Update(ctx, containers.Container{ID: c.name, Labels: result}, fields...)
	case err == nil:
		_, err = store.Update(ctx, containers.Container{ID: c.name, Labels: c.rec.labels(user)}, "labels")
	case errdefs.IsNotFound(err):
		err = c.createEmpty(ctx, user)
	}
	if err != nil {
		c.h.log.Error(err, "cannot store the result of an attempt", "task", c.name)
	}
}

func (c *container) createEmpty(ctx context.Context, user map[string]string) error {
	spec, err := typeurl.MarshalAny(&specs.Spec{})
	if err == nil {
		_, err = c.h.client.ContainerService().Create(ctx, containers.Container{ID: c.name, Labels: c.rec.labels(user), Spec: spec,
			Runtime: containers.RuntimeInfo{Name: c.h.programs.Shim}})
	}
	return err
}

func sameAttempt(labels map[string]string, r *record) bool {
	stored, err := readRecord(labels)
	return err == nil && stored.uid == r.uid && stored.attempt == r.attempt
}
