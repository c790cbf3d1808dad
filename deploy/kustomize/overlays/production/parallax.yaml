monitors:
  docs:
    url: https://mcp.example.com/mcp
    headers: {authorization: "Bearer ${DOCS_TOKEN}"}
channels:
  ops: {type: slack, url: "${SLACK_URL}"}
routes:
  ops: {channels: [ops]}
status_pages:
  main:
    title: Example status
    domain: status.example.com
    components: [{name: Docs, monitors: [docs]}]
