# Deploys an MCP server, checks it, and rolls it back if the server is at fault. Copy deploy/github/verify
# into your repository, or refer to it as OWNER/REPOSITORY/deploy/github/verify@TAG and omit release-url.
name: Deploy
on:
  push:
    branches: [main]
permissions: {}
concurrency: production

jobs:
  deploy:
    name: Deploy and verify
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      id-token: write # exchanged for a short-lived Parallax key
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: ./deploy.sh "$GITHUB_SHA"
      - id: mcp
        uses: ./deploy/github/verify # zizmor: ignore[self-repository] actionlint and act need `./`
        with:
          release-url: ${{ vars.PARALLAX_RELEASE_URL }}
          api: ${{ vars.PARALLAX_API }}
          url: https://mcp.example.com/mcp
          calls: search={"query":"ping"}
          monitor: docs
          monitor-url: https://mcp.example.com/mcp
          gate: true
          args: --gate-for=5m
      - if: failure() && (steps.mcp.outputs.outcome == 'unhealthy' || steps.mcp.outputs.decision == 'rollback')
        env:
          VERDICT: ${{ steps.mcp.outputs.verdict }}
        run: ./rollback.sh "$VERDICT"
