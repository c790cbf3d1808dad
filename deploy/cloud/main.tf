# Creates one agent at each of three providers. Verdicts require agents that fail independently, so
# each host is enrolled with a different region and provider.
#
#   export HCLOUD_TOKEN=… DIGITALOCEAN_TOKEN=… VULTR_API_KEY=…
#   export PARALLAX_API=https://mesh.example.com:8443 PARALLAX_API_KEY_FILE=admin.key
#   terraform init && terraform apply

terraform {
  required_version = ">= 1.4"
  required_providers {
    digitalocean = {
      source  = "digitalocean/digitalocean"
      version = "~> 2.0"
    }
    hcloud = {
      source  = "hetznercloud/hcloud"
      version = "~> 1.45"
    }
    vultr = {
      source  = "vultr/vultr"
      version = "~> 2.0"
    }
  }
}

variable "release_url" {
  description = "Base URL of the release files"
  type        = string
}

variable "release_version" {
  description = "Version of the release to install, such as 0.11.0"
  type        = string
}

variable "sha256" {
  description = "Checksums of parallax-agent_VERSION_{amd64,arm64}.deb, from the release's SHA256SUMS file"
  type        = object({ amd64 = string, arm64 = string })
}

variable "ssh_public_key" {
  description = "Public SSH key to install on the hosts. enrol.sh connects with its private key to deliver tokens"
  type        = string
}

variable "ssh_key_name" {
  description = "Name for the SSH key in accounts that do not have it yet. Change it if a key that this configuration does not manage has this name"
  type        = string
  default     = "parallax"
}

# A region is a metropolitan area, so change it together with a location. Hosts in one area share a region
# even if their providers differ. A size, like the system image, applies only to a new host. To apply it
# to an existing one, pass the host to `terraform apply -replace`.
variable "hetzner" {
  description = "Hetzner's names for the host's size and location, and the agent's region in Parallax"
  type = object({
    size     = optional(string, "cpx12")
    location = optional(string, "fsn1")
    region   = optional(string, "eu-central")
  })
  default = {}
}

variable "digitalocean" {
  description = "DigitalOcean's names for the host's size and location, and the agent's region in Parallax"
  type = object({
    size     = optional(string, "s-1vcpu-512mb-10gb")
    location = optional(string, "nyc3")
    region   = optional(string, "us-east")
  })
  default = {}
}

variable "vultr" {
  description = "Vultr's names for the host's size and location, and the agent's region in Parallax"
  type = object({
    size     = optional(string, "vc2-1c-1gb")
    location = optional(string, "nrt")
    region   = optional(string, "ap-northeast")
  })
  default = {}
}

# Hetzner and DigitalOcean reject a key that the account already has, so an existing one is reused.
data "hcloud_ssh_keys" "account" {}

data "digitalocean_ssh_keys" "account" {}

locals {
  # The base64 part identifies a key. The comment after it may differ.
  ssh_key_data = regex("^\\s*\\S+\\s+(\\S+)", var.ssh_public_key)[0]

  # The key that this configuration uploads does not count, or the next run would delete it.
  existing_ssh_keys = {
    for cloud, keys in {
      hetzner      = data.hcloud_ssh_keys.account.ssh_keys
      digitalocean = data.digitalocean_ssh_keys.account.ssh_keys
      } : cloud => [
      for key in keys == null ? [] : keys : tostring(key.id)
      if key.name != var.ssh_key_name && contains(regexall("\\S+", key.public_key), local.ssh_key_data)
    ]
  }
}

locals {
  user_data = templatefile("${path.module}/cloud-init.yaml", {
    release_url  = var.release_url
    version      = var.release_version
    sha256_amd64 = var.sha256.amd64
    sha256_arm64 = var.sha256.arm64
  })

  agents = {
    "hetzner-${var.hetzner.location}" = {
      host     = hcloud_server.agent.ipv4_address
      region   = var.hetzner.region
      provider = "hetzner"
    }
    "digitalocean-${var.digitalocean.location}" = {
      host     = digitalocean_droplet.agent.ipv4_address
      region   = var.digitalocean.region
      provider = "digitalocean"
    }
    "vultr-${var.vultr.location}" = {
      host     = vultr_instance.agent.main_ip
      region   = var.vultr.region
      provider = "vultr"
    }
  }
}

resource "hcloud_ssh_key" "agent" {
  count      = length(local.existing_ssh_keys.hetzner) == 0 ? 1 : 0
  name       = var.ssh_key_name
  public_key = var.ssh_public_key
}

resource "hcloud_server" "agent" {
  name        = "parallax-agent"
  image       = "debian-13"
  location    = var.hetzner.location
  server_type = var.hetzner.size
  ssh_keys    = concat(local.existing_ssh_keys.hetzner, hcloud_ssh_key.agent[*].id)
  user_data   = local.user_data

  lifecycle {
    ignore_changes = [image, server_type]
  }
}

resource "digitalocean_ssh_key" "agent" {
  count      = length(local.existing_ssh_keys.digitalocean) == 0 ? 1 : 0
  name       = var.ssh_key_name
  public_key = var.ssh_public_key
}

resource "digitalocean_droplet" "agent" {
  name      = "parallax-agent"
  image     = "debian-13-x64"
  region    = var.digitalocean.location
  size      = var.digitalocean.size
  ssh_keys  = concat(local.existing_ssh_keys.digitalocean, digitalocean_ssh_key.agent[*].id)
  user_data = local.user_data

  lifecycle {
    ignore_changes = [image, size]
  }
}

data "vultr_os" "debian" {
  filter {
    name   = "name"
    values = ["Debian 13 x64 (trixie)"]
  }
}

resource "vultr_ssh_key" "agent" {
  name    = var.ssh_key_name
  ssh_key = var.ssh_public_key
}

resource "vultr_instance" "agent" {
  label       = "parallax-agent"
  os_id       = data.vultr_os.debian.id
  region      = var.vultr.location
  plan        = var.vultr.size
  ssh_key_ids = [vultr_ssh_key.agent.id]
  user_data   = local.user_data

  lifecycle {
    ignore_changes = [os_id, plan]
  }
}

# Each host receives its token once, over SSH, so tokens never appear in the state or the plan.
resource "terraform_data" "enrolled" {
  for_each         = local.agents
  triggers_replace = each.value.host

  provisioner "local-exec" {
    command = "${path.module}/enrol.sh"
    environment = {
      HOST     = each.value.host
      AGENT    = each.key
      REGION   = each.value.region
      PROVIDER = each.value.provider
    }
  }
}
