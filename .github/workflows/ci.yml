# The quick tier, the unit tests and the lints. The scripts install the packages that they need.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  # A fixed version, so that a new lint cannot break the workflow.
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - run: scripts/test --ci --part rustfmt
      - run: scripts/test --ci --part shellcheck
      - run: scripts/test --ci --part clippy
      - run: scripts/test
      - run: cargo test --locked
      - run: scripts/test --ci --part unit
