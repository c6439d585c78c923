# The quick tier, the unit tests and the lints. The scripts install the packages that they need.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: scripts/test
      - run: scripts/test --all --part unit
      - run: scripts/test --all --part rustfmt
      - run: scripts/test --all --part shellcheck
      - run: scripts/test --all --part clippy
