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
	if !given || value == nil {
		return
	}
	const hint = "the keys are egress, priority, eviction and updateLock, like {priority: 10, eviction: Never}"
	here := at("services", c.in.Name, warrenKey)
	options, ok := value.(map[string]any)
	if !ok {
		c.refuse(here, "is not a map; %s", hint)
	}
	for _, key := range meta.SortedKeys(options) {
		here := slices.Concat(here, at(key))
		text := strings.TrimSpace(fmt.Sprint(options[key])) // the value of a variable is a string
		switch key {
		case "egress": // it is converted after the networks
		case "priority":
			n, err := strconv.Atoi(text)
			if err != nil || n < -v1.MaxPriority || n > v1.MaxPriority {
				c.refuse(here, "is not a whole number from %d to %d", -v1.MaxPriority, v1.MaxPriority)
				continue
			}
			c.spec.Priority = n
		case "eviction":
			policy := v1.EvictionPolicy(text)
			if policy != v1.EvictionAuto && policy != v1.EvictionNever {
				c.refuse(here, "is neither Auto nor Never")
				continue
			}
			c.spec.Eviction = policy
		case "updateLock":
			fields, isMap := options[key].(map[string]any)
			lock, isValid := parseUpdateLock(fields)
			if !isMap || !isValid {
				c.refuse(here, "is neither {} nor a timeout like {timeout: 30m}")
				continue
			}
			c.spec.UpdateLock = lock
		default:
			c.refuse(here, "is unknown; %s", hint)
		}
	}
}
