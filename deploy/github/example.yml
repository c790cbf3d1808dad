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
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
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
