package rpc

import (
	"encoding/json"
	"net/netip"
	"time"

	"warren.io/warren/runtime/host"
)

// ToInfo converts facts about a node to a message.
func ToInfo(i Info) *InfoResponse {
	out := &InfoResponse{Version: utf8(i.Version), Node: utf8(i.Node), ClusterId: utf8(i.ClusterID), Revision: i.Revision, Leader: i.Leader}
	for _, c := range i.Ready {
		out.Ready = append(out.Ready, &ReadyCheck{Name: utf8(c.Name), Ok: c.OK, Message: utf8(c.Message)})
	}
	return out
}

// Info is the inverse of ToInfo.
func (r *InfoResponse) Info() Info {
	i := Info{Version: r.GetVersion(), Node: r.GetNode(), ClusterID: r.GetClusterId(), Revision: r.GetRevision(), Leader: r.GetLeader()}
	for _, c := range r.GetReady() {
		i.Ready = append(i.Ready, Check{Name: c.GetName(), OK: c.GetOk(), Message: c.GetMessage()})
	}
	return i
}

// ToImages converts images to messages.
func ToImages(list []host.Image) []*Image {
	out := make([]*Image, len(list))
	for i, m := range list {
		out[i] = &Image{Name: utf8(m.Name), Digest: utf8(m.Digest), Size: m.Size, CreatedNanos: nanos(m.Created),
			Pinned: m.Pinned, Status: utf8(m.Status), Source: utf8(m.Source)}
		for _, p := range m.Platforms {
			out[i].Platforms = append(out[i].Platforms, utf8(p))
		}
	}
	return out
}

// FromImages is the inverse of ToImages.
func FromImages(list []*Image) []host.Image {
	out := make([]host.Image, len(list))
	for i, m := range list {
		out[i] = host.Image{Name: m.GetName(), Digest: m.GetDigest(), Size: m.GetSize(), Platforms: m.GetPlatforms(), Created: timeOf(m.GetCreatedNanos()),
			Pinned: m.GetPinned(), Status: m.GetStatus(), Source: m.GetSource()}
	}
	return out
}

// ToLogOptions returns a request for logs.
func ToLogOptions(task string, o host.LogOptions) *LogsRequest {
	return &LogsRequest{Task: utf8(task), Follow: o.Follow, Tail: int64(o.Tail), SinceNanos: nanos(o.Since), Previous: o.Previous}
}

// Options is the inverse of ToLogOptions.
func (r *LogsRequest) Options() host.LogOptions {
	return host.LogOptions{Follow: r.GetFollow(), Tail: int(r.GetTail()), Since: timeOf(r.GetSinceNanos()), Previous: r.GetPrevious()}
}

// ToLogLine converts a line to a message.
func ToLogLine(l host.LogLine) *LogLine {
	return &LogLine{Nanos: nanos(l.Time), Stream: utf8(l.Stream), Text: []byte(l.Text)}
}

// Line is the inverse of ToLogLine.
func (l *LogLine) Line() host.LogLine {
	return host.LogLine{Time: timeOf(l.GetNanos()), Stream: l.GetStream(), Text: string(l.GetText())}
}

// nanos returns t as Unix time, 0 for the zero time.
func nanos(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func timeOf(nanos int64) time.Time {
	if nanos == 0 {
		return time.Time{}
	}
	return time.Unix(0, nanos).UTC()
}

// ToUsage converts usage to a message.
func ToUsage(u host.Usage) *UsageResponse {
	out := &UsageResponse{Node: utf8(u.Node), Nanos: nanos(u.Time), Total: toCounters(u.Total), Cores: int64(u.Cores), DiskSize: u.DiskSize, DiskUsed: u.DiskUsed}
	for _, p := range u.Peers {
		out.Peers = append(out.Peers, toPeer(p))
	}
	for _, t := range u.Tasks {
		out.Tasks = append(out.Tasks, &TaskUsage{Name: utf8(t.Name), Service: utf8(t.Service), Attempt: int64(t.Attempt), Counters: toCounters(t.Counters)})
	}
	return out
}

// Usage is the inverse of ToUsage.
func (r *UsageResponse) Usage() host.Usage {
	u := host.Usage{Node: r.GetNode(), Time: timeOf(r.GetNanos()), Total: r.GetTotal().counters(), Cores: int(r.GetCores()), DiskSize: r.GetDiskSize(), DiskUsed: r.GetDiskUsed()}
	for _, p := range r.GetPeers() {
		u.Peers = append(u.Peers, p.host())
	}
	for _, t := range r.GetTasks() {
		u.Tasks = append(u.Tasks, host.TaskUsage{Name: t.GetName(), Service: t.GetService(), Attempt: int(t.GetAttempt()), Counters: t.GetCounters().counters()})
	}
	return u
}

func toPeer(p host.PeerState) *Peer {
	out := &Peer{Name: utf8(p.Name), Relayed: p.Relayed, Silent: p.Silent, Handshake: nanos(p.Handshake), Received: p.Received, Sent: p.Sent, Rtt: int64(p.RTT), Mtu: int64(p.MTU)}
	if p.Endpoint.IsValid() {
		out.Endpoint = p.Endpoint.String()
	}
	return out
}

func (p *Peer) host() host.PeerState {
	at, _ := netip.ParseAddrPort(p.GetEndpoint())
	return host.PeerState{Name: p.GetName(), Endpoint: at, Relayed: p.GetRelayed(), Silent: p.GetSilent(), Handshake: timeOf(p.GetHandshake()),
		Received: p.GetReceived(), Sent: p.GetSent(), RTT: time.Duration(p.GetRtt()), MTU: int(p.GetMtu())}
}

func toCounters(c host.Counters) *Counters {
	return &Counters{CpuNanos: int64(c.CPU), Memory: c.Memory, MemoryLimit: c.MemoryLimit, Received: c.Received, Sent: c.Sent, Read: c.Read, Written: c.Wrote, Pids: c.Pids}
}

func (c *Counters) counters() host.Counters {
	return host.Counters{CPU: time.Duration(c.GetCpuNanos()), Memory: c.GetMemory(), MemoryLimit: c.GetMemoryLimit(), Received: c.GetReceived(),
		Sent: c.GetSent(), Read: c.GetRead(), Wrote: c.GetWritten(), Pids: c.GetPids()}
}

// ToSize converts the size of a terminal to a message.
func ToSize(s host.TerminalSize) *TerminalSize {
	return &TerminalSize{Width: s.Width, Height: s.Height}
}

// Host is the inverse of ToSize.
func (s *TerminalSize) Host() host.TerminalSize {
	return host.TerminalSize{Width: s.GetWidth(), Height: s.GetHeight()}
}

// ToSnapshot converts a snapshot to a message.
func ToSnapshot(s host.Snapshot) *VolumeSnapshot {
	return &VolumeSnapshot{Name: utf8(s.Name), MadeNanos: nanos(s.Made), Size: s.Size, Scheduled: s.Scheduled, StillNanos: int64(s.Still),
		Set: s.Set, With: s.With}
}

// Host is the inverse of ToSnapshot.
func (s *VolumeSnapshot) Host() host.Snapshot {
	return host.Snapshot{Name: s.GetName(), Made: timeOf(s.GetMadeNanos()), Size: s.GetSize(), Scheduled: s.GetScheduled(), Still: time.Duration(s.GetStillNanos()),
		Set: s.GetSet(), With: s.GetWith()}
}

// ToPulls converts pulls to a message.
func ToPulls(list []host.Pull) *WatchPullsResponse {
	out := &WatchPullsResponse{}
	for _, p := range list {
		out.Pulls = append(out.Pulls, ToPull(p))
	}
	return out
}

// ToPull returns how far a pull is.
func ToPull(p host.Pull) *Pull {
	m := &Pull{Name: utf8(p.Name), Phase: string(p.Phase), Done: p.Done, Total: p.Total, Rate: p.Rate, StartedNanos: nanos(p.Started),
		Downloaded: p.Downloaded, Saved: p.Saved}
	for _, r := range p.Refs {
		m.Refs = append(m.Refs, utf8(r))
	}
	return m
}

// Host is the inverse of ToPull.
func (m *Pull) Host() host.Pull {
	return host.Pull{Name: m.GetName(), Refs: m.GetRefs(), Phase: host.PullPhase(m.GetPhase()), Done: m.GetDone(), Total: m.GetTotal(),
		Rate: m.GetRate(), Started: timeOf(m.GetStartedNanos()), Downloaded: m.GetDownloaded(), Saved: m.GetSaved()}
}

// ToPullRequest returns a request for an image.
func ToPullRequest(r host.PullRequest) *PullImageRequest {
	return &PullImageRequest{Image: utf8(r.Image), Digest: utf8(r.Digest), Registry: r.Registry,
		Source: &ImageSource{Image: utf8(r.Source.Image), Permit: r.Source.Permit, Peers: ToImagePeers(r.Source.Peers)}}
}

// Host is the inverse of ToPullRequest.
func (r *PullImageRequest) Host() host.PullRequest {
	s := r.GetSource()
	return host.PullRequest{Image: r.GetImage(), Digest: r.GetDigest(), Registry: r.GetRegistry(),
		Source: host.ImageSource{Image: s.GetImage(), Permit: s.GetPermit(), Peers: fromImagePeers(s.GetPeers())}}
}

// Source returns where to get the image that was located.
func (r *LocateImageResponse) Source(image string) host.ImageSource {
	return host.ImageSource{Image: image, Permit: r.GetPermit(), Peers: fromImagePeers(r.GetPeers())}
}

// ToImagePeers converts routes to nodes.
func ToImagePeers(all []host.ImagePeer) (out []*ImagePeer) {
	for _, p := range all {
		out = append(out, &ImagePeer{
			Node: p.Node, Address: p.Address, Rank: ImagePeer_Rank(p.Rank), Remote: p.Remote, Compress: p.Compress,
		})
	}
	return out
}

func fromImagePeers(all []*ImagePeer) (out []host.ImagePeer) {
	for _, p := range all {
		out = append(out, host.ImagePeer{
			Node: p.GetNode(), Address: p.GetAddress(), Rank: host.PeerRank(p.GetRank()),
			Remote: p.GetRemote(), Compress: p.GetCompress(),
		})
	}
	return out
}

// Host is the inverse of ToPulls.
func (r *WatchPullsResponse) Host() []host.Pull {
	out := []host.Pull{}
	for _, m := range r.GetPulls() {
		out = append(out, m.Host())
	}
	return out
}

// AppliedBundle is the result of applying a bundle.
type AppliedBundle struct {
	Name   string
	Number int64
	Signer string
	// Steps are the results for each object, like "service/web created".
	Steps []string
	// Notes are problems that did not keep the bundle from being applied.
	Notes []string
	// Receipt is for the author of the next bundle.
	Receipt []byte
	// Again is set if the cluster had this very bundle already, and nothing was done.
	Again bool
}

// ToAppliedBundle converts a result to a message.
func ToAppliedBundle(a AppliedBundle) *ApplyBundleResponse {
	out := &ApplyBundleResponse{Name: utf8(a.Name), Number: a.Number, Signer: utf8(a.Signer), Receipt: a.Receipt, Again: a.Again}
	for _, s := range a.Steps {
		out.Steps = append(out.Steps, utf8(s))
	}
	for _, s := range a.Notes {
		out.Notes = append(out.Notes, utf8(s))
	}
	return out
}

// Result is the inverse of ToAppliedBundle.
func (x *ApplyBundleResponse) Result() AppliedBundle {
	return AppliedBundle{Name: x.GetName(), Number: x.GetNumber(), Signer: x.GetSigner(), Steps: x.GetSteps(), Notes: x.GetNotes(),
		Receipt: x.GetReceipt(), Again: x.GetAgain()}
}

// AuditQuery selects changes: of one object (Service/web) or all, and of these the last Tail or, if that is negative, all.
type AuditQuery struct {
	Key    string
	Tail   int
	Follow bool
}

// Change is a change that somebody made to an object. Revision is 0 if it is not known whether it was committed.
type Change struct {
	Time     time.Time `json:"time"`
	Author   string    `json:"author"`
	Revision int64     `json:"revision"`
	Verb     string    `json:"verb"`
	Key      string    `json:"key"`
	Fields   []string  `json:"fields,omitempty"`
}

// ToChange converts a change to a message.
func ToChange(c Change) *AuditResponse {
	data, err := json.Marshal(c)
	if err != nil {
		data = nil // plain data always encodes
	}
	return &AuditResponse{Json: data}
}

// Change is the inverse of ToChange. It returns an empty change for a message that it cannot decode.
func (r *AuditResponse) Change() (c Change) {
	if json.Unmarshal(r.GetJson(), &c) != nil {
		return Change{}
	}
	return c
}

// Report is a part of what a node reports about its process.
type Report struct {
	Name string // of a file
	Data []byte
	Err  string // why all or the rest of it is missing
}

// ToReports splits a report into messages.
func ToReports(r Report) []*ReportsResponse {
	var out []*ReportsResponse
	for len(r.Data) > ChunkSize {
		out = append(out, &ReportsResponse{Name: utf8(r.Name), Data: r.Data[:ChunkSize]})
		r.Data = r.Data[ChunkSize:]
	}
	return append(out, &ReportsResponse{Name: utf8(r.Name), Data: r.Data, Error: utf8(r.Err)})
}

// Report is the inverse of ToReports, message by message.
func (r *ReportsResponse) Report() Report {
	return Report{Name: r.GetName(), Data: r.GetData(), Err: r.GetError()}
}
