fapiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc:
      keys:
      - name: cbc32
        secret: YW5vdGhlciB0ZXN0IGtleSAuLi4uLi4uLi4uLi4uLi4=
  - identity: {}
- resources: [configmaps]
  providers:
  - aesgcm:
      keys:
      - name: gcm32
        secret: YW5vdGhlciB0ZXN0IGtleSAuLi4uLi4uLi4uLi4uLi4=
  - identity: {}
- resources: [widgets.crypt.example.com]
  providers:
  - secretbox:
      keys:
      - name: box
        secret: YW5vdGhlciB0ZXN0IGtleSAuLi4uLi4uLi4uLi4uLi4=
  - identity: {}
- resources: [serviceaccounts]
  providers:
  - aescbc:
      keys:
      - name: cbc16
        secret: YW5vdGhlciB0ZXN0IGtleQ==
- resources: [limitranges]
  providers:
  - aescbc:
      keys:
      - name: cbc24
        secret: YW5vdGhlciB0ZXN0IGtleSAuLi4uLi4u
- resources: [resourcequotas]
  providers:
  - aesgcm:
      keys:
      - name: gcm16
        secret: YW5vdGhlciB0ZXN0IGtleQ==
- resources: [podtemplates]
  providers:
  - aesgcm:
      keys:
      - name: gcm24
        secret: YW5vdGhlciB0ZXN0IGtleSAuLi4uLi4u
- resources: [services]
  providers:
  - identity: {}
  - aesgcm:
      keys:
      - name: gcm32
        secret: YW5vdGhlciB0ZXN0IGtleSAuLi4uLi4uLi4uLi4uLi4=
