package lifecycle

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	labelPrefix = "warren.io/"
	// LabelResult is set once an attempt has ended.
	LabelResult = labelPrefix + "result"
	// maxLabel is how long containerd allows a label to be, name and value together.
	maxLabel = 4096
	// maxMessage keeps a message well below that.
	maxMessage = 1024
)

// label stores a field of a Record. Other releases read these labels, so their names and formats cannot change.
type label struct {
	value string // "" leaves the label out
	parse func(string) error
}

func (r *Record) labels() map[string]label {
	return map[string]label{
		"cluster": text(&r.Cluster), "boot": text(&r.Boot), "uid": inJSON(&r.UID), "service": text(&r.Service),
		"attempt": inJSON(&r.Attempt), "failures": inJSON(&r.Failures), "earlier": optional(&r.Earlier),
		"digest": text(&r.Digest), "platforms": list(&r.Platforms), "exposed-ports": list(&r.ExposedPorts),
		"disk-limit": optional(&r.DiskLimit), "keep-files": optional(&r.KeepFiles),
		"readiness": inJSON(&r.Readiness), "startup": inJSON(&r.Startup), "liveness": inJSON(&r.Liveness),
		"pre-stop": inJSON(&r.PreStop), "stop-signal": text(&r.StopSignal), "depends-on": list(&r.DependsOn),
		"grace":   parsed(&r.Grace, r.Grace.String(), time.ParseDuration),
		"address": parsed(&r.Address, string(r.Address.AppendTo(nil)), netip.ParseAddr),
		"within":  text(&r.Within), "network-of": text(&r.NetworkOf), "host-network": optional(&r.HostNetwork),
		"pid-of": text(&r.PIDOf), "owner-attempt": optional(&r.OwnerAttempt),
		"devices": list(&r.Devices), "devices-held": list(&r.HeldDevices),
		"replugged": list(&r.Replugged), "devices-seen": text(&r.SeenDevices),
	}
}

func (o *Outcome) labels() map[string]label {
	return map[string]label{
		"result": text(&o.Result), "reason": text(&o.Reason), "message": text(&o.Message),
		"exit-code": inJSON(&o.ExitCode), "oom-killed": inJSON(&o.OOMKilled), "eviction": inJSON(&o.Eviction),
		"started": timestamp(&o.Started), "exited": timestamp(&o.Exited),
	}
}

// Labels returns the labels of a container: those that hold the record, and the user's.
func (r Record) Labels(user map[string]string) map[string]string {
	all := map[string]string{}
	for name, value := range user {
		if !strings.HasPrefix(name, labelPrefix) && len(name)+len(value) <= maxLabel {
			all[name] = value
		}
	}
	own := r.labels()
	if r.Reason != "" || r.Result != "" {
		r.Message = strings.ToValidUTF8(r.Message[:min(len(r.Message), maxMessage)], "")
		maps.Copy(own, r.Outcome.labels())
	}
	for name, l := range own {
		// A long value continues in further labels. The command of a probe grows with each quote in it.
		for part, rest := 0, l.value; rest != ""; part++ {
			at := min(len(rest), maxLabel-len(labelName(name, part)))
			for at < len(rest) && !utf8.RuneStart(rest[at]) {
				at--
			}
			all[labelName(name, part)], rest = rest[:at], rest[at:]
		}
	}
	return all
}

// ReadRecord reads the labels of a container. Even with an error, the record says how to stop the container.
func ReadRecord(all map[string]string) (_ Record, err error) {
	r := Record{StopSignal: "SIGTERM", Grace: DefaultGrace}
	if all[labelPrefix+"uid"] == "" {
		err = fmt.Errorf("label %suid is missing", labelPrefix)
	}
	own := r.labels()
	maps.Copy(own, r.Outcome.labels())
	for name, l := range own {
		value := ""
		for part := 0; all[labelName(name, part)] != ""; part++ {
			value += all[labelName(name, part)]
		}
		if value == "" {
			continue
		}
		if invalid := l.parse(value); invalid != nil {
			err = fmt.Errorf("label %s%s: %w", labelPrefix, name, invalid)
		}
	}
	return r, err
}

func labelName(name string, part int) string {
	if part == 0 {
		return labelPrefix + name
	}
	return labelPrefix + name + "." + strconv.Itoa(part)
}

func parsed[T any](field *T, value string, parse func(string) (T, error)) label {
	return label{value, func(s string) error {
		v, err := parse(s)
		if err == nil {
			*field = v
		}
		return err
	}}
}

func text[T ~string](field *T) label {
	return parsed(field, string(*field), func(s string) (T, error) { return T(s), nil })
}

func list(field *[]string) label {
	return parsed(field, strings.Join(*field, ","), func(s string) ([]string, error) { return strings.Split(s, ","), nil })
}

func timestamp(field *time.Time) label {
	value := ""
	if !field.IsZero() {
		value = field.UTC().Format(time.RFC3339Nano)
	}
	return label{value, func(s string) error { return field.UnmarshalText([]byte(s)) }}
}

// inJSON leaves out a field that is nil.
func inJSON[T any](field *T) label {
	data, _ := json.Marshal(field) // these are plain values
	return label{strings.TrimPrefix(string(data), "null"), func(s string) error { return json.Unmarshal([]byte(s), field) }}
}

// optional is like inJSON, but leaves out a zero value, too.
func optional[T comparable](field *T) label {
	l := inJSON(field)
	if *field == *new(T) {
		l.value = ""
	}
	return l
}
