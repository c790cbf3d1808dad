apiVersion: v2
name: parallax
description: Monitors remote MCP servers from several regions and providers
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.27.0-0"
keywords: [mcp, monitoring]
