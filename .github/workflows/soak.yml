name: Soak

on:
  schedule:
    - cron: '17 3 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v7.0.0
        with:
          node-version: 24
      # As in ci.yml, the tests need root.
      - run: sudo chown -R root .
      - run: sudo env "PATH=$PATH" CI=true .ci/tools
      - run: sudo env "PATH=$PATH" .ci/kubernetes
        # Without Kubernetes, the soak runs the rest, and says what it has skipped.
        continue-on-error: true
      - run: sudo env "PATH=$PATH" CI=true npm run soak -- --minutes 240
