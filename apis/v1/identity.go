package v1

import (
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
)

// maxID is the highest ID of a user or group.
const maxID = 1<<32 - 2

// HostnameOf returns the host name of the task in a slot, or "" if the template has none.
func (t *TaskTemplate) HostnameOf(slot int) string {
	if !t.HostnameOrdinal || slot == 0 {
		return t.Hostname
	}
	return t.Hostname + "-" + strconv.Itoa(slot-1)
}

// checkIdentity checks the fields that say as whom, and under which name, a task runs.
func (t *TaskTemplate) checkIdentity(p *meta.Problems, at string) {
	user, group, _ := strings.Cut(t.User, ":")
	if uid, err := strconv.Atoi(user); t.RunAsNonRoot && (user == "root" || err == nil && uid == 0) {
		p.Add(at+".user", "is root, which runAsNonRoot forbids; name another user")
	}
	if t.RunAsGroup != nil && group != "" {
		p.Add(at+".runAsGroup", "is given along with the group in user; write one of them")
	}
	checkID(p, at+".runAsGroup", t.RunAsGroup)
	checkID(p, at+".fsGroup", t.FSGroup)
	if longest := t.HostnameOf(MaxReplicas); t.HostnameOrdinal && (t.Hostname == "" || len(longest) > 63 || strings.Contains(longest, ".")) {
		p.Add(at+".hostnameOrdinal", "needs a hostname of up to 58 characters, without '.'")
	}
	if t.Domainname != "" && (len(t.Domainname) > 189 || !domainForm().MatchString(t.Domainname)) {
		p.Add(at+".domainname", "%q is not a valid domain; write it like example.org, with up to 189 characters", t.Domainname)
	}
}

func checkID(p *meta.Problems, at string, id *int64) {
	if id != nil && (*id < 0 || *id > maxID) {
		p.Add(at, "%d is out of range; 0 to %d are allowed", *id, int64(maxID))
	}
}
