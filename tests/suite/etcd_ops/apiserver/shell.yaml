apiVersion: v1
kind: ConfigMap
metadata: {name: a, namespace: shop, labels: {tier: a, app: web, rank: "3"}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: b, namespace: shop, labels: {tier: b, app: db, rank: "10"}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: c, namespace: default, labels: {tier: b}}
---
apiVersion: v1
kind: Node
metadata: {name: node-2, labels: {node-role.kubernetes.io/control-plane: ""}}
spec: {unschedulable: true}
status:
  conditions: [{type: Ready, status: "True"}]
  addresses: [{type: InternalIP, address: 10.2.0.2}]
  nodeInfo: {kubeletVersion: v1.34.3, osImage: Debian}
---
apiVersion: v1
kind: Service
metadata: {name: outer, namespace: shop}
spec: {type: LoadBalancer, ports: [{port: 443}]}
---
apiVersion: v1
kind: Service
metadata: {name: alias, namespace: shop}
spec: {type: ExternalName, externalName: shop.example}
---
apiVersion: v1
kind: Endpoints
metadata: {name: many, namespace: shop}
subsets:
- addresses: [{ip: 1.2.3.4}, {ip: 1.2.3.5}]
  ports: [{name: a, port: 80}, {name: b, port: 81}]
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: dials.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: dials, kind: Dial, categories: [all]}
  versions:
  - name: v1beta1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
    additionalPrinterColumns: [{name: Old, type: string, jsonPath: .spec.size}]
  - name: v1
    served: true
    storage: false
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
    additionalPrinterColumns:
    - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
    - {name: Last, type: string, jsonPath: '.status.conditions[-1:].type'}
    - {name: Size, type: integer, jsonPath: .spec.size}
    - {name: Ratio, type: number, jsonPath: .spec.ratio, priority: 1}
    - {name: "On", type: boolean, jsonPath: .spec.on}
    - {name: Host, type: string, jsonPath: '.spec.hosts[*]'}
    - {name: App, type: string, jsonPath: '.metadata.labels.app\.kubernetes\.io/name'}
    - {name: Missing, type: string, jsonPath: .spec.missing}
    - {name: Since, type: date, jsonPath: .spec.since}
