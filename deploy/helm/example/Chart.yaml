apiVersion: v2
name: docs
description: An MCP server whose releases Parallax verifies
version: 1.0.0
appVersion: 1.5.0
dependencies:
  - {name: parallax-hooks, version: 0.11.0, repository: "file://../parallax-hooks"}
