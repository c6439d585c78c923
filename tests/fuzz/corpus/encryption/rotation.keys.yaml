fapiVersion: v1
kind: EncryptionConfig
resources:
- resources: [secrets]
  providers:
  - aescbc:
      keys:
      - name: key1
        secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IGFnYWluIC4uLi4=
  - secretbox:
      keys:
      - name: key1
        secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IGJveCAuLi4uLi4=
  - aesgcm:
      keys:
      - name: key1
        secret: dGVzdCBrZXkgZ2NtIC4uLg==
  - aescbc:
      keys:
      - name: key2
        secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IG5ldyAuLi4uLi4=
      - name: key1
        secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IG9sZCAuLi4uLi4=
  - identity: {}
