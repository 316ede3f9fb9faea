package kubernetes

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
	"k8s.io/apimachinery/pkg/api/resource"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// canonical returns a boolean or number as JSON spells it, and any other value as it is.
// Kubernetes reads YAML 1.1, in which off is false and 0x50 is 80.
func canonical(n *yaml.Node) string {
	var number float64
	var whole int64
	var truth bool
	mayBeBool := n.Tag == "!!bool" || n.Tag == "!!str" && n.Style == 0
	switch {
	case n.Tag == "!!int" && n.Decode(&whole) == nil:
		return strconv.FormatInt(whole, 10)
	case n.Tag == "!!float" && n.Decode(&number) == nil:
		return strconv.FormatFloat(number, 'f', -1, 64)
	case mayBeBool && n.Decode(&truth) == nil:
		return strconv.FormatBool(truth)
	}
	return n.Value
}

// intOrString returns a handler that decodes a name, or a number in decimal.
func (c *converter) intOrString(to *string) handler {
	return func(n *yaml.Node, path string) {
		into(c, to)(n, path)
		if n.Tag == "!!int" || n.Tag == "!!float" {
			*to = canonical(n)
		}
	}
}

// words returns a handler that decodes a command or its arguments. A null is an empty word, as in Kubernetes.
func (c *converter) words(to *[]string) handler {
	return c.each(func(_ int, n *yaml.Node, path string) {
		var word string
		into(c, &word)(n, path)
		*to = append(*to, word)
	})
}

// extremeQuantity matches numbers for which the parser would compute an enormous number of digits.
var extremeQuantity = meta.Pattern(`[eE][-+]?0*[1-9][0-9]{2}|[0-9]{64}`)

// quantity returns a handler that decodes an amount. Like Kubernetes, it rounds up.
func quantity[T meta.CPU | meta.Bytes](c *converter, to *T) handler {
	var scale resource.Scale
	if _, isCPU := any(to).(*meta.CPU); isCPU {
		scale = resource.Milli
	}
	return func(n *yaml.Node, path string) {
		text := strings.TrimSpace(canonical(n))
		if extremeQuantity().MatchString(text) {
			c.refuse(n, path, "is out of range")
			return
		}
		q, err := resource.ParseQuantity(text)
		switch {
		case err != nil:
			c.refuse(n, path, "%q is not a valid quantity; write CPU like 2 or 500m, and sizes like 64Mi or 1G", n.Value)
		case q.Sign() < 0 || resource.NewScaledQuantity(math.MaxInt64, scale).Cmp(q) <= 0:
			c.refuse(n, path, "is out of range")
		default:
			*to = T(q.ScaledValue(scale))
			if scale == 0 && strings.HasSuffix(text, "m") {
				c.warn(n, path, "%s is in thousandths of a byte, as in Kubernetes; for megabytes write M or Mi", text)
			}
		}
	}
}

// keepLastKeys removes all but the last value of each repeated key below a node, as kubectl and Helm do.
func (c *converter) keepLastKeys(n *yaml.Node, path string) {
	if n.Kind != yaml.MappingNode {
		for i, item := range n.Content {
			c.keepLastKeys(item, fmt.Sprintf("%s[%d]", path, i))
		}
		return
	}
	last := map[string]int{}
	for i := 0; i < len(n.Content); i += 2 {
		last[n.Content[i].Value] = i
	}
	var kept []*yaml.Node
	for i := 0; i < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		here := fmt.Sprintf("%.200s.%.200s", path, key.Value)
		if last[key.Value] != i {
			c.warn(key, here, "is given twice; the last value counts, as in Kubernetes")
			continue
		}
		c.keepLastKeys(value, here)
		kept = append(kept, key, value)
	}
	n.Content = kept
}

var (
	// untilSeven matches a weekday 7, or a range up to it with its first day and its step.
	untilSeven = meta.Pattern(`^(?:([0-7]|sun|mon|tue|wed|thu|fri|sat)-)?0?7(?:/([1-9]))?$`)
	weekdays   = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
)

// neverRuns reports whether all that is wrong with a schedule is that its months lack its days, as in "0 0 31 2 *".
func neverRuns(schedule string) bool {
	const day, month = 2, 3
	isValid := func(parts []string) bool {
		_, err := v1.ParseSchedule(strings.Join(parts, " "), "")
		return err == nil
	}
	parts := strings.Fields(schedule)
	if len(parts) != 5 || isValid(parts) {
		return false
	}
	withAny := func(i int) []string { return slices.Replace(slices.Clone(parts), i, i+1, "*") }
	return isValid(withAny(day)) && isValid(withAny(month))
}

// sundayAsZero rewrites a schedule that calls Sunday 7, as crontabs may. It returns any other as it is.
func sundayAsZero(schedule string) string {
	parts := strings.Fields(strings.ToLower(schedule))
	if len(parts) != 5 {
		return schedule
	}
	written := strings.Split(parts[4], ",")
	var days []string
	for _, one := range written {
		match := untilSeven().FindStringSubmatch(one)
		if match == nil {
			days = append(days, one)
			continue
		}
		first, step := 7, 1
		if i := slices.Index(weekdays, match[1]); i >= 0 {
			first = i
		} else if match[1] != "" {
			first = int(match[1][0] - '0')
		}
		if match[2] != "" {
			step = int(match[2][0] - '0')
		}
		for day := first; day <= 7; day += step {
			days = append(days, strconv.Itoa(day%7))
		}
	}
	if slices.Equal(days, written) {
		return schedule
	}
	parts[4] = strings.Join(days, ",")
	return strings.Join(parts, " ")
}
