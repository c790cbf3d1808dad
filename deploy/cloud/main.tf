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
  description = "Version of the release to install, such as 0.8.0"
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

  # A region is a metropolitan area. Hosts in one area share a region even if their providers differ.
  agents = {
    hetzner-fsn1 = {
      host     = hcloud_server.agent.ipv4_address
      region   = "eu-central"
      provider = "hetzner"
    }
    digitalocean-nyc3 = {
      host     = digitalocean_droplet.agent.ipv4_address
      region   = "us-east"
      provider = "digitalocean"
    }
    vultr-nrt = {
      host     = vultr_instance.agent.main_ip
      region   = "ap-northeast"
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
  image       = "debian-12"
  location    = "fsn1"
  server_type = "cax11"
  ssh_keys    = concat(local.existing_ssh_keys.hetzner, hcloud_ssh_key.agent[*].id)
  user_data   = local.user_data
}

resource "digitalocean_ssh_key" "agent" {
  count      = length(local.existing_ssh_keys.digitalocean) == 0 ? 1 : 0
  name       = var.ssh_key_name
  public_key = var.ssh_public_key
}

resource "digitalocean_droplet" "agent" {
  name      = "parallax-agent"
  image     = "debian-12-x64"
  region    = "nyc3"
  size      = "s-1vcpu-512mb-10gb"
  ssh_keys  = concat(local.existing_ssh_keys.digitalocean, digitalocean_ssh_key.agent[*].id)
  user_data = local.user_data
}

data "vultr_os" "debian" {
  filter {
    name   = "name"
    values = ["Debian 12 x64 (bookworm)"]
  }
}

resource "vultr_ssh_key" "agent" {
  name    = var.ssh_key_name
  ssh_key = var.ssh_public_key
}

resource "vultr_instance" "agent" {
  label       = "parallax-agent"
  os_id       = data.vultr_os.debian.id
  region      = "nrt"
  plan        = "vc2-1c-1gb"
  ssh_key_ids = [vultr_ssh_key.agent.id]
  user_data   = local.user_data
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
