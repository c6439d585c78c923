# One object of each kind that objects.yaml has not, in the newest versions. Servers get those that they know.
# The webhooks are for a kind that does not exist, so no server ever calls them.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: d.example.com}
spec:
  attachRequired: false
  fsGroupPolicy: File
  nodeAllocatableUpdatePeriodSeconds: 60
  podInfoOnMount: true
  requiresRepublish: false
  seLinuxMount: false
  storageCapacity: false
  tokenRequests:
  - {audience: a, expirationSeconds: 3600}
  volumeLifecycleModes: [Persistent]
---
apiVersion: storage.k8s.io/v1
kind: CSIStorageCapacity
capacity: 1536Mi
metadata: {name: csc, namespace: shop}
nodeTopology:
  matchLabels: {a: b}
storageClassName: slow
---
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: csr1}
spec:
  request: |
    LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlJQ2FqQ0NBVklDQVFBd0pURVhNQlVHQTFVRUNnd0
    9jM2x6ZEdWdE9tMWhjM1JsY25NeENqQUlCZ05WQkFNTQpBWGd3Z2dFaU1BMEdDU3FHU0liM0RRRUJBUVVBQTRJQkR3
    QXdnZ0VLQW9JQkFRQ3NSUElURHVrckZhclhTbmttCkk2dENwelBCVG5OckpnalBicnArMExQQngvNDlSbXBrblI3RW
    9tbHJHbm9pcHdOS2NTeVBuSTE1dDBadjNWK1cKYUFrcTJZdVc4VWVSTHUxYUdUUFJhb0RlMjNpTnZOajd6Wm9rc2h0
    TlhyZkpsQS9YbzJnTWQ0NnFDSjFZQ3I2Ngo0VnlwZWx0R0cyLzRWdjg5NVhnODR6aUpWdDNSYmVHRUhhU082SkVzc1
    Robm5ZRy9qVnlSaCt0anR1L1FNOXMzCkdHWDYyL3M0WjB1OWtNUk5aYUE5NVBxS3d3MXJIblBwdmdvSlM3N1hIN0k5
    M0tzTjhXeXptSURET3JjOVZGaEkKaExpTXowRmFqOUQrOSt6dFdobU9GUGl4WEQya05pSGdlN09tZ2pvQktZSm1uY3
    Y5SlRwUGVjaDNtdm9VMG80cwpDTVpIQWdNQkFBR2dBREFOQmdrcWhraUc5dzBCQVFzRkFBT0NBUUVBb01mTi9MYTho
    bnY4ZzFFeHEyYnVNNHUxCk90dUE2Z1c1Z0FPZlViaUZONXV6MkZxQ1NiVGNxTDRNNjhVR2pLaGRtbmV3VFhTWGJhU0
    ptQjVUemNkeEc5TGUKc1lkbmtJZmlQMmtKNUd5RHBDZVhSRVVvZ2swTHVud2NUNEJYcFB5eG16L1JuVlA3Yy9qdWhv
    b2dqRFI0RGIzWQo2UmdBTVNNQTRLaUc3RUNGVGtNam4wNFo4Z0h1Z2cvL3o0Z0VlSEhBcmVSN09iWjdLMWtNaVhyQW
    tDaVF4VlFRCjZQM1JyTjh2UnU0UHkwNHdBZ1NDN0g4V2lXYXI5SGFuNjBvajJwTy81Mkc5QXFmczZUMnVYSGJ0TlZP
    V3BMdFUKaWhYeUFMT2tkSG1DT1ZlZTFTWVFELzUwRklITVV2bVFGOE1TeDQrL0oxTTlhckNvaVE5bS8yand5YVJQdk
    E9PQotLS0tLUVORCBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0K
  signerName: example.com/s
  usages: [client auth]
---
apiVersion: certificates.k8s.io/v1beta1
kind: ClusterTrustBundle
metadata: {name: ctb}
spec:
  trustBundle: |
    -----BEGIN CERTIFICATE-----
    MIIDGjCCAgKgAwIBAgIUbU5cnfYRzJIKp93evPAmCWuFVw4wDQYJKoZIhvcNAQEL
    BQAwFDESMBAGA1UEAwwJMTI3LjAuMC4xMB4XDTI2MTIyMzAyMTgxMloXDTI3MTAx
    OTAyMTgxMlowFDESMBAGA1UEAwwJMTI3LjAuMC4xMIIBIjANBgkqhkiG9w0BAQEF
    AAOCAQ8AMIIBCgKCAQEAob5QsHR1fXMlRGHWt2bnq76eRM7yQFJO9vMmuRAMpibz
    KwyVaf1F9KD/YnEDVolDaDOt49YwsH836caj+LMQgb12ir/iGswbrHMFD/VGS4O2
    CnfxSnBDUEGUYlToMMX/c5xZXD8dctOrl3zy7HyPOFLAf+bjXv6tAMLdiL0cwm0n
    mjedpHqVoZfzP5U4Lg+FuTud8os2vKjJ6fk6VcDV/CG2RlKoNqJ+I+A7rIKY+tL2
    TVzYwKIBqTjvMVONsrmpYLqfEhGDSreOQCgdFAEMqm/+GKbcymqYiT4OhXWTRMLX
    NI+JnvuZBgvGxZY5jpz05rRsOAvHwqQyfUDBGMt6sQIDAQABo2QwYjAdBgNVHQ4E
    FgQU9IJxfT+dR0IrHlkL2XYJxGy87SowHwYDVR0jBBgwFoAU9IJxfT+dR0IrHlkL
    2XYJxGy87SowDwYDVR0TAQH/BAUwAwEB/zAPBgNVHREECDAGhwR/AAABMA0GCSqG
    SIb3DQEBCwUAA4IBAQAJza8oAJ6137OcxOXJr0lQzNCdGLhg2AfAz22HvMcOKLaC
    KUFUz+aAZd4tu3qIjLOCOalbfkIT76MqBJX5GizWFxqBEd4zPxAKKS0J2OqRxrH5
    KvzYklfy1sdiHph6q57BsV64TiVSwwskV8ybCZwzCLVnoYCgFotLKfkmroP2scan
    1xPTnGhDUSjOVa78Yg2Ur+r61p5g8NeUnJjAZbEAFJsz136lbMonWIehDkQ527MY
    D/HKIJfAEXj+uvLUjI0F86WRcPdyNvinIad4UTYumRRLvhpqJKCyoXVY/0Ap2dgZ
    jubgLuUuxcZGwidZroqvpI/gDQC65nP2aMbSlGF2
    -----END CERTIFICATE-----
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: gpu}
spec:
  config:
  - opaque:
      driver: gpu.example.com
      parameters:
        a: 1
        apiVersion: x/v1
        b: [x, null]
        c: 1.5
        kind: K
  extendedResourceName: example.com/gpu
  selectors:
  - cel: {expression: 'device.driver == "gpu.example.com" && device.attributes["gpu.example.com"].mem
        > 3'}
---
apiVersion: resource.k8s.io/v1alpha3
kind: DeviceTaintRule
metadata: {name: dtr}
spec:
  deviceSelector: {driver: gpu.example.com, pool: p}
  taint: {effect: NoExecute, key: dead, timeAdded: '2026-12-23T02:19:25Z'}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
addressType: IPv4
endpoints:
- addresses: [10.1.1.2]
  conditions: {ready: true, serving: false}
  hints:
    forNodes:
    - {name: n1}
    forZones:
    - {name: z}
  zone: z
metadata: {name: es, namespace: shop}
ports:
- {appProtocol: kubernetes.io/h2c, name: a, port: 80, protocol: TCP}
---
apiVersion: example.com/v1
kind: Widget
metadata: {name: g1, namespace: shop}
spec:
  any:
    '1': null
    big: 9007199254740993
    deep:
    - - 1
      - - 2
        - a: []
    - {}
    e: 1000
    html: <a href='x'>&amp;</a>
    neg: 0
    small: 1.0e-06
    'true': 'no'
    u: '       é😀'
  color: '0123'
  f: 1.5
  huge: 12345678901
  n: 7
  q: 5%
  t: '2026-01-02T03:04:05Z'
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: ic}
spec:
  controller: example.com/ic
  parameters: {apiGroup: k8s.example.com, kind: P, name: p, namespace: shop, scope: Namespace}
---
apiVersion: admissionregistration.k8s.io/v1alpha1
kind: MutatingAdmissionPolicy
metadata: {name: map1}
spec:
  failurePolicy: Ignore
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [zz]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [zz]
      scope: '*'
  mutations:
  - applyConfiguration: {expression: 'Object{}'}
    patchType: ApplyConfiguration
  reinvocationPolicy: Never
---
apiVersion: admissionregistration.k8s.io/v1alpha1
kind: MutatingAdmissionPolicyBinding
metadata: {name: mapb}
spec: {policyName: map1}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: mwc}
webhooks:
- admissionReviewVersions: [v1]
  clientConfig:
    service: {name: x, namespace: shop, path: /m, port: 8443}
  failurePolicy: Ignore
  matchConditions:
  - {expression: 'true', name: c}
  matchPolicy: Equivalent
  name: a.example.com
  namespaceSelector: {}
  objectSelector: {}
  reinvocationPolicy: Never
  rules:
  - apiGroups: [zz]
    apiVersions: [v1]
    operations: [CREATE]
    resources: [zz]
    scope: Namespaced
  sideEffects: None
  timeoutSeconds: 10
---
apiVersion: certificates.k8s.io/v1alpha1
kind: PodCertificateRequest
metadata: {name: pcr, namespace: shop}
spec: {maxExpirationSeconds: 86400, nodeName: n1, nodeUID: e5419377-43cb-428e-9de8-67e87100f6c0, pkixPublicKey: MCowBQYDK2VwAyEAfWfBzQe9i1vA8G6pVPTf1kbKcXmEdZvM9e1CtBVkIXA=,
  podName: web, podUID: 6142e809-380f-4cc8-9158-a69711b93f13, proofOfPossession: VtFmx05a9Y0rHtXgQYKgLC0pJzBnuWsk8G8PecHPCBss+0sc3ZT0mzLv8anVui2DVSk9SBBGxzxH1/6nfc18CA==,
  serviceAccountName: bot, serviceAccountUID: 8d5fdceb-14b1-4225-bdc5-6e3f1ac1464e, signerName: example.com/x}
---
apiVersion: v1
kind: PodTemplate
metadata: {name: pt, namespace: shop}
template:
  metadata:
    labels: {a: b}
  spec:
    containers:
    - {image: i, name: c}
---
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: rs, namespace: shop}
spec:
  replicas: 0
  selector:
    matchExpressions:
    - key: a
      operator: In
      values: [r]
  template:
    metadata:
      labels: {a: r}
    spec:
      containers:
      - {image: i, name: c}
---
apiVersion: v1
kind: ReplicationController
metadata:
  labels: {a: rc}
  name: rc
  namespace: shop
spec:
  replicas: 0
  selector: {a: rc}
  template:
    metadata:
      labels: {a: rc}
    spec:
      containers:
      - {image: i, name: c}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: gpu, namespace: shop}
spec:
  devices:
    config:
    - opaque:
        driver: gpu.example.com
        parameters: {'true': 1000, z: <&>}
      requests: [r]
    constraints:
    - matchAttribute: gpu.example.com/numa
      requests: [r]
    requests:
    - exactly:
        allocationMode: ExactCount
        capacity:
          requests: {mem: 10Gi}
        count: 2
        deviceClassName: gpu
        tolerations:
        - {effect: NoExecute, key: a, operator: Exists, tolerationSeconds: 7}
      name: r
    - firstAvailable:
      - {allocationMode: ExactCount, count: 1, deviceClassName: gpu, name: s}
      name: f
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: rct, namespace: shop}
spec:
  metadata:
    labels: {a: b}
  spec:
    devices:
      requests:
      - exactly: {adminAccess: false, allocationMode: All, deviceClassName: gpu}
        name: r
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: rs1}
spec:
  devices:
  - allowMultipleAllocations: true
    attributes:
      b: {bool: false}
      'false': {int: 0}
      model: {string: A 1}
      v: {version: 1.2.3}
    capacity:
      mem:
        requestPolicy:
          default: 1Gi
          validRange: {min: 1Gi, step: 1Gi}
        value: 10Gi
    name: g0
    taints:
    - {effect: NoSchedule, key: a, timeAdded: '2026-12-23T02:19:25Z'}
  driver: gpu.example.com
  nodeName: n1
  pool: {generation: 1, name: p, resourceSliceCount: 1}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: r, namespace: shop}
rules:
- apiGroups: ['*']
  resourceNames: [web]
  resources: [pods/log]
  verbs: [get]
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
handler: runsc
metadata: {name: gvisor}
overhead:
  podFixed: {cpu: 250m}
scheduling:
  nodeSelector: {a: b}
---
apiVersion: networking.k8s.io/v1
kind: ServiceCIDR
metadata: {name: sc2}
spec:
  cidrs: [10.99.0.0/24]
---
apiVersion: storagemigration.k8s.io/v1alpha1
kind: StorageVersionMigration
metadata: {name: svm}
spec:
  resource: {group: apps, resource: deployments, version: v1}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: vap}
spec:
  auditAnnotations:
  - {key: k, valueExpression: '''x'''}
  failurePolicy: Ignore
  matchConditions:
  - {expression: 'true', name: c}
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [zz]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [zz]
      scope: '*'
  paramKind: {apiVersion: v1, kind: ConfigMap}
  validations:
  - {expression: object.spec.replicas <= 5, messageExpression: '''a'' + ''b'''}
  variables:
  - {expression: '1', name: v}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: vapb}
spec:
  paramRef:
    namespace: shop
    parameterNotFoundAction: Allow
    selector: {}
  policyName: vap
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: broken}
webhooks:
- admissionReviewVersions: [v1]
  clientConfig: {url: 'https://hooks.shop.example/x'}
  failurePolicy: Fail
  matchPolicy: Equivalent
  name: broken.example.com
  namespaceSelector: {}
  objectSelector: {}
  rules:
  - apiGroups: [zz]
    apiVersions: ['*']
    operations: ['*']
    resources: [zz]
    scope: '*'
  sideEffects: None
  timeoutSeconds: 1
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
driverName: d.example.com
metadata:
  finalizers: [kubernetes.io/vac-protection]
  name: vac
parameters: {iops: '100'}
---
apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: {name: node-1}
spec:
  drivers:
  - {name: d.example.com, nodeID: id-1, topologyKeys: [a], allocatable: {count: 7}}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: {name: va}
spec: {attacher: d.example.com, nodeName: node-1, source: {persistentVolumeName: pv-1}}
