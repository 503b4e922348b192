# Runs three voters in the namespace quorate, with TLS, logins and ACLs.
# README.md shows how to set the image and create the Secret that the pods mount.
# Do not apply this file to a quorum that has no secret. Keep its manifest, and give its container
# the variable QUORATE_INSECURE=true.
apiVersion: v1
kind: Namespace
metadata:
  name: quorate
---
apiVersion: v1
kind: Service
metadata:
  name: quorate
  namespace: quorate
spec:
  clusterIP: None
  # Voters become ready only after an election, so their DNS names must resolve before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quorate
  ports:
    - {name: client, port: 9092}
    - {name: controller, port: 9093}
    - {name: admin, port: 9644}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
  namespace: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  namespace: quorate
spec:
  serviceName: quorate
  replicas: 3
  # Start all pods at once, because the first voter cannot become ready without the others.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update could stop a second voter while one is already down.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate
        quorate/voter-of: quorate
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: quorate
      containers:
        - name: quorate
          image: quorate:local
          args:
            - start
            - --id=$(POD_INDEX)
            - --dir=/var/lib/quorate
            - --voters=0@quorate-0.quorate.quorate.svc:9093,1@quorate-1.quorate.quorate.svc:9093,2@quorate-2.quorate.quorate.svc:9093
            - --listen=:9092
            - --listen-peers=:9093
            - --set=admin.listener=:9644
            - --set=quorum.name=quorate.quorate
            - --secret=/etc/quorate/secret
          env:
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            # The commands of `kubectl exec` log in with this variable.
            - {name: QUORATE_SECRET_FILE, value: /etc/quorate/secret}
            # Clients connect to the Service first, so the certificates must name it too.
            - name: QUORATE_HOST_NAMES
              value: quorate,quorate.quorate,quorate.quorate.svc,quorate.quorate.svc.cluster.local
          ports:
            - {name: client, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: admin, containerPort: 9644}
          # The admin listener serves plain HTTP, so the probes need no certificate or login.
          startupProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: secrets, mountPath: /etc/quorate, readOnly: true}
      volumes:
        - name: secrets
          secret:
            secretName: quorate-secret
            # This is 0440 in octal. The file belongs to root, and the node reads it through fsGroup.
            defaultMode: 288
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
