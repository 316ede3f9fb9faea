package runtimespec

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// allowDevices adds rules like "c 188:* rw".
func allowDevices(to *specs.LinuxResources, rules []string) error {
	for _, text := range rules {
		rule, ok := parseDeviceRule(text)
		if !ok {
			return fmt.Errorf("%w: deviceCgroupRules: %q is not a rule like \"c 188:* rwm\"", errInvalid, text)
		}
		to.Devices = append(to.Devices, rule)
	}
	return nil
}

func parseDeviceRule(text string) (rule specs.LinuxDeviceCgroup, ok bool) {
	fields := strings.Fields(strings.Replace(text, ":", " ", 1))
	if len(fields) != 4 {
		return rule, false
	}
	major, validMajor := parseDeviceNumber(fields[1])
	minor, validMinor := parseDeviceNumber(fields[2])
	rule = specs.LinuxDeviceCgroup{Allow: true, Type: fields[0], Major: major, Minor: minor, Access: fields[3]}
	return rule, validMajor && validMinor
}

// parseDeviceNumber returns nil for any number.
func parseDeviceNumber(text string) (n *int64, ok bool) {
	if text == "*" {
		return nil, true
	}
	number, err := strconv.ParseInt(text, 10, 64)
	return &number, err == nil
}
