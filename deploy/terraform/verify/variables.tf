variable "url" {
  description = "URL of the MCP endpoint. A registered monitor follows it, unless `options` has another `monitor-url`."
  type        = string
  nullable    = false
}

variable "monitor" {
  description = "Name of the monitor to register after a pass. If null, the module only probes and needs no coordinator."
  type        = string
  default     = null
}

variable "release" {
  description = "The version that was deployed. A new value runs the check again and marks a deploy."
  type        = string
  default     = null
}

variable "triggers" {
  description = "Values of the resources that deploy the server. The check runs after they are applied, and again when they change."
  type        = any
  default     = null
}

variable "wait" {
  description = "How long to wait until the server is healthy."
  type        = string
  default     = "5m"
}

variable "consecutive" {
  description = "Number of healthy probes in a row that count as a pass. If null, seven do."
  type        = number
  default     = null
}

variable "calls" {
  description = "Tools to call, each as NAME or NAME={\"json\":\"arguments\"}."
  type        = list(string)
  default     = []
  nullable    = false
}

variable "headers" {
  description = "Headers of the probe. They are stored in the state, so refer to a secret in the environment: \"Bearer $${MCP_TOKEN}\"."
  type        = map(string)
  default     = {}
  nullable    = false
}

variable "labels" {
  description = "Labels to set on the monitor."
  type        = map(string)
  default     = {}
  nullable    = false
}

variable "settings" {
  description = "Other fields to set on the monitor, such as { interval = \"30s\", regions = [\"eu\"] }. Removing an entry does not reset the field."
  type        = any
  default     = {}
  nullable    = false
}

variable "gate" {
  description = "Whether to run a deploy gate and wait for its decision."
  type        = bool
  default     = false
}

variable "options" {
  description = "Any other options of `parallax verify`, such as { gate-for = \"10m\" }. A repeatable option takes one value per line."
  type        = map(string)
  default     = {}
  nullable    = false
}

variable "register" {
  description = "Set to false if the monitor is defined elsewhere. The module then does not create, change or delete it."
  type        = bool
  default     = true
}

variable "delete_on_destroy" {
  description = "Whether destroying the module, or changing `monitor`, deletes the monitor, even one that the module did not create. The value of the last apply counts."
  type        = bool
  default     = false
  nullable    = false
}

variable "api" {
  description = "URL of the coordinator's API. The default is PARALLAX_API."
  type        = string
  default     = null
}

variable "api_key_file" {
  description = "Path of a file that contains the API key. Only the path is stored in the state."
  type        = string
  default     = null

  validation {
    condition     = !can(regex("^\\s*plxk_", var.api_key_file))
    error_message = "This is a key and not a path. Save the key to a file, or set PARALLAX_API_KEY."
  }
}

variable "api_ca_file" {
  description = "Path of a PEM file with additional CA certificates for the API."
  type        = string
  default     = null
}

variable "parallax" {
  description = "Name or path of the `parallax` program."
  type        = string
  default     = "parallax"
}
