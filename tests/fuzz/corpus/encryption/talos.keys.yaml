fapiVersion: v1
kind: EncryptionConfig
resources:
- providers:
  - secretbox:
      keys:
      - name: key2
        secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IHRhbG9zIDIgLi4=
  - aescbc:
      keys:
      - name: key1
        secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IHRhbG9zIDEgLi4=
  - identity: {}
  resources:
  - secrets
