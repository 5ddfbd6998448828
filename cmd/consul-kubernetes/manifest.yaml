# consul-kubernetes with the rights that it needs; see docs/guides/kubernetes.md.
apiVersion: v1
kind: Namespace
metadata:
  name: consul-kubernetes
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: consul-kubernetes, namespace: consul-kubernetes}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: consul-kubernetes}
rules:
  # Nodes give the addresses of NodePort services, and the regions.
  - {apiGroups: [""], resources: [services, nodes], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  # The UID of this namespace tells one cluster from another.
  - {apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: consul-kubernetes}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: consul-kubernetes}
subjects:
  - {kind: ServiceAccount, name: consul-kubernetes, namespace: consul-kubernetes}
---
# The manifest creates the Lease, because the right to create one cannot be limited to a name.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: consul-kubernetes, namespace: consul-kubernetes}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: consul-kubernetes, namespace: consul-kubernetes}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [consul-kubernetes], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: consul-kubernetes, namespace: consul-kubernetes}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: consul-kubernetes}
subjects:
  - {kind: ServiceAccount, name: consul-kubernetes, namespace: consul-kubernetes}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: consul-kubernetes, namespace: consul-kubernetes}
spec:
  replicas: 2
  selector:
    matchLabels: {app: consul-kubernetes}
  template:
    metadata:
      labels: {app: consul-kubernetes}
    spec:
      serviceAccountName: consul-kubernetes
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: consul-kubernetes}
      containers:
        - name: consul-kubernetes
          image: registry.example/consul-kubernetes # replace it with the image that you have built
          args: ["-consul-node-name=$(NODE)", "-http-addr=$(ADDRESS)", "-token-file=/consul/token", "-listen=:8080"]
          env:
            - {name: NODE, valueFrom: {secretKeyRef: {name: consul, key: node}}}
            - {name: ADDRESS, valueFrom: {secretKeyRef: {name: consul, key: address}}}
          volumeMounts:
            - {name: consul, mountPath: /consul, readOnly: true}
          ports:
            - {name: metrics, containerPort: 8080}
          # There is no liveness probe: a restart cures no outage of the API server or of the agent.
          readinessProbe:
            httpGet: {path: /health, port: metrics}
          resources:
            requests: {cpu: 50m, memory: 150Mi}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
      volumes:
        - name: consul
          secret: {secretName: consul}
