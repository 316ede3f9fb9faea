package v1

// AnnotationKubernetes marks an object from a Kubernetes manifest with what it was there, as in staging/Deployment/web. Its name cannot
// tell that: web of staging is called staging-web. If a workload is named after a Service that selects it, that name follows.
const AnnotationKubernetes = "kubernetes.warren.io/origin"

// AnnotationOrderedReady on a Service gives an empty slot its task only when the tasks of all lower slots are ready.
const AnnotationOrderedReady = "kubernetes.warren.io/ordered-ready"

// SearchOwnNamespace among the search domains of a task keeps a name without a namespace from leading into another one.
// It is in the domain of the cluster, so a node that does not know it asks no outside server for it.
const SearchOwnNamespace = "svc.warren"
