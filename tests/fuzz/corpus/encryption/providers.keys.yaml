fapiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc:
      keys:
      - name: cbc32
        secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IGNiYzMyIC4uLi4=
  - identity: {}
- resources: [configmaps]
  providers:
  - aesgcm:
      keys:
      - name: gcm32
        secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IGdjbTMyIC4uLi4=
  - identity: {}
- resources: [widgets.crypt.example.com]
  providers:
  - secretbox:
      keys:
      - name: box
        secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IGJveCAuLi4uLi4=
  - identity: {}
- resources: [serviceaccounts]
  providers:
  - aescbc:
      keys:
      - name: cbc16
        secret: dGVzdCBrZXkgY2JjMTYgLg==
- resources: [limitranges]
  providers:
  - aescbc:
      keys:
      - name: cbc24
        secret: dGVzdCBrZXkgY2JjMjQgLi4uLi4uLi4u
- resources: [resourcequotas]
  providers:
  - aesgcm:
      keys:
      - name: gcm16
        secret: dGVzdCBrZXkgZ2NtMTYgLg==
- resources: [podtemplates]
  providers:
  - aesgcm:
      keys:
      - name: gcm24
        secret: dGVzdCBrZXkgZ2NtMjQgLi4uLi4uLi4u
- resources: [services]
  providers:
  - identity: {}
  - aesgcm:
      keys:
      - name: gcm32
        secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IGdjbTMyIC4uLi4=
