package compose

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/docker/go-units"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// unlimitedLogRate is more than any program writes.
const unlimitedLogRate = 10 << 30

// logging converts the drivers that keep the log on the machine, and their options.
func (c *serviceConverter) logging() {
	in := c.in.Logging
	if in == nil {
		return
	}
	var out v1.Logging
	switch in.Driver {
	case "none":
		out.Disabled = true
	case "local":
		out = c.logOptions()
		out.MaxSize, out.MaxFiles = cmp.Or(out.MaxSize, 20<<20), cmp.Or(out.MaxFiles, 5)
	case "", "json-file":
		if out = c.logOptions(); out.MaxSize != 0 {
			out.MaxFiles = cmp.Or(out.MaxFiles, 1)
		} else if out.MaxFiles != 0 {
			out.MaxFiles = 0
			c.warnMinor(at("services", c.in.Name, "logging", "options", "max-file"), "is left out: it needs max-size")
		}
	default:
		c.foreignDriver()
	}
	if out != (v1.Logging{}) {
		c.setIfValid(at("logging"), func(x *v1.ServiceSpec) { x.Logging = out })
	}
}

// foreignDriver refuses a driver that sends the log to a server. Without it, the log would go with the machine.
func (c *serviceConverter) foreignDriver() {
	in, here := c.in.Logging, at("services", c.in.Name, "logging")
	address := in.Options["syslog-address"]
	isLocalSyslog := in.Driver == "syslog" && (address == "" || strings.HasPrefix(address, "unix"))
	if isLocalSyslog || in.Driver == "journald" {
		c.warnMinor(here, "is left out: each node keeps the logs and limits their size: "+
			"warrenctl logs; a LogTarget sends them on: warrenctl help log-shipping")
		return
	}
	c.refuse(append(here, "driver"), "%s is not available here; remove it, and have a LogTarget send the logs on: "+
		"warrenctl help log-shipping", in.Driver)
}

func (c *serviceConverter) logOptions() (out v1.Logging) {
	options := c.in.Logging.Options
	for _, name := range meta.SortedKeys(options) {
		if why := setLogOption(&out, name, options[name]); why != "" {
			c.warnMinor(at("services", c.in.Name, "logging", "options", name), "is left out: %s", why)
		}
	}
	return out
}

// setLogOption returns why an option has no effect, or "".
func setLogOption(l *v1.Logging, name, value string) string {
	switch name {
	case "max-size":
		size, err := units.FromHumanSize(value) // decimal, unlike Docker's sizes of memory
		if err != nil || size <= 0 {
			return "write a size like 10m"
		}
		l.MaxSize = meta.Bytes(size)
	case "max-file":
		files, err := strconv.Atoi(value)
		if err != nil || files < 1 {
			return "write a number of at least 1"
		}
		l.MaxFiles = files
	case "mode":
		switch value {
		case "blocking":
			l.MaxRate = unlimitedLogRate
		case "non-blocking":
			return "a flood is dropped anyway, but a disk that hangs can hold up the program for 10 seconds"
		default:
			return "write blocking or non-blocking"
		}
	default:
		return "only max-size, max-file and mode have a meaning here"
	}
	return ""
}
