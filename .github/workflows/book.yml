# Builds the manual as a book. docs/internals/releasing.md says how to switch on its publication.
name: book

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      # The runner's image has conda.
      - run: >
          conda create --quiet --yes --override-channels --channel conda-forge
          --prefix "$RUNNER_TEMP/tools" lychee=0.23 mdbook=0.5
      - run: PATH=$RUNNER_TEMP/tools/bin:$PATH packaging/book/build
      - uses: actions/upload-pages-artifact@v4
        with:
          path: target/book

  publish:
    if: github.ref == 'refs/heads/main' && vars.PUBLISH_BOOK == 'true'
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    concurrency: pages
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v4
