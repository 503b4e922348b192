# The quick checks. The long tests need root and more tools, and are in .ci/run.
name: test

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
    env:
      RUSTUP_TOOLCHAIN: "1.95"
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy
      - run: cargo test --workspace
      - run: >
          cargo clippy --workspace --features peers --lib --bins --test '*' --bench '*' --examples
          --profile test -- -D warnings
