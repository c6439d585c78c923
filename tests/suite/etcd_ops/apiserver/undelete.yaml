apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: Namespace
metadata: {name: ci}
---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: retained
  annotations: {pv.kubernetes.io/provisioned-by: csi.example.com}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  csi: {driver: csi.example.com, volumeHandle: retained}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: retained, namespace: shop}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
  volumeName: retained
---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: erased
  annotations: {pv.kubernetes.io/provisioned-by: csi.example.com}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Delete
  csi: {driver: csi.example.com, volumeHandle: erased}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: erased, namespace: shop}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
  volumeName: erased
---
apiVersion: v1
kind: ConfigMap
metadata: {name: app, namespace: shop}
data: {v: a}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: deleted-before, namespace: shop}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: shop, namespace: ci}
data: {v: old}
---
apiVersion: v1
kind: Secret
metadata: {name: password, namespace: shop}
data: {p: YQ==}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, nodePort: 30080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: web}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: retained}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
