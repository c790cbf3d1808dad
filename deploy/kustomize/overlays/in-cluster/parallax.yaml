monitors:
  docs: {url: "http://docs.docs.svc:8080/mcp"}
