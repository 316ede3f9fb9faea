package dns

import (
	"slices"
	"strconv"
	"strings"
)

// findByDockerName looks up the names that Docker Compose adds to that of a service: shop-web-1 and web.shop_default.
// They are known only in the domain of a project, which its tasks search, so that they hide no host from anybody else.
func (t *table) findByDockerName(name string, found *target) bool {
	name, project := cutLast(name, ".")
	if t.services[name] != nil || t.findByOtherName(name, found) {
		return false // the next search domain has it
	}
	if t.findContainer(name, project, found) {
		return true
	}
	name, network := cutLast(name, ".")
	if name == "" {
		return false
	}
	isKnown := t.findContainer(name, project, found) || t.findByOtherName(name+"."+project, found)
	return isKnown && slices.Contains(found.service.networks, strings.ReplaceAll(network, "_", "-"))
}

// findContainer looks up PROJECT-SERVICE-SLOT. An only replica has the address of its service, which outlasts updates.
func (t *table) findContainer(name, project string, found *target) bool {
	name = strings.ReplaceAll(name, "_", "-")
	service, number := cutLast(name, "-")
	s := t.services[service]
	if slot, _ := strconv.Atoi(number); slot < 1 || s == nil || len(s.networks) == 0 {
		return false
	}
	if !s.allPorts && !strings.HasPrefix(service, project+"-") {
		return false
	}
	hasOthers := s.replicated || slices.ContainsFunc(s.named, func(k task) bool { return k.slot != name })
	if number == "1" && !hasOthers {
		return found.parse(s, service, "")
	}
	return found.parse(s, name+"."+service, name)
}

// cutLast cuts s at the last separator. Without one, before is empty.
func cutLast(s, separator string) (before, after string) {
	if i := strings.LastIndex(s, separator); i >= 0 {
		return s[:i], s[i+len(separator):]
	}
	return "", s
}
