# Objects with the fields that objects.yaml and kinds.yaml lack. The Service `gone` does not exist.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gadgets.example.org}
spec:
  group: example.org
  scope: Cluster
  names: {plural: gadgets, kind: Gadget, shortNames: [gd], categories: [things]}
  conversion:
    strategy: Webhook
    webhook:
      conversionReviewVersions: [v1]
      clientConfig: {service: {name: gone, namespace: shop, path: /convert, port: 8443}}
  versions:
  - name: v1
    served: true
    storage: true
    deprecated: true
    deprecationWarning: use widgets
    additionalPrinterColumns:
    - {name: Size, type: integer, format: int32, description: a, priority: 1, jsonPath: .spec.size}
    subresources:
      status: {}
      scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size, labelSelectorPath: .status.s}
    schema:
      openAPIV3Schema:
        type: object
        description: A gadget.
        externalDocs: {description: a, url: b}
        properties:
          spec:
            type: object
            required: [size]
            maxProperties: 9
            x-kubernetes-map-type: atomic
            x-kubernetes-validations: [{rule: self.size < 9, message: too large}]
            properties:
              size: {type: integer, minimum: 0, maximum: 8.5, exclusiveMaximum: true, default: 1}
              color: {type: string, nullable: true, enum: [red, null], pattern: ^r, maxLength: 9, example: red}
              port: {x-kubernetes-int-or-string: true, anyOf: [{type: integer}, {type: string}]}
              parts: {type: array, minItems: 1, x-kubernetes-list-type: set, items: {type: string}}
              tags: {type: object, additionalProperties: {type: string}}
              rest: {type: object, x-kubernetes-preserve-unknown-fields: true, x-kubernetes-embedded-resource: true}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.metrics.example.org}
spec:
  group: metrics.example.org
  version: v1
  groupPriorityMinimum: 100
  versionPriority: 100
  caBundle: Y2E=
  service: {name: gone, namespace: shop, port: 8443}
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: leader, namespace: shop}
spec: {holderIdentity: a, leaseDurationSeconds: 15, renewTime: "2026-01-02T03:04:05.000006Z"}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rollback
  namespace: shop
  annotations: {deprecated.deployment.rollback.to: "1"}
  ownerReferences: [{apiVersion: v1, kind: Node, name: node-1, uid: "1", controller: true}]
spec:
  selector: {matchLabels: {app: rollback}}
  template:
    metadata: {labels: {app: rollback}}
    spec: {containers: [{name: c, image: x}]}
