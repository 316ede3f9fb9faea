package compose

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// priority converts the key x-warren of a service. oom_score_adj is no priority: it says whom the kernel kills when
// memory has run out, and its author has not asked that other services be stopped to make room.
func (c *serviceConverter) priority() {
	value, given := c.in.Extensions[warrenKey]
	if !given {
		return
	}
	const hint = "the only key is priority, like {priority: 10}"
	here := at("services", c.in.Name, warrenKey)
	options, ok := value.(map[string]any)
	if !ok {
		c.warn(here, "is left out: %s", hint)
	}
	for _, key := range meta.SortedKeys(options) {
		here := slices.Concat(here, at(key))
		if key != "priority" {
			c.warn(here, "is left out: %s", hint)
			continue
		}
		n, err := strconv.Atoi(strings.TrimSpace(fmt.Sprint(options[key]))) // the value of a variable is a string
		if err != nil || n < -v1.MaxPriority || n > v1.MaxPriority {
			c.refuse(here, "is not a whole number from %d to %d", -v1.MaxPriority, v1.MaxPriority)
			continue
		}
		c.spec.Priority = n
	}
}
