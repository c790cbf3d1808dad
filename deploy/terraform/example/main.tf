# Checks an MCP server after each release. `terraform_data.server` stands for the resource that
# deploys it, such as an `aws_ecs_service` or a `helm_release`.

variable "url" {
  type = string
}

variable "release" {
  type = string
}

resource "terraform_data" "server" {
  input = var.release
}

module "mcp" {
  source = "../verify"

  url      = var.url
  monitor  = "docs"
  release  = var.release
  triggers = [terraform_data.server.output]
  labels   = { team = "search" }
  settings = { interval = "30s", max_agents = 4 }
}
