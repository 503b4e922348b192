# docs/deploy/helm.md has the procedures that use these values. An unknown value is refused.

# An image from docs/deploy/Dockerfile, as one text such as registry.example/quorate:1.
image: quorate:local
# Always, IfNotPresent or Never. Kubernetes chooses if this is empty.
imagePullPolicy: ""
# For example: [{name: registry-login}]
imagePullSecrets: []

# The name of the Service and the StatefulSet, instead of that of the release. Set it if this chart is
# a dependency of another. It cannot change later, because the pods would get new, empty volumes.
fullnameOverride: ""

# The number of pods, 3 or 5. To change it, follow "Grow and shrink" in docs/deploy/helm.md.
replicas: 3

# Runs the voters without a secret, so that any pod can copy the data and change the voters. An
# upgrade of a release that has neither a secret nor certificates needs this value or a migration.
insecure: false

# The quorum's secret, which gives all connections TLS, logins and ACLs.
secret:
  # A Secret whose key `secret` holds a file from `quorate secret new`. If this is empty, a Job
  # creates the Secret NAME-secret once. It stays when you uninstall the release.
  existingName: ""
  # The step of "Close an open release" in docs/deploy/helm.md: start or finish.
  migration: ""

# Serves keys, locks and the log over HTTP on port 9142 of the Service. See docs/http.md.
http: false

# More names for the certificates and the admin page, besides those of the pods and the Service.
hostNames: []

# For your own CA instead of the secret: the name of a Secret with the certificates and the users.
secretName: ""
# The name of a Secret from cert-manager, which replaces the certificates in secretName.
certificateSecretName: ""

storage:
  # To change the size or the class later, follow "Enlarge the volumes" in docs/deploy/helm.md.
  size: 10Gi
  # The default class of the cluster is used if this is empty.
  className: ""

# The memory covers the buffers of a busy node. Add 88 bytes for each live key.
# A key with a TTL needs another 192 bytes plus its length.
# Set no CPU limit, because throttling delays commits.
resources:
  requests: {cpu: 500m, memory: 1Gi}

# More arguments for the server. Kubernetes replaces $(POD_INDEX) in them with the number of the pod.
extraArgs: []

# The name of seccomp.json in the kubelet's seccomp directory, which allows io_uring. Without it,
# the voters use the default profile of the container runtime.
seccompProfile: ""

# Whether each voter needs a host of its own. Turn this off only for a trial.
antiAffinity: true
# More rules for the voters. The pods of the Jobs get only the nodeAffinity.
affinity: {}
# Spreads the voters. The chart adds the labelSelector. For example:
#   - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}
topologySpreadConstraints: []

# These values apply to every pod, including those of the Jobs.
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# Fields that replace those of the default context, which runs the pods as user and group 65532.
podSecurityContext: {}
# Leaves the user and the groups out of the context, so that OpenShift assigns them.
openshift: false

# These values apply to the voters and to the archive's Job, for example for the CA of a bucket.
extraVolumes: []
extraVolumeMounts: []
# An existing ServiceAccount, for example one that your cloud allows to use the bucket.
serviceAccountName: ""

# How the Service, the disruption budget, the PodMonitor and the placement rules find the voters:
#   exact  by a label of their own, which the pods of the chart of 0.7.0 lack
#   name   by app.kubernetes.io/name alone, which the pods of another chart can have too
#   auto   exact, unless the release already has a Service that selects by name
selectors: auto

# The Jobs that check an upgrade and then restart the pods. Without them, delete the pods by hand.
rollout:
  enabled: true
  # Any image with sh, sed, grep, base64 and curl. All hook Jobs use it, and the resources below.
  image: curlimages/curl:8.11.1
  # The pause after a pod is ready. It must exceed the time for which clients cache a pod's address.
  settleSeconds: 35
  # If this is empty, the Jobs request 10m of CPU and 32Mi of memory.
  resources: {}

# A CronJob that keeps a continuous backup in a bucket or on a volume. See docs/archive.md.
archive:
  enabled: false
  # The default is the image of the servers.
  image: ""
  schedule: "* * * * *"
  # The period whose moments can be restored.
  keep: 7d
  # The place of the archive, as s3://BUCKET/PREFIX. Each release needs a prefix of its own.
  bucket: ""
  # A Secret with the variables for the bucket, such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,
  # AWS_REGION and AWS_ENDPOINT_URL.
  bucketSecretName: ""
  # Without a bucket, the archive gets a claim of this size and class.
  size: 20Gi
  className: ""
  # A claim to use instead of a new one.
  existingClaim: ""
  # A Secret with archive.properties and the files that it names. A release with its own CA needs
  # one. With the quorum's secret, a Job creates a login if this is empty.
  secretName: ""
  # More arguments for `quorate archive update`.
  extraArgs: []
  # If this is empty, the Job requests 50m of CPU and 64Mi of memory.
  resources: {}
  # The age of the last success that raises an alert, with monitoring.podMonitor.
  alertAfterSeconds: 900

# Starts a release whose volumes are all empty from one moment of an archive. These values have no
# effect while any voter has data. See "Restore" in docs/deploy/helm.md.
restore:
  # A past time with its zone, such as "2027-01-31T14:05:00Z". The current time gives the newest state.
  time: ""
  # Instead of a time, the offset of the first record to leave out.
  beforeOffset: 0
  # The archive, if it is not archive.bucket: another bucket, or a directory from extraVolumeMounts.
  from: ""
  # More arguments that an error of the restore asks for, such as --replace-cluster=ID.
  extraArgs: []

# Objects for the Prometheus operator.
monitoring:
  # A PodMonitor, and an alert for a release without any pod.
  podMonitor: false
  # The alerting rules. They cover all quorums of a Prometheus, so enable them in one release only.
  rules: false
  # The labels by which Prometheus selects these objects. kube-prometheus-stack ignores them unless
  # they have the name of its own release, as in {release: kube-prometheus-stack}.
  labels: {}
