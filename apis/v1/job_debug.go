package v1

import "warren.io/warren/apis/meta"

// DebugTarget is what a job of warrenctl debug looks into.
type DebugTarget struct {
	// Node is where the job runs, even if that node is cordoned or drained.
	Node string `json:"node"`
	// Task is the task on that node whose processes and network the job shares. Without it the job has the node's files
	// at /host, must be privileged, and is for admins only.
	Task string `json:"task,omitempty"`
}

func (s *JobSpec) checkDebug(p *meta.Problems, at string) {
	if s.Debug == nil {
		return
	}
	if s.Debug.Node == "" {
		p.Add(at+".debug.node", "is required")
	}
	if s.Debug.Task == "" && !s.Privileged {
		p.Add(at+".privileged", "must be true to debug a node")
	}
	if len(s.Networks) > 0 || s.Internal || len(s.Sysctls) > 0 {
		p.Add(at+".debug", "uses the network of its target as it is; leave out networks, internal and sysctls")
	}
	if s.Egress != nil {
		p.Add(at+".egress", "has no effect with debug, which has the rules of its target; leave it out")
	}
}

// checkDebugMetadata keeps repositories and bundles, which have no role, from doing what takes one.
func (s *JobSpec) checkDebugMetadata(p *meta.Problems, m *meta.Metadata) {
	if s.Debug != nil && m.Labels[SetLabel] != "" {
		p.Add("spec.debug", "is not supported in a manifest set; use warrenctl debug")
	}
}
