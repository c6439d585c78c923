apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: db}}
- {apiVersion: v1, kind: Namespace, metadata: {name: files}}
- {apiVersion: v1, kind: Namespace, metadata: {name: shop}}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: obsolete, namespace: default}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: with-data}
  spec:
    {storageClassName: db, capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /a}}
# A claim that the StatefulSet creates anew would bind to this volume.
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: without-data}
  spec:
    {storageClassName: db, capacity: {storage: 2Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /b}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: one}
  spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /c}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: two}
  spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /d}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: idle, namespace: files}
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: used, namespace: files}
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
# This Pod keeps its claim Terminating.
- apiVersion: v1
  kind: Pod
  metadata: {name: user, namespace: files}
  spec:
    nodeName: node
    containers: [{name: user, image: user}]
    volumes: [{name: data, persistentVolumeClaim: {claimName: used}}]
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: db, namespace: db}
  spec:
    persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
    selector: {matchLabels: {app: db}}
    template:
      metadata: {labels: {app: db}}
      spec: {containers: [{name: db, image: db}]}
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {storageClassName: db, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
