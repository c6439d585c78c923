# What a small shop keeps in its cluster: one object of each kind that people repair.
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {team: "7"}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: app, namespace: shop, annotations: {note: "ünï \"quoted\" <b>&amp; \t tab"}}
data:
  app.conf: |
    server = 10.0.0.99
    port = 8080

    [section]
    yes = no
  "no": "yes"
  octal: "0123"
  crlf: "a\r\nb\r\n"
binaryData: {x.bin: AAECAwQFBgcICf8=}
---
apiVersion: v1
kind: Secret
metadata: {name: db-password, namespace: shop}
type: Opaque
data: {password: aHVudGVyMg==, empty: ""}
---
apiVersion: v1
kind: Secret
metadata: {name: leaked, namespace: shop}
stringData: {token: "123"}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: web, namespace: shop}
imagePullSecrets: [{name: db-password}]
---
apiVersion: v1
kind: Node
metadata: {name: node-1, labels: {kubernetes.io/hostname: node-1}}
spec: {podCIDR: 10.1.0.0/24, taints: [{key: k, value: v, effect: NoSchedule}]}
---
apiVersion: v1
kind: Pod
metadata: {name: stuck, namespace: shop, finalizers: [example.com/gone]}
spec:
  nodeName: node-1
  serviceAccountName: web
  securityContext: {runAsUser: 1000, fsGroup: 0, sysctls: [{name: a.b, value: c}]}
  tolerations: [{operator: Exists, effect: NoExecute, tolerationSeconds: 0}]
  initContainers: [{name: i, image: busybox, command: [sh, -c, "echo hi"]}]
  containers:
  - name: c
    image: nginx:1.2
    ports: [{containerPort: 80, protocol: TCP, name: http}]
    env:
    - {name: A, value: "1"}
    - {name: B, valueFrom: {secretKeyRef: {name: db-password, key: password, optional: true}}}
    - {name: D, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1m}}}
    envFrom: [{configMapRef: {name: app}}]
    resources: {limits: {cpu: "1.5", memory: 100Mi}, requests: {cpu: 100m, memory: "12897484"}}
    livenessProbe: {httpGet: {path: /, port: http}, periodSeconds: 3}
    readinessProbe: {tcpSocket: {port: 80}}
    lifecycle: {preStop: {exec: {command: [sleep, "1"]}}}
    volumeMounts: [{name: v, mountPath: /v, readOnly: true}, {name: t, mountPath: /t}]
    securityContext: {privileged: false, capabilities: {add: [NET_ADMIN], drop: [ALL]}}
  volumes:
  - {name: v, configMap: {name: app, items: [{key: app.conf, path: a, mode: 0}]}}
  - {name: t, emptyDir: {medium: Memory, sizeLimit: 1Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: 0
  selector: {matchLabels: {app: web}}
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: c, image: x}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec: {containers: [{name: c, image: x}]}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent, namespace: shop}
spec:
  selector: {matchLabels: {app: agent}}
  template:
    metadata: {labels: {app: agent}}
    spec: {containers: [{name: c, image: x}]}
---
apiVersion: apps/v1
kind: ControllerRevision
metadata: {name: db-1, namespace: shop}
revision: 7
data: {spec: {template: {"$patch": replace, x: 1.0, html: "<a&b>"}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: migrate, namespace: shop}
spec:
  backoffLimit: 0
  template: {spec: {restartPolicy: Never, containers: [{name: c, image: x}]}}
---
apiVersion: batch/v1beta1
kind: CronJob
metadata: {name: report, namespace: shop}
spec:
  schedule: "*/5 * * * *"
  jobTemplate:
    spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: x}]}}}
---
apiVersion: autoscaling/v1
kind: HorizontalPodAutoscaler
metadata: {name: web, namespace: shop}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}, maxReplicas: 3}
---
apiVersion: policy/v1beta1
kind: PodDisruptionBudget
metadata: {name: web, namespace: shop}
spec: {minAvailable: 50%, selector: {matchLabels: {app: web}}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web, namespace: shop}
spec:
  podSelector: {}
  ingress: [{}]
  egress:
  - ports: [{port: 53, protocol: UDP}, {port: dns, protocol: TCP}]
    to: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.0.0/16]}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, namespace: shop}
spec:
  rules:
  - host: shop.example
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec:
  type: NodePort
  selector: {app: web}
  sessionAffinity: ClientIP
  ports: [{name: a, port: 80, targetPort: http, nodePort: 30080}, {name: b, port: 81}]
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: shop}
spec: {clusterIP: None, selector: {app: db}, ports: [{port: 5432}]}
---
apiVersion: v1
kind: Endpoints
metadata: {name: outside, namespace: shop}
subsets: [{addresses: [{ip: 1.2.3.4, nodeName: node-1}], ports: [{port: 80}]}]
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: pv-1, finalizers: [example.com/protected]}
spec:
  capacity: {storage: 5Gi}
  accessModes: [ReadWriteOnce]
  nfs: {server: 10.0.0.1, path: /x}
  mountOptions: [hard]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: shop}
spec: {accessModes: [ReadWriteOnce], storageClassName: "", resources: {requests: {storage: "0.5Gi"}}}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: slow}
provisioner: x
allowVolumeExpansion: true
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: shop, namespace: shop}
spec: {hard: {cpu: "10k", memory: 1e12, pods: "1k"}}
---
apiVersion: v1
kind: LimitRange
metadata: {name: shop, namespace: shop}
spec: {limits: [{type: Container, default: {cpu: 500m}, max: {cpu: "2"}}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: reader}
rules: [{apiGroups: [""], resources: [pods], verbs: ["*"]}, {nonResourceURLs: [/x], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: web, namespace: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: reader}
subjects: [{kind: ServiceAccount, name: web, namespace: shop}]
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: low}
value: -5
preemptionPolicy: Never
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget, singular: widget}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
