apiVersion: v2
name: parallax-hooks
description: Helm hooks that verify an MCP server with Parallax after an upgrade and in `helm test`
type: library
version: 0.11.0
