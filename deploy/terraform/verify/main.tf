# Runs `parallax verify` after the resources that `triggers` refers to have been applied.
#
# No variable holds the API key, so the key cannot reach a plan or the state. `parallax` reads it
# from PARALLAX_API_KEY, from `api_key_file` or from the pipeline's OIDC token.

terraform {
  required_version = ">= 1.4"
}

locals {
  coordinator = { for name, value in {
    PARALLAX_API          = var.api
    PARALLAX_API_KEY_FILE = var.api_key_file
    PARALLAX_API_CA_FILE  = var.api_ca_file
  } : name => value if value != null }

  registers = var.monitor != null && var.register

  options = merge({
    url           = var.url
    wait          = var.wait
    consecutive   = tostring(var.consecutive)
    call          = join("\n", var.calls)
    header        = join("\n", [for name, value in var.headers : "${name}: ${value}"])
    monitor       = var.monitor
    monitor-label = join("\n", [for name, value in var.labels : "${name}=${value}" if local.registers])
    monitor-set   = join("\n", [for field, value in var.settings : "${field}=${try(tostring(value), jsonencode(value))}" if local.registers])
    no-register   = var.monitor != null && !var.register ? "true" : null
    version       = var.monitor == null ? null : var.release
    gate          = var.gate ? "true" : null
  }, var.options)

  variables = { for name, value in local.options :
    "PARALLAX_VERIFY_${upper(replace(name, "-", "_"))}" => value if value != null
  }

  gates_release = var.gate && var.release != null

  deletion = local.registers && var.delete_on_destroy ? { delete = [var.parallax, "delete", "--"] } : {}
}

# Implements `delete_on_destroy`. This is a separate resource because a new release replaces `verify`, which
# must not delete the monitor's history, and because a tainted resource runs no destroy provisioner.
resource "terraform_data" "monitor" {
  triggers_replace = [var.monitor]

  input = merge(local.deletion, {
    name        = coalesce(var.monitor, "(none)")
    environment = local.coordinator
  })

  # `self` is the state of the last apply. Versions of this module that deleted by default stored
  # their command in `program`, so that name must not be used again.
  provisioner "local-exec" {
    when        = destroy
    interpreter = try(self.input.delete, ["echo", "Not deleting the monitor:"])
    command     = self.input.name
    environment = self.input.environment
  }
}

# A failed probe or gate taints this resource, so the next apply runs the command again.
resource "terraform_data" "verify" {
  triggers_replace = [local.variables, var.release, var.triggers, terraform_data.monitor.id]

  input = var.url

  provisioner "local-exec" {
    # No shell is involved, so the values need no quoting.
    interpreter = [var.parallax]
    command     = "verify"
    # With the default key, a second change to one release would reuse the first one's gate.
    environment = merge(
      local.coordinator,
      local.gates_release ? { PARALLAX_VERIFY_DEPLOY_KEY = "terraform:${self.id}" } : {},
      local.registers ? { PARALLAX_VERIFY_MONITOR_URL = var.url } : {},
      local.variables,
    )
  }
}
