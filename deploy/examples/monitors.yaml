# Example monitors. Put this file in the coordinator's monitors-dir, such as /etc/parallax/monitors,
# or load it with `parallax apply -f FILE`. See docs/reference/monitor-files.md for the other file formats.
monitors:
  - name: docs
    url: https://mcp.example.com/mcp
    interval: 30s
    # Variables are expanded from the environment of the process that reads this file.
    headers:
      authorization: Bearer ${DOCS_TOKEN}
    calls:
      - name: search
        arguments: {query: status}
    labels:
      team: search

  - name: partner
    url: https://${PARTNER_HOST:-partner.example.net}/mcp
    interval: 5m
    regions: [eu-central, us-east]
