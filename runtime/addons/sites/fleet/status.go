package fleet

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/policy/batches"
)

// Summary is what a manager tells the relay about its site. Fields are only ever added.
type Summary struct {
	Facts
	Voucher Voucher `json:"voucher,omitzero"`
	// Reboot is absent until the site has asked for a turn to reboot.
	Reboot batches.Request `json:"rebootRequest,omitzero"`
	// Groups are those with a role at the site, as from signon.GroupID. The relay lets their members through.
	Groups []string `json:"groups,omitempty"`
}

// Facts are the part of a summary that users see.
type Facts struct {
	// Releases are the versions that the nodes run.
	Releases []string `json:"releases,omitempty"`
	// Upgrade is absent once all nodes run a confirmed version.
	Upgrade Upgrade `json:"upgrade,omitzero"`
	// Commits are what the site runs of its repositories, bundles and kiosk directory.
	Commits []string `json:"commits,omitempty"`
	// Verdict is the worst health of any object, and Cause what that object's assessment says.
	Verdict string `json:"verdict"`
	Cause   string `json:"cause,omitempty"`
	// Problems counts the objects that are degraded or failing.
	Problems int     `json:"problems,omitempty"`
	Serving  Serving `json:"serving,omitempty"`
	// Probation is set while one of Commits can still fail and be rolled back.
	Probation bool `json:"probation,omitempty"`
	// Reboots are the nodes that have waited longest for a reboot, and MoreReboots counts the others.
	Reboots     []Reboot `json:"reboots,omitempty"`
	MoreReboots int      `json:"moreReboots,omitempty"`
}

// Reboot is a node whose operating system wants a reboot.
type Reboot struct {
	Node  string    `json:"node"`
	Since time.Time `json:"since"`
}

// Serving says whether the customers of a site are served, whatever else is wrong there. It may be Unknown.
type Serving string

// The known values of Serving.
const (
	Serves       Serving = "Yes"
	DoesNotServe Serving = "No"
)

// Upgrade is the progress of an upgrade.
type Upgrade struct {
	Version  string `json:"version"`
	Phase    string `json:"phase"`
	Upgraded int    `json:"upgraded"`
	Nodes    int    `json:"nodes"`
}

// Unknown is the verdict on a site of which nothing current is known.
const Unknown = "Unknown"

// State says whether the summary of a site is current, or else why not.
type State string

// The values of State.
const (
	Pending   State = "Pending"
	Connected State = "Connected"
	Silent    State = "Silent"
	NoQuorum  State = "NoQuorum"
	Duplicate State = "Duplicate"
)

// Cause explains a state other than Connected.
func (s State) Cause() string {
	return map[State]string{
		Pending:   "its token has not been used yet",
		Silent:    "no manager is connected to the relay",
		NoQuorum:  "no connected manager has a quorum",
		Duplicate: "two clusters use this name: one was restored from the other",
	}[s]
}

// StateOf returns the state of a site.
func StateOf(s relay.Site) State {
	switch {
	case s.State == relay.SitePending:
		return Pending
	case s.State != relay.SiteConnected:
		return Silent
	case slices.ContainsFunc(s.Links, func(l relay.LinkInfo) bool { return l.Twin }):
		return Duplicate
	case !slices.ContainsFunc(s.Links, func(l relay.LinkInfo) bool { return l.Quorum }):
		return NoQuorum
	}
	return Connected
}

// Status is a row in the list of sites. All its texts come from other machines.
type Status struct {
	Name  string `json:"name"`
	State State  `json:"state"`
	Facts
	LastContact time.Time `json:"lastContact,omitzero"`
	// Managers are those that are connected to the relay.
	Managers []string          `json:"managers,omitempty"`
	Labels   map[string]string `json:"labels,omitempty"`
	// ReturnedBoxes are the replaced machines that may have unsaved data.
	ReturnedBoxes []relay.ReturnedBox `json:"returnedBoxes,omitempty"`
	// RebootTurn is Go, Stopped or Lost, and otherwise absent.
	RebootTurn batches.Verdict `json:"rebootTurn,omitempty"`
}

// StatusOf takes the verdict only from a manager that is connected and has a quorum. Releases and commits are
// otherwise the last known ones.
func StatusOf(s relay.Site) Status {
	status := Status{Name: s.Name, State: StateOf(s), Facts: ParseSummary(s.Summary).Facts, LastContact: s.LastContact}
	status.Labels, status.RebootTurn = s.Labels.Values, s.RebootTurn
	status.ReturnedBoxes = s.ReturnedBoxes
	for _, l := range s.Links {
		status.Managers = append(status.Managers, l.Node)
	}
	if status.State != Connected {
		return status.Outdated(status.State.Cause())
	}
	for _, l := range s.Links {
		if facts := ParseSummary(l.Summary).Facts; l.Quorum && facts.Verdict != "" {
			status.Facts = facts
			status.Serving = cmp.Or(facts.Serving, Unknown)
			return status.withReturnedBoxes()
		}
	}
	return status.Outdated("it has not reported yet")
}

// Outdated returns the status without its verdict.
func (s Status) Outdated(cause string) Status {
	s.Verdict = Unknown
	s.Cause = cause
	s.Problems = 0
	s.Serving = Unknown
	s.Probation = false
	return s
}

// CompareUrgency puts the sites that do not serve first, then those that may not, then the others by their verdict.
func (s Status) CompareUrgency(other Status) int { return cmp.Compare(other.urgency(), s.urgency()) }

func (s Status) urgency() int {
	verdicts := []string{"Healthy", "Paused", "Progressing", "Degraded", "Failing", Unknown}
	switch {
	case s.State == Pending:
		return -1
	case s.Serving == DoesNotServe:
		return len(verdicts)
	}
	return slices.Index(verdicts, s.Verdict)
}

// LabelList returns the labels as KEY=VALUE, in order.
func (s Status) LabelList() (list []string) {
	for _, key := range meta.SortedKeys(s.Labels) {
		list = append(list, key+"="+s.Labels[key])
	}
	return list
}

// ParseSummary returns the zero value for a summary that it cannot read, so that one site cannot spoil the list.
func ParseSummary(data []byte) Summary {
	var s Summary
	if json.Unmarshal(data, &s) != nil {
		return Summary{}
	}
	return s
}

// Release describes the versions of the nodes, and an upgrade if there is one.
func (f Facts) Release() string {
	text := strings.Join(f.Releases, ", ")
	if u := f.Upgrade; u.Version != "" {
		text += fmt.Sprintf(" (%s: %s %d/%d)", u.Version, u.Phase, u.Upgraded, u.Nodes)
	}
	return text
}

// DescribeReboots names the nodes that wait for a reboot, and says for how long.
func (f Facts) DescribeReboots(now time.Time) string {
	var all []string
	for _, r := range f.Reboots {
		all = append(all, fmt.Sprintf("%s for %s", r.Node, v1.Age(r.Since, now)))
	}
	if f.MoreReboots > 0 {
		all = append(all, fmt.Sprintf("%d more", f.MoreReboots))
	}
	return strings.Join(all, ", ")
}

// DescribeVerdict returns the verdict, and a probation if there is one.
func (f Facts) DescribeVerdict() string {
	if f.Probation {
		return f.Verdict + " (on probation)"
	}
	return f.Verdict
}
