fapiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - kms:
      apiVersion: v2
      name: vault-kms
      endpoint: unix:///run/kms/plugin.sock
      timeout: 3s
  - identity: {}
- resources: [configmaps]
  providers:
  - kms:
      apiVersion: v1
      name: old-kms
      endpoint: unix:///run/kms/plugin.sock
      timeout: 3s
  - identity: {}
