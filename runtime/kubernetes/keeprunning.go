package kubernetes

import (
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// keepSearches lets a workload that finds the services of all namespaces do so until it gets another image. It may rely
// on that, and a change of its template would replace its tasks, or run a job again.
func (k *keeper) keepSearches(all []meta.Object) {
	for _, o := range all {
		t := v1.TemplateOf(o)
		if t == nil || originOf(o).name == "" || !slices.Contains(t.DNS.Searches, v1.SearchOwnNamespace) {
			continue
		}
		searchesAll := func(stored meta.Object) bool {
			was := v1.TemplateOf(stored)
			return was != nil && was.Image == t.Image && !slices.Contains(was.DNS.Searches, v1.SearchOwnNamespace)
		}
		var keeps bool
		if o.Key().Kind == v1.JobKind.Name {
			keeps = slices.ContainsFunc(k.jobsFrom(originOf(o)), func(j *v1.Job) bool { return searchesAll(j) })
		} else if keeps = searchesAll(k.get(o.Key().Kind, o.Key().Name)); keeps {
			k.notes = append(k.notes, fmt.Sprintf("%s finds the services of other namespaces by their plain names until it gets "+
				"another image: warrenctl help upgrade", refName(o)))
		}
		if keeps {
			t.DNS.Searches = slices.DeleteFunc(t.DNS.Searches, func(s string) bool { return s == v1.SearchOwnNamespace })
		}
	}
}

// keepNetworksOfJobs leaves a job that has completed in its networks. Other ones would make it another job, although
// only a policy or another workload has changed.
func (k *keeper) keepNetworksOfJobs(all []meta.Object) {
	for _, o := range all {
		j, ok := o.(*v1.Job)
		if !ok || !isConverted(j) {
			continue
		}
		for _, stored := range k.jobsFrom(originOf(j)) {
			same := meta.CloneOf(j)
			same.Spec.Networks = stored.Spec.Networks
			if v1.JobResult(stored).Type == v1.ConditionComplete && runsTheSame(stored, same) && hasSameConfigs(stored, j) {
				j.Spec.Networks = stored.Spec.Networks
				break
			}
		}
	}
}
