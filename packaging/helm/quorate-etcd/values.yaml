# An image from docs/deploy/Dockerfile.etcd.
image: quorate-etcd:local

# The value of --initial-cluster-state. Set it to `existing` when you add members.
clusterState: new

# The number of pods, 3 or 5. To change it, follow "Grow and shrink" in docs/deploy/helm.md.
replicas: 3

# The name of a Secret with the certificates. If it is set, all connections need TLS.
secretName: ""

# The name of seccomp.json in the kubelet's seccomp directory, which allows io_uring. Without it,
# the pods use the default profile of the container runtime.
seccompProfile: ""

# Whether each pod needs a host of its own. Turn this off only for a trial.
antiAffinity: true
nodeSelector: {}
tolerations: []

storage:
  size: 10Gi
  # The default class of the cluster is used if this is empty.
  className: ""

# A member keeps all keys in memory, so raise the request as the store grows. At the default quota,
# a member can need 5Gi. See "Space and memory" in docs/etcd.md.
# Set no CPU limit, because throttling delays commits.
resources:
  requests: {cpu: 500m, memory: 1Gi}

# More arguments for the server.
extraArgs: []

# The Jobs that check an upgrade and then restart the pods. Without them, delete the pods by hand.
rollout:
  enabled: true
  # Any image with sh, sed, grep and curl.
  image: curlimages/curl:8.11.1
  # The pause after a pod is ready. It must exceed the time for which clients cache a pod's address.
  settleSeconds: 35

# A CronJob that keeps a continuous backup on a volume of its own. See docs/archive.md.
archive:
  enabled: false
  # An image from docs/deploy/Dockerfile, which has the command `quorate`.
  image: quorate:local
  schedule: "* * * * *"
  # The period whose moments can be restored.
  keep: 7d
  size: 20Gi
  className: ""
  # A claim to use instead of a new one.
  existingClaim: ""
  # For a secured release, a Secret with archive.properties and the files that it names.
  secretName: ""
  # The age of the last success that raises an alert, with monitoring.podMonitor.
  alertAfterSeconds: 900

# Objects for the Prometheus operator.
monitoring:
  # A PodMonitor, and an alert for a release without any pod.
  podMonitor: false
  # The alerting rules. They cover all quorums of a Prometheus, so enable them in one release only.
  rules: false
