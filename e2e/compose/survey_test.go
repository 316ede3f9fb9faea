//go:build e2e

package compose

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// remedied are the places at which the project follows the advice of the list, so that its entry is no excuse.
var remedied = []place{
	{"update", "deploy", "two versions at once"},
	{"update", "process", "two versions at once"}, // listens on no port
	{"start", "process", "no-new-privileges"},
	{"start", "lan", "fixed MAC address"},
	{"start", "lan", "fixed address 198.51.100.222/24"},
	{"start", "resolver", "direct address deploy"},
}

// TestProbe takes testdata/keys.txtar through its life under Docker and under Warren, and compares what the probes see.
func TestProbe(t *testing.T) {
	image := probeImage(t)
	var docker, warren report
	var warnings string
	t.Run("docker", func(t *testing.T) { docker, _ = runSurvey(newSite(t, "docker"), image) })
	t.Run("warren", func(t *testing.T) { warren, warnings = runSurvey(newSite(t, "warren"), image) })
	if docker == nil || warren == nil {
		return
	}
	t.Log(warnings)
	differences := compare(docker, warren)
	for _, at := range remedied {
		if d, ok := differences[at]; ok {
			t.Errorf("the remedy does not work: %v: %+v", at, d)
		}
	}
	for _, problem := range judge(readList(t), keysOfServices(t), differences, warnings) {
		t.Error(problem)
	}
}

// survey collects the report of one platform.
type survey struct {
	*site
	probes     *probes
	replicas   map[string]int // that have to run, by service
	report     report
	hostnames  map[string]bool   // of earlier phases
	namespaces map[string]string // of the machine, by kind
}

// fixedZone is a time zone file for nine hours east of Greenwich.
var fixedZone = "TZif" + strings.Repeat("\x00", 35) + "\x01\x00\x00\x00\x04" + "\x00\x00\x7e\x90\x00\x00JST\x00"

// runSurvey returns the report, and what the deployments printed.
func runSurvey(on *site, image string) (report, string) {
	s := &survey{site: on, report: report{}, hostnames: map[string]bool{}, replicas: map[string]int{}}
	s.prepare(image)
	printed := s.deploy()
	s.look("start")

	for _, dir := range []string{"site", "etc", "data"} {
		write(s.T, filepath.Join(s.dir, dir, "added"), "")
	}
	printed += s.deploy()
	s.look("update")

	s.crash()
	s.look("restart")

	s.shutDown()
	s.awaitEnd("shutdown")
	s.powerCycle()
	s.look("boot")

	s.must(s.down...)
	s.awaitEnd("down")
	s.must(s.up...)
	s.look("up again")
	return s.report, printed
}

func (s *survey) prepare(image string) {
	s.install(image, "--device", "net-tun=/dev/net/tun", "--device", "fuse=/dev/fuse", "--allow-host-path", "/dev")
	if s.Name == "docker" {
		s.must("docker", "volume", "create", "external")
	} else {
		s.Apply("apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: external}\n")
	}
	s.unpack("keys")
	harness.Must(s.T, os.Chmod(filepath.Join(s.dir, "site/run"), 0o755))
	write(s.T, filepath.Join(s.nodeDir, "zone"), fixedZone)
	s.probes = listenToProbes(s.T, filepath.Join(s.nodeDir, "test"))
	for service, keys := range keysOfServices(s.T) {
		s.replicas[service] = 1
		if keys["scale"] || keys["deploy.replicas"] {
			s.replicas[service] = 2
		}
	}
}

// crash has the probes exit with an error.
func (s *survey) crash() {
	// Under Docker a guest that outlives a run of its owner is left without a network, so the owner stays.
	// The client would race with its database.
	crashed := slices.DeleteFunc(s.probes.of(), func(p *probe) bool {
		return p.service == "owner" || p.service == "database"
	})
	for _, p := range crashed {
		fmt.Fprintln(p, "crash")
		<-p.seen
	}
	for _, service := range []string{"never", "unsaid"} {
		runs := func() bool { return len(s.probes.of(service)) > 0 }
		s.Await(service+" runs again, or is given up", func() bool { return runs() || s.isGivenUp(service) })
		s.report.add("restart", service, facts{"restart after a crash": strconv.FormatBool(runs())})
		delete(s.replicas, service)
	}
}

func (s *survey) isGivenUp(service string) bool {
	if s.Name == "docker" {
		return s.must("docker", "inspect", "-f", "{{.State.Status}}", "keys-"+service+"-1") == "exited\n"
	}
	return slices.ContainsFunc(harness.Items[v1.Task](s, "tasks"), func(t v1.Task) bool {
		return t.Spec.Service == "keys-"+service && t.Status.Phase == v1.TaskFailed
	})
}

func (s *survey) awaitEnd(phase string) {
	s.Await("all probes have ended", func() bool { return len(s.probes.of()) == 0 })
	s.noteEnded(phase)
}

func (s *survey) noteEnded(phase string) {
	for _, p := range s.probes.takeEnded() {
		if s.replicas[p.service] > 0 {
			s.report.add(phase, p.service, p.last)
		}
	}
}

// look asks all probes, once those of the current version run and no others.
func (s *survey) look(phase string) {
	isOld := func(p *probe) bool { return p.version != strconv.Itoa(s.version) }
	for service, n := range s.replicas {
		s.Await(phase+": "+service+" runs", func() bool {
			running := s.probes.of(service)
			return len(running) == n && !slices.ContainsFunc(running, isOld)
		})
	}
	if s.Name == "warren" {
		s.Await(phase+": the tasks are ready", func() bool {
			return !slices.ContainsFunc(harness.Items[v1.Task](s, "tasks"), func(t v1.Task) bool {
				return s.replicas[strings.TrimPrefix(t.Spec.Service, "keys-")] > 0 && !t.Status.Ready
			})
		})
	}
	s.noteEnded(phase)
	s.lookFromOutside(phase)
	running := s.probes.of(slices.Collect(maps.Keys(s.replicas))...)
	for _, p := range running {
		fmt.Fprintln(p, "look")
	}
	seen := map[*probe]facts{}
	for _, p := range running {
		s.Await(phase+": "+p.service+" answers", func() bool {
			select {
			case seen[p] = <-p.seen:
				return true
			default:
				return false
			}
		})
		if seen[p] == nil {
			s.T.Fatalf("%s: %s does not answer", phase, p.service)
		}
	}
	for p, f := range seen {
		s.report.add(phase, p.service, s.comparable(f, seen))
		if phase == "update" && p.overlaps {
			s.report.add(phase, p.service, facts{"two versions at once": "yes"})
		}
	}
	for _, f := range seen {
		s.hostnames[f["hostname"]] = true
	}
}

// comparable replaces what is unique to a run with what it means.
func (s *survey) comparable(f facts, all map[*probe]facts) facts {
	out := maps.Clone(f)
	out["hostname kept"] = strconv.FormatBool(s.hostnames[f["hostname"]])
	if machine, _ := os.Hostname(); f["hostname"] == machine {
		out["hostname"] = "the machine's"
	} else if strings.HasPrefix(f["hostname"], "keys-") {
		out["hostname"] = "the task's"
	} else if strings.Trim(f["hostname"], "0123456789abcdef") == "" {
		out["hostname"] = "the container's ID"
	}
	for name, id := range f {
		kind, ok := strings.CutPrefix(name, "namespace ")
		if !ok {
			continue
		}
		if id == s.namespaces[kind] {
			out[name] = "the machine's"
			continue
		}
		sharers := 0
		for _, other := range all {
			if other[name] == id {
				sharers++
			}
		}
		out[name] = fmt.Sprint("used by ", sharers)
	}
	return out
}

// lookFromOutside records what the LAN and the machine see of the project.
func (s *survey) lookFromOutside(phase string) {
	machine := s.Address.Addr().String()
	for address, service := range map[string]string{machine + ":8000": "server", machine + ":8001": "server",
		machine + ":8002": "owner", "198.51.100.222:7000": "lan"} {
		var answer struct{ Service, Client string }
		ctx, cancel := context.WithTimeout(s.T.Context(), 5*time.Second)
		if c, err := s.outside.Dial(ctx, "tcp", address); err == nil {
			_ = json.NewDecoder(c).Decode(&answer) // stays empty
			c.Close()
		}
		cancel()
		s.report.add(phase, service, facts{"port " + address: answer.Service, "client " + address: answer.Client})
	}
	for _, dir := range []string{"data", "etc"} {
		_, err := os.Stat(filepath.Join(s.dir, dir, ".trace-uploads"))
		s.report.add(phase, "plain", facts{"written back " + dir: strconv.FormatBool(err == nil)}) // no key changes that
	}
	s.report.add(phase, "host", facts{"ip_forward": s.must("cat", "/proc/sys/net/ipv4/ip_forward")})
	s.namespaces = map[string]string{}
	for id := range strings.FieldsSeq(s.must("sh", "-c", "readlink /proc/self/ns/*")) {
		kind, _, _ := strings.Cut(id, ":")
		s.namespaces[kind] = id
	}
}
